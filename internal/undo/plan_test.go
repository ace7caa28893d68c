package undo

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

func plain(value string) File { return File{Value: []byte(value), Rev: 1} }

func owned(value string) File { return File{Value: []byte(value), Rev: 1, Session: "s"} }

func pathsOf(changes []Change) (paths []string) {
	for _, c := range changes {
		paths = append(paths, c.Path)
	}
	return paths
}

func TestCompare(t *testing.T) {
	is := Tree{
		"/same": {Value: []byte("x"), Rev: 9}, "/other": plain("new"), "/created": plain(""),
		"/limited": {Value: []byte("x"), Rev: 2, Lifetime: time.Minute},
		"/held":    owned("x"), "/new-lock": owned("x"), "/taken": owned("x"), "/dir/lock": owned("x"),
		"/lock": owned("x"), "/freed": plain("x"), "/after-lock": plain("y"),
	}
	was := Tree{
		"/same": plain("x"), "/other": plain("old"), "/deleted": plain(""), "/limited": plain("x"),
		"/held": owned("x"), "/old-lock": owned("x"), "/taken": plain("x"), "/dir": plain("x"),
		"/lock/below": plain("x"), "/freed": owned("x"), "/after-lock": owned("x"),
	}
	p := Compare(is, was)
	assert.Equal(t, []string{"/after-lock", "/created", "/deleted", "/limited", "/other"}, pathsOf(p.Changes))
	assert.T(t, !p.Changes[0].Was.Exists(), "the file of a session comes back")
	assert.Equal(t, []string{"/dir/lock", "/freed", "/lock", "/new-lock", "/old-lock"}, p.Sessions)
	assert.Equal(t, []string{"/dir", "/lock/below", "/taken"}, p.Blocked)
}

func manyFiles(n int, dir, value string) Tree {
	t := make(Tree)
	for i := range n {
		t[fmt.Sprint(dir, "/", i)] = plain(value)
	}
	return t
}

func TestSplitKeepsToEachLimit(t *testing.T) {
	for name, c := range map[string]struct {
		is, was       Tree
		format, parts int
	}{
		"most steps":       {manyFiles(512, "/d", "a"), manyFiles(512, "/d", "b"), 1, 1},
		"one more":         {nil, manyFiles(513, "/d", "b"), 1, 2},
		"with checks":      {manyFiles(513, "/d", "a"), manyFiles(513, "/d", "b"), 1, 3},
		"old nodes":        {nil, manyFiles(129, "/d", "b"), 0, 2},
		"most bytes":       {nil, manyFiles(2, "/d", strings.Repeat("x", store.LargestValue/2)), 1, 1},
		"more bytes":       {nil, manyFiles(2, "/d", strings.Repeat("x", store.LargestValue/2+1)), 1, 2},
		"deep paths":       {nil, manyFiles(50, strings.Repeat("/d", 99), ""), 1, 2},
		"long paths":       {nil, manyFiles(500, "/"+strings.Repeat("d", 4000), ""), 1, 2},
		"file to dir":      {Tree{"/d": plain("")}, manyFiles(1, "/d", ""), 1, 2},
		"dir to file":      {manyFiles(1, "/d", ""), Tree{"/d": plain("")}, 1, 2},
		"quota in the way": {Tree{"/ctl/quota/d": plain("1B")}, manyFiles(1, "/d", ""), 1, 2},
		"other quota":      {Tree{"/ctl/quota/e": plain("1B")}, manyFiles(1, "/d", ""), 1, 1},
	} {
		parts := Split(Compare(c.is, c.was).Changes, LimitsOf(c.format))
		assert.Equal(t, c.parts, len(parts), name)
	}
}

func TestSplitMakesRoomFirst(t *testing.T) {
	is := Tree{"/z": plain(""), "/shrinks": plain("long"), "/ctl/quota/y": plain("1MB"), "/ctl/quota/x": plain("2MB")}
	was := Tree{
		"/z/a": plain(""), "/grows": plain("x"), "/shrinks": plain(""), "/ctl/user/u": plain(""),
		"/ctl/quota/y": plain("2MB"), "/ctl/quota/x": plain("1MB"),
	}
	var got [][]string
	for _, part := range Split((&Goal{Root: "/", Is: is, Was: was}).compare().Changes, LimitsOf(1)) {
		got = append(got, pathsOf(part))
	}
	assert.Equal(t, [][]string{
		{"/ctl/quota/y"}, {"/z"}, {"/shrinks", "/grows", "/z/a"}, {"/ctl/quota/x"}, {"/ctl/user/u"},
	}, got)
}

func TestMarks(t *testing.T) {
	for _, m := range []Mark{{Begun: 7}, {Begun: 7, IsUndo: true, goal: 3, depth: 2}} {
		assert.NotEqual(t, 8, len(m.Note()), "doozer-etcd would take it for a lease")
		fields := origin.AppendNote(nil, m.Note())
		assert.Equal(t, m, MarkIn(fields, 8))
		assert.Equal(t, Mark{}, MarkIn(fields, 7), "a command cannot begin after its write")
	}
	assert.Equal(t, Mark{}, MarkIn(origin.AppendNote(nil, []byte("0123456789")), 1<<62))
}

func TestWrittenJustBefore(t *testing.T) {
	written := func(rev int64, second int, author string) File {
		o := origin.Origin{Time: time.Date(2026, 10, 1, 0, 0, second, 0, time.UTC), Author: author}
		return File{Rev: rev, Fields: o.AppendFields(nil)}
	}
	files := Tree{
		"/early": written(10, 0, "me"), "/a": written(20, 30, "me"), "/b": written(21, 34, "me"),
		"/other": written(22, 35, "you"), "/last": written(23, 38, "me"),
	}
	n, before := writtenJustBefore(files, Event{Rev: 23, Fields: files["/last"].Fields})
	assert.Equal(t, 2, n)
	assert.Equal(t, int64(19), before)
}

func TestImportDeletesLast(t *testing.T) {
	g := Goal{
		Root: "/", IsImport: true,
		Is:  Tree{"/a": plain(""), "/in-the-way": plain("")},
		Was: Tree{"/b": plain(""), "/in-the-way/c": plain("")},
	}
	var got [][]string
	for _, part := range Split(g.compare().Changes, LimitsOf(1)) {
		got = append(got, pathsOf(part))
	}
	assert.Equal(t, [][]string{{"/in-the-way"}, {"/b", "/in-the-way/c"}, {"/a"}}, got)
}

func TestOverlap(t *testing.T) {
	for roots, want := range map[[2]string]bool{
		{"/a", "/a/b"}: true, {"/a", "/ab"}: false, {"/", "/a"}: true, {"/", "/ctl/user"}: false,
		{"/e/a**", "/e/ab"}: true, {"/e/a**", "/e/b**"}: false, {"/e/a**", "/e"}: true, {"/e/a*", "/e/a"}: true,
	} {
		assert.Equal(t, want, Overlap(roots[0], roots[1]), roots)
		assert.Equal(t, want, Overlap(roots[1], roots[0]), roots)
	}
}
