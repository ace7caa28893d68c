package undo

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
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
	assert.T(t, !p.Changes[0].Want.Exists(), "the file of a session comes back")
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
		is, was Tree
		parts   int
	}{
		"most steps":       {manyFiles(512, "/d", "a"), manyFiles(512, "/d", "b"), 1},
		"one more":         {nil, manyFiles(513, "/d", "b"), 2},
		"with checks":      {manyFiles(513, "/d", "a"), manyFiles(513, "/d", "b"), 3},
		"most bytes":       {nil, manyFiles(2, "/d", strings.Repeat("x", store.MaxValue/2)), 1},
		"more bytes":       {nil, manyFiles(2, "/d", strings.Repeat("x", store.MaxValue/2+1)), 2},
		"deep paths":       {nil, manyFiles(50, strings.Repeat("/d", 99), ""), 2},
		"long paths":       {nil, manyFiles(500, "/"+strings.Repeat("d", 4000), ""), 2},
		"file to dir":      {Tree{"/d": plain("")}, manyFiles(1, "/d", ""), 2},
		"dir to file":      {manyFiles(1, "/d", ""), Tree{"/d": plain("")}, 2},
		"quota in the way": {Tree{"/ctl/quota/d": plain("1B")}, manyFiles(1, "/d", ""), 2},
		"other quota":      {Tree{"/ctl/quota/e": plain("1B")}, manyFiles(1, "/d", ""), 1},
	} {
		parts := Split(Undo, Compare(c.is, c.was).Changes, Limits())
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
	for _, part := range Split(Undo, (&Goal{Root: "/", Is: is, Want: was}).compare(nil).Changes, Limits()) {
		got = append(got, pathsOf(part))
	}
	assert.Equal(t, [][]string{
		{"/ctl/quota/y"}, {"/z"}, {"/shrinks", "/grows", "/z/a"}, {"/ctl/quota/x"}, {"/ctl/user/u"},
	}, got)
}

func TestMarks(t *testing.T) {
	undoing := NewMark(Undo, "a")
	undoing.undoes, undoing.moves, undoing.roots = 5, toNewFiles, rootDepths{store.MaxNames, 2, true}
	move := (&Transfer{From: "/a", To: "/b/c", Move: true}).Mark()
	for _, m := range []Mark{NewMark(Import, "a"), NewMark(Copy), move, undoing} {
		m = m.ForPart(7, true, false)
		fields := origin.AppendTag(origin.AppendNote(nil, m.Note("/a")), m.Tag())
		assert.Equal(t, m, MarkIn(fields, 8))
		assert.Equal(t, int64(0), MarkIn(fields, 7).Begun, "a command cannot begin after its write")
	}
	assert.Equal(t, Mark{}, MarkIn(origin.AppendNote(nil, []byte("0123456789")), 1<<62))

	undoing.undoes, undoing.files = store.MaxRev, store.MaxSteps
	assert.T(t, len(undoing.Tag()) <= origin.MaxTag)
}

// The tags of release 1.7.0, and that of a move with its roots.
func TestTagsKeepTheirReleasedForm(t *testing.T) {
	for tag, want := range map[string]Mark{
		"c\x01\x00\x00\x00\x07\x00\x00\x03":         {Kind: Copy, isLast: true},
		"u\x18\x00\x00\x00\x07\x05\x04\x00":         {Kind: Undo, undoes: 5, files: 4, moves: toNewFiles},
		"m\x05\x00\x00\x00\x07\x00\x00\x00":         {Kind: Move, isLast: true, moves: toWrittenFiles},
		"m\x24\x00\x00\x00\x07\x00\x00\x00\x01\x02": {Kind: Move, moves: toWrittenFiles, roots: rootDepths{1, 2, true}},
	} {
		want.hasTag, want.id = true, 7
		assert.Equal(t, want, MarkIn(origin.AppendTag(nil, []byte(tag)), 8))
	}
}

