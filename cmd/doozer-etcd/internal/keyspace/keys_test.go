package keyspace

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

func TestGlob(t *testing.T) {
	d := Dir("/etcd")
	for r, want := range map[Range]string{
		{"/a", "/a\x00"}: "/etcd/.a",
		{"/a/", "/a0"}:   "/etcd/.a.**",
		{"/a/b", "/a0"}:  "/etcd/.a.**",
		{"/a", "/c"}:     "/etcd/.**",
		{"ü", ""}:        "/etcd/**",
		{"\xff", ""}:     "/etcd/øFF**",
		{"\x00", ""}:     "/etcd/**",
	} {
		assert.Equal(t, want, d.Glob(r), r)
	}
}

// TestRangesOfFiles checks that the files of each range are those of its keys, and that the glob
// finds them all.
func TestRangesOfFiles(t *testing.T) {
	someKeys := []string{
		"/a", "/a/", "/a/b", "/a-b", "/a.b", "/a/b/c", "/b", "b", "a\x00", "a b", "\x00", "\xff", "\xff\xff",
		"ü", "z", "{",
	}
	var ranges []Range
	for _, key := range someKeys {
		ranges = append(ranges, RangeOf([]byte(key), nil), PrefixRange(key))
		for _, end := range someKeys {
			ranges = append(ranges, RangeOf([]byte(key), []byte(end)))
		}
	}

	d := Dir("/etcd")
	for _, keys := range ranges {
		glob, err := store.CompileGlob(d.Glob(keys))
		assert.Equal(t, nil, err)
		files := d.files(keys)
		inRange := store.Range{Dir: files.Dir, From: files.From, To: files.To}
		for _, key := range someKeys {
			in := keys.Contains(key)
			assert.Equal(t, in, inRange.Contains(d.Path(key)), keys, key)
			assert.T(t, !in || glob.Match(d.Path(key)), keys, key)
		}
		assert.T(t, !inRange.Contains(d.compacted()), keys)
	}
}

// A test of each prefix, one after the other, would copy half a terabyte for the longest range.
func TestCommonPrefix(t *testing.T) {
	long := strings.Repeat("k", MaxRequest/2)
	for r, want := range map[Range]string{
		{"ab", "ac"}: "ab", {"abc", "ac"}: "ab", {"ab", "ad"}: "a", {"a", "c"}: "", {"a", ""}: "",
		{"\xff\xffa", ""}: "\xff\xff", {"a\xffb", "b"}: "a\xff", {long, "l"}: "k",
	} {
		assert.Equal(t, want, r.commonPrefix())
	}
}
