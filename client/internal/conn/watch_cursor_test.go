package conn

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// A new request repeats the revision of which the last one sent a part. Meanwhile the rights of the
// user can have changed.
func TestWatchCursorSkipsRepeatedChanges(t *testing.T) {
	for _, c := range []struct{ before, after, noted string }{
		{"", "/a /b /c /d", "/a /b /c /d"},
		{"/a /b", "/a /b /c /d", "/c /d"},
		{"/a /b", "/b /c /d", "/c /d"},
		{"/a /b", "/c /d", "/c /d"},
		{"/b", "/a /b /c /d", "/a /c /d"},
		{"/b /d", "/a /c", "/a /c"},
		{"/a /b", "/a /b", ""},
	} {
		w := WatchCursor{From: 7}
		note := func(paths string, last bool) (noted []string) {
			w.FillRequest(new(Request))
			all := strings.Fields(paths)
			for i, path := range all {
				r := Reply{Path: path, Rev: 7, flags: int32(proto.Response_MORE)}
				if last && i == len(all)-1 {
					r.flags = 0
				}
				if w.NoteReply(&r) {
					noted = append(noted, path)
				}
			}
			return noted
		}
		assert.Equal(t, c.before, strings.Join(note(c.before, false), " "))
		assert.Equal(t, c.noted, strings.Join(note(c.after, true), " "), c)
		assert.Equal(t, int64(8), w.From)
	}
}

// A change that the user could not see at first comes before those that it has. The third request
// repeats them all.
func TestWatchCursorSkipsChangesRepeatedTwice(t *testing.T) {
	w := WatchCursor{From: 7}
	noted := ""
	for _, paths := range []string{"/b /c", "/a", "/a /b /c /d"} {
		w.FillRequest(new(Request))
		for path := range strings.FieldsSeq(paths) {
			if w.NoteReply(&Reply{Path: path, Rev: 7, flags: int32(proto.Response_MORE)}) {
				noted += path
			}
		}
	}
	assert.Equal(t, "/b/c/a/d", noted)
}