func TestRootsOfMove(t *testing.T) {
	for _, r := range []moveRoots{{"/a", "/b/c"}, {"/b/c", "/a"}, {"/a", "/a-b/c"}, {"/a-b/c", "/a"}, {"/p/q", "/q"}} {
		txn := movingTxn{Command: Command{Mark: (&Transfer{From: r.from, To: r.to, Move: true}).Mark()}}
		for _, name := range []string{"/y/enabled", "/x/enabled"} {
			txn.addFile(r.to+name, false)
			assert.T(t, len(txn.all) > 1 || txn.findRoots() == nil, "one half shows one root")
			txn.addFile(r.from+name, true)
		}
		assert.Equal(t, &r, txn.findRoots())
		txn.roots = rootDepths{} // as in a stored tag without roots
		assert.Equal(t, &r, txn.findRoots())
		txn.addFile(r.to+"/z", false)
		assert.T(t, txn.findRoots() == nil, "files are hidden")
	}
}

// A file's name can begin with that of the other root.
func TestRootsOfRenamedFile(t *testing.T) {
	for _, other := range []string{"/a.bak", "/a-old", "/a.d/main", "/a0"} {
		for _, r := range []moveRoots{{"/a", other}, {other, "/a"}} {
			txn := movingTxn{Command: Command{Mark: (&Transfer{From: r.from, To: r.to, Move: true}).Mark()}}
			txn.addFile(r.to, false)
			txn.addFile(r.from, true)
			assert.Equal(t, &r, txn.findRoots())
		}
	}
}

// Stored notes are recognized only by their exact form.
func TestNotesKeepTheirReleasedForm(t *testing.T) {
	const begun = "\x00u\x00\x00\x00\x00\x00\x00\x00\x07"
	for _, c := range []struct {
		kind, read Kind
		isOnly     bool
		note       string
	}{
		{Import, Import, false, begun}, {Copy, Import, false, begun}, {Move, Move, false, begun + "m"},
		{Undo, Undo, false, begun + "\x00\x00\x00\x00\x00\x00\x00\x00\x00"},
		{Move, Move, true, begun + "m"}, {Import, 0, true, ""}, {Undo, 0, true, ""},
	} {
		note := NewMark(c.kind).ForPart(7, c.isOnly, true).Note("/a")
		assert.Equal(t, c.note, string(note), c)
		assert.Equal(t, c.read, MarkIn(origin.AppendNote(nil, note), 8).Kind, c)
	}
}

func TestWhichChangesAreOneCommand(t *testing.T) {
	change := func(m Mark, rev int64, author string, hasTag bool) Command {
		fields := origin.AppendNote((&origin.Origin{Author: author}).AppendFields(nil), m.Note("/a"))
		if hasTag {
			fields = origin.AppendTag(fields, m.Tag())
		}
		return CommandOf(fields, rev)
	}
	part, small := NewMark(Move, "a").ForPart(7, true, false), NewMark(Move, "a").ForPart(7, true, true)
	first := change(part, 8, "ann@10.0.0.1", true)
	for name, c := range map[string]struct {
		other Command
		want  bool
	}{
		"from another host":    {change(part, 9, "ann@10.0.0.2", true), true},
		"at format 0":          {change(part, 9, "", false), true},
		"without a tag":        {change(part, 9, "ann@10.0.0.1", false), true},
		"of another user":      {change(part, 9, "bob@10.0.0.1", true), false},
		"with other arguments": {change(NewMark(Move, "b").ForPart(7, true, false), 9, "ann@10.0.0.1", true), false},
		"of one transaction":   {change(small, 9, "ann@10.0.0.1", true), false},
	} {
		assert.Equal(t, c.want, first.Is(c.other), name)
	}
}

func TestImportDeletesLast(t *testing.T) {
	m := Merge{Root: "/", Files: Tree{"/b": plain(""), "/in-the-way/c": plain("")}, Delete: true}
	p, err := m.Plan(Tree{"/a": plain(""), "/in-the-way": plain("")})
	assert.Equal(t, nil, err)
	var got [][]string
	for _, part := range Split(Import, p.Changes, Limits()) {
		got = append(got, pathsOf(part))
	}
	assert.Equal(t, [][]string{{"/in-the-way"}, {"/b", "/in-the-way/c"}, {"/a"}}, got)
}

func TestMerge(t *testing.T) {
	limited := File{Value: []byte("x"), Rev: 1, Lifetime: time.Hour}
	is := Tree{"/value": plain("old"), "/ttl": plain("x"), "/held": owned("old"), "/extra": plain("")}
	files := Tree{"/value": plain("x"), "/ttl": limited, "/held": plain("x"), "/owned": owned("x")}
	for _, c := range []struct {
		Merge
		want string // changes, conflicts, kept, blocked, expiring
	}{
		{Merge{}, "[/ttl /value] [/ttl /value] [] [/held] [/ttl]"},
		{Merge{Delete: true, Overwrite: true}, "[/extra /ttl /value] [] [] [/held] [/ttl]"},
		{Merge{Keep: true}, "[] [] [/held /ttl /value] [] []"},
		{Merge{Sessions: CopySessions}, "[/held /owned /value] [/held /value] [] [] []"},
		{Merge{Sessions: CopySessions, Overwrite: true}, "[/held /owned /ttl /value] [] [] [] [/ttl]"},
		{Merge{Sessions: ShowSessions, Overwrite: true}, "[/held /ttl /value] [] [] [] [/ttl]"},
	} {
		c.Root, c.Files = "/", files
		p, err := c.Plan(is)
		assert.Equal(t, nil, err)
		assert.Equal(t, c.want, fmt.Sprint(pathsOf(p.Changes), p.Conflicts, p.Kept, p.Blocked, p.Expiring()))
	}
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

// This takes back "mv /prod /old" and "mv /staging /prod".
func TestSplitKeepsChainOfMovesTogether(t *testing.T) {
	older, newer := File{Value: []byte("1"), Rev: 1}, File{Value: []byte("2"), Rev: 2}
	var changes []Change
	for _, name := range []string{"/a", "/b"} {
		changes = append(changes,
			Change{Path: "/old" + name, Is: older, movesBackTo: "/prod" + name},
			Change{Path: "/prod" + name, Is: newer, Want: older, movesBackTo: "/staging" + name},
			Change{Path: "/staging" + name, Want: newer})
	}
	limits := Limits()
	limits.Steps = 5
	var written [][]string
	for _, part := range Split(Undo, changes, limits) {
		var paths []string
		for _, step := range Steps(part, limits)[0] {
			if step.Kind != store.Check {
				paths = append(paths, step.Path)
			}
		}
		written = append(written, paths)
	}
	assert.Equal(t, [][]string{{"/staging/a", "/prod/a", "/old/a"}, {"/staging/b", "/prod/b", "/old/b"}}, written)
}

func TestSplitRestoresEachLinkOfLargeChainFirst(t *testing.T) {
	large := func(size int) File { return File{Value: make([]byte, store.MaxValue/2+size), Rev: 1} }
	var order []string
	for _, part := range Split(Undo, []Change{
		{Path: "/a", Is: large(2), Want: large(1), movesBackTo: "/b"},
		{Path: "/b", Is: large(1), Want: large(2), movesBackTo: "/c"},
		{Path: "/c", Want: large(1)},
	}, Limits()) {
		order = append(order, part[0].Path)
	}
	assert.Equal(t, []string{"/c", "/b", "/a"}, order)
}

func TestUndosToDifferentBackupsAreDifferentCommands(t *testing.T) {
	markOf := func(saved int64) Mark {
		m, _ := MarkOf([]*Goal{{Root: "/d", Saved: saved}})
		return m
	}
	assert.T(t, markOf(5).isRunOf(markOf(5)))
	assert.T(t, !markOf(5).isRunOf(markOf(6)))
}
