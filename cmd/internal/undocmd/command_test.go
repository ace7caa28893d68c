package undocmd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/internal/api/apitest"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// cluster is a node with a client.
type cluster struct {
	*fakenode.Node
	t      *testing.T
	client *client.Client
	said   strings.Builder
	ahead  atomic.Int64 // of the time in its status
}

func newCluster(t *testing.T) *cluster { return newClusterWith(t, store.Config{}) }

func newClusterWith(t *testing.T, cfg store.Config) *cluster {
	st, err := store.New(cfg)
	assert.Equal(t, nil, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	c := &cluster{t: t}
	clock := func() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }
	n, end, err := fakenode.ServeAt(l, server.Config{Store: st, Node: &apitest.Node{Clock: clock}})
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	c.Node = n
	c.client, err = client.Dial(t.Context(), l.Addr().String())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { c.client.Close() })
	c.put(undo.Tree{ctl.Format: plain("1")})
	return c
}

// put writes files without counting for the node's faults, and returns the last revision.
func (c *cluster) put(files undo.Tree) int64 {
	c.Do(func() {
		for _, path := range slices.Sorted(maps.Keys(files)) {
			if err := c.Write(path, string(files[path].Value)); err != nil {
				c.t.Error(err)
			}
		}
	})
	return c.Store.View().Applied()
}

// values returns how many files below /d have each value.
func (c *cluster) values() map[string]int {
	count := make(map[string]int)
	for f, err := range c.client.Walk(c.t.Context(), "/d/**") {
		assert.Equal(c.t, nil, err)
		count[string(f.Value)]++
	}
	return count
}

func (c *cluster) command(beforeAnswer func()) *Command {
	return &Command{Client: c.client, Errs: &c.said, Confirm: func(context.Context, string) error {
		if beforeAnswer != nil {
			beforeAnswer()
		}
		return nil
	}}
}

func plain(value string) undo.File { return undo.File{Value: []byte(value), Rev: undo.Unwritten} }

func manyFiles(n int, dir, value string) undo.Tree {
	t := make(undo.Tree)
	for i := range n {
		t[fmt.Sprint(dir, "/", i)] = plain(value)
	}
	return t
}

// releasedNote returns the note of an import that release 1.6.0 begins now.
func (c *cluster) releasedNote() []byte {
	return undo.Mark{Kind: undo.Import, Begun: c.Store.View().Applied()}.Note("")
}

// pushOf returns a push to /d.
func pushOf(files undo.Tree, deletes bool, since *int64) *Push {
	m := undo.Merge{Root: "/d", Files: files, Delete: deletes}
	return &Push{Merge: m, Mark: undo.NewMark(undo.Import, "/d"), Since: since}
}

var dir = []string{"/d"}

func TestPartsLeaveWhatHasChangedMeanwhile(t *testing.T) {
	c := newCluster(t)
	then := c.put(manyFiles(700, "/d", "good"))
	assert.Equal(t, nil, errors.Join(c.client.Del(t.Context(), "/d/5", client.Clobber),
		c.client.Del(t.Context(), "/d/6", client.Clobber)))
	bad := manyFiles(800, "/d", "bad")
	delete(bad, "/d/5")
	delete(bad, "/d/6")
	c.put(bad)

	_, err := c.command(func() {
		assert.T(t, strings.Contains(c.said.String(), "this is not one transaction"), c.said.String())
		c.put(undo.Tree{
			"/d/1": plain("meanwhile"), "/d/5": plain("meanwhile"), "/d/6/a": plain("meanwhile"),
			"/d/750": plain("meanwhile"), "/d/3": plain("bad"), "/d/4": plain("good"),
		})
		assert.Equal(t, nil, c.client.Del(t.Context(), "/d/2", client.Clobber))
	}).BackToRev(t.Context(), dir, then)
	assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	assert.T(t, strings.Contains(err.Error(), "795 files restored, but 5 files still differ"), err)
	assert.Equal(t, map[string]int{"good": 696, "meanwhile": 4}, c.values())
}

func TestOneTransactionIsAllOrNothing(t *testing.T) {
	c := newCluster(t)
	then := c.put(manyFiles(512, "/d", "good"))
	c.put(manyFiles(512, "/d", "bad"))
	change := func() { c.put(undo.Tree{"/d/1": plain(fmt.Sprint(c.Store.View().Applied()))}) }

	_, err := c.command(change).BackToRev(t.Context(), dir, then)
	assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	assert.Equal(t, 511, c.values()["bad"])

	// The same without a question, where only the transaction can notice it.
	c.Do(func() { c.Faults = fakenode.Faults{Cancel: 1, Stop: func() { c.Write("/d/1", "late") }} })
	_, err = (&Command{Client: c.client, Errs: &c.said}).BackToRev(t.Context(), dir, then)
	assert.Equal(t, "/d/1 has changed meanwhile: nothing was written", fmt.Sprint(err))
	assert.Equal(t, 511, c.values()["bad"])

	rev, err := c.command(nil).BackToRev(t.Context(), dir, then)
	assert.Equal(t, nil, err)
	for f, err := range c.client.Walk(t.Context(), "/d/*") {
		assert.Equal(t, []any{rev, nil}, []any{f.Rev, err})
	}
	assert.Equal(t, map[string]int{"good": 512}, c.values())

	c.put(manyFiles(3, "/d", "bad"))
	cmd := c.command(change)
	cmd.keepChanged = true
	_, err = cmd.BackToRev(t.Context(), dir, then)
	assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	assert.Equal(t, 511, c.values()["good"])
}

func TestLostAnswersAndRefusalsAreRepeated(t *testing.T) {
	for _, faults := range []fakenode.Faults{{Hide: 2}, {Forget: 2}, {Refuse: 2}} {
		c := newCluster(t)
		then := c.put(manyFiles(600, "/d", "good"))
		c.put(manyFiles(700, "/d", "bad"))
		c.Do(func() { c.Faults = faults })
		_, err := c.command(nil).BackToRev(t.Context(), dir, then)
		assert.Equal(t, nil, err, faults)
		assert.Equal(t, map[string]int{"good": 600}, c.values())
	}
}

// Without a time, the same command continues an interrupted undo, and takes back a complete one.
func TestRepeatedUndoContinues(t *testing.T) {
	const n = 1500
	for _, imports := range []bool{false, true} {
		c := newCluster(t)
		c.put(undo.Tree{"/d/old": plain("old")})
		good, bad, writes := map[string]int{"old": 1, "x": n}, map[string]int{}, 1
		if imports {
			note := c.releasedNote()
			for path := range manyFiles(n, "/d", "") {
				_, err := c.client.Commit(t.Context(), new(client.Txn).SetWithNote(path, client.Missing, []byte("x"), note))
				assert.Equal(t, nil, err)
			}
			good, bad, writes = map[string]int{"old": 1}, good, n
		} else {
			c.put(manyFiles(n, "/d", "x"))
			_, err := c.client.Commit(t.Context(), new(client.Txn).DelRange(client.Range{Dir: "/d"}, client.Clobber))
			assert.Equal(t, nil, err)
		}

		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		c.Do(func() { c.Faults = fakenode.Faults{Cancel: writes + 2, Stop: interrupt} })
		_, err := c.command(nil).TakeBackLastChange(ctx, dir)
		assert.Equal(t, cli.ErrInterrupted, err)
		assert.T(t, strings.Contains(c.said.String(), ": 1024 of 150"), c.said.String())

		for _, want := range []map[string]int{good, bad} {
			_, err = c.command(nil).TakeBackLastChange(t.Context(), dir)
			assert.Equal(t, nil, err)
			assert.Equal(t, want, c.values(), imports)
		}
	}
}

func TestUndoOfImportLeavesOtherWrites(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/a": plain("old"), "/d/deleted": plain("old")})
	note := c.releasedNote()
	for _, txn := range []*client.Txn{
		new(client.Txn).SetWithNote("/d/a", client.Clobber, []byte("x"), note),
		new(client.Txn).Set("/d/b", client.Clobber, []byte("other")).Del("/d/deleted", client.Clobber),
		new(client.Txn).SetWithNote("/d/c", client.Clobber, []byte("x"), note),
	} {
		_, err := c.client.Commit(t.Context(), txn)
		assert.Equal(t, nil, err)
	}

	_, err := c.command(nil).TakeBackLastChange(t.Context(), dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, map[string]int{"old": 1, "other": 1}, c.values())
}

// The search for the last change passes many writes without an effect, and finds a deletion.
func TestLastChangeBehindSameValues(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/a": plain("a"), "/d/b": plain("b")})
	assert.Equal(t, nil, c.client.Del(t.Context(), "/d/b", client.Clobber))
	for range 3 {
		c.put(manyFiles(400, "/elsewhere", ""))
		c.put(undo.Tree{"/d/a": plain("a")})
	}

	_, err := c.command(nil).TakeBackLastChange(t.Context(), dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, map[string]int{"a": 1, "b": 1}, c.values())
}

func TestRoots(t *testing.T) {
	o := Options{users: true, quotas: true}
	assert.Equal(t, []string{"/", "/ctl/quota", "/ctl/user"}, o.Roots([]string{"/", "/ctl/user/a"}))
	assert.Equal(t, []string{"/a", "/ctl/quota/a", "/ctl/user"}, o.Roots([]string{"/a"}))
}

// Only the user who has begun an undo continues it.
func TestUndoOfAnotherUserIsTakenBack(t *testing.T) {
	for user, want := range map[string]map[string]int{"ann": {"old": 2}, "bob": {"new": 2}, "": {"new": 2}} {
		c := newCluster(t)
		then, now := c.put(manyFiles(2, "/d", "old")), c.put(manyFiles(2, "/d", "new"))
		g, src := undo.Goal{Root: "/d"}, source{Client: c.client}
		assert.Equal(t, nil, errors.Join(g.ReadPresent(t.Context(), src, now), g.GoBackTo(t.Context(), src, then)))
		p, err := undo.PlanOf(&g)
		assert.Equal(t, nil, err)
		m, _ := undo.MarkOf([]*undo.Goal{&g})
		write := undo.Steps(p.Changes, undo.Limits())[0][1]
		write.Fields = origin.AppendNote(nil, m.ForPart(now, true, false).Note(write.Path))
		write.Fields = (&origin.Origin{Author: "ann@10.0.0.7"}).AppendFields(write.Fields)
		mutation, err := store.EncodeTxn([]store.Step{write})
		assert.Equal(t, nil, err)
		c.Do(func() { err = c.Store.Apply([]store.Entry{{Seqn: now + 1, Mutation: mutation}}, now+1, nil)[0] })
		assert.Equal(t, nil, err)

		cmd := c.command(nil)
		cmd.User = user
		_, err = cmd.TakeBackLastChange(t.Context(), dir)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, c.values(), user)
	}
}

// An undo that has left a changed file was not interrupted.
func TestFinishedUndoIsNotContinued(t *testing.T) {
	c := newCluster(t)
	then := c.put(manyFiles(600, "/d", "old"))
	c.put(manyFiles(600, "/d", "new"))
	_, err := c.command(func() { c.put(undo.Tree{"/d/1": plain("hotfix")}) }).BackToRev(t.Context(), dir, then)
	assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	_, err = c.command(nil).TakeBackLastChange(t.Context(), dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, map[string]int{"new": 599, "hotfix": 1}, c.values())
}

// A push of one transaction writes nothing after a concurrent change, also of another file.
func TestHotfixDuringPush(t *testing.T) {
	for _, tc := range []struct {
		path         string
		files, added int
	}{{"/d/0", 2, 0}, {"/d/1", 2, 0}, {"/d/new", 2, 0}, {"/d/99", 600, 0}, {"/d/0", 2, 509}} {
		c := newCluster(t)
		c.put(manyFiles(tc.files, "/d", "x"))
		since := c.put(undo.Tree{"/d/1": plain("old")})
		push := pushOf(manyFiles(tc.files, "/d", "x"), true, &since)
		push.Files["/d/1"] = plain("pushed")
		maps.Copy(push.Files, manyFiles(tc.added, "/d/more", "pushed"))
		c.Do(func() { c.Faults = fakenode.Faults{Cancel: 1, Stop: func() { c.Write(tc.path, "hotfix") }} })
		_, err := c.command(nil).Push(t.Context(), push)
		assert.Equal(t, tc.path+" has changed meanwhile: nothing was written", fmt.Sprint(err))
		assert.T(t, errors.Is(err, client.ErrRevMismatch), tc, err)
		assert.Equal(t, 0, c.values()["pushed"], tc)
	}
}

// Its checks neither split a push, nor stop it for a file that it does not concern.
func TestGuardedPushIsOneTransaction(t *testing.T) {
	for _, n := range []int{1, 256, 510, 512} {
		c := newCluster(t)
		since := c.put(manyFiles(n, "/d", "old"))
		c.Do(func() { c.Faults = fakenode.Faults{Cancel: 1, Stop: func() { c.Write("/d/other", "other") }} })
		_, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(n, "/d", "x"), false, &since))
		assert.Equal(t, nil, err, n)
		assert.Equal(t, map[string]int{"x": n, "other": 1}, c.values())
		assert.T(t, !strings.Contains(c.said.String(), "not one transaction"), n)
	}
}

// An import that writes file by file, without reading first, removes lifetimes too.
func TestForcedImportEndsLifetimes(t *testing.T) {
	c := newCluster(t)
	link := plain("for 1h0m0s")
	c.put(undo.Tree{"/d/a": plain("x"), "/d/b": plain("old"), "/ctl/link/d/a": link, "/ctl/link/d/b": link})
	files := []putfiles.File{{Path: "/d/a", Value: []byte("x")}, {Path: "/d/b", Value: []byte("x")}}
	w := putfiles.Writer{Client: c.client, Force: true}
	w.PutAll(t.Context(), files, func(int, putfiles.Result) bool { return true })
	assert.Equal(t, map[string]int{"x": 2}, c.values())
	_, rev := c.Store.View().Get("/ctl/link/d")
	assert.Equal(t, int64(store.Missing), rev)
}

// A push that cannot write the new name of a file keeps the old one.
func TestIncompletePushDeletesNothing(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/old": plain("old")})
	c.Do(func() { c.Faults = fakenode.Faults{Cancel: 1, Stop: func() { c.Write("/d/99/a", "in the way") }} })
	_, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(600, "/d", "x"), true, nil))
	assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	assert.Equal(t, map[string]int{"old": 1, "in the way": 1, "x": 599}, c.values())
}

// withoutHistory is a node that has earlier revisions only in its journal.
type withoutHistory struct{ source }

func (withoutHistory) History(context.Context, string, int64, int64) iter.Seq2[undo.Event, error] {
	return func(yield func(undo.Event, error) bool) { yield(undo.Event{}, store.ErrTooLate) }
}

// The log has the marks of a push that has left the history, also those of its deletions.
func TestUndoOfWholePushFromTheLog(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/old": plain("old")})
	now, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(600, "/d", "x"), true, nil))
	assert.Equal(t, nil, err)

	src := withoutHistory{source{Client: c.client}}
	last, err := undo.BeforeLastChange(t.Context(), src, dir, now, "")
	assert.Equal(t, nil, err)
	chosen, err := undo.WithoutSelected(t.Context(), src, dir, now, undo.Selector{Rev: now})
	assert.Equal(t, nil, err)
	for _, g := range append(last, chosen...) {
		p, err := undo.PlanOf(g)
		assert.Equal(t, nil, err)
		assert.Equal(t, 601, len(p.Changes))
	}
}

// Undo brings back what a push has deleted to make room for a file or a directory.
func TestUndoOfSwap(t *testing.T) {
	for before, after := range map[string]string{"/d/a": "/d/a/b", "/d/a/b": "/d/a"} {
		c := newCluster(t)
		c.put(undo.Tree{before: plain("old")})
		push := pushOf(undo.Tree{after: plain("new")}, true, nil)
		now, err := c.command(nil).Push(t.Context(), push)
		assert.Equal(t, nil, err)
		journal := withoutHistory{source{Client: c.client}}
		for i, src := range []undo.Source{journal.source, journal} {
			for _, root := range []string{"/d", "/d/a"} {
				g, err := undo.BeforeLastChange(t.Context(), src, []string{root}, now, "")
				assert.Equal(t, nil, err)
				p, err := undo.PlanOf(g[0])
				assert.Equal(t, nil, err)
				assert.Equal(t, []string{"/d/a", "/d/a/b"}, pathsOf(p.Changes), before, i, root)
			}
		}
	}
}

func TestLongDifferenceIsSummarized(t *testing.T) {
	var changes []undo.Change
	for path, f := range manyFiles(20, "/d", strings.Repeat("a line\n", 5000)) {
		changes = append(changes, undo.Change{
			Path: path, Is: undo.File{Rev: 2, Value: []byte("bad")}, Want: undo.File{Rev: 1, Value: f.Value},
		})
	}
	var shown strings.Builder
	printShortened(&shown, changes, "to restore", DiffText)
	assert.T(t, shown.Len() < maxDiffBytes+1000, shown.Len())
	assert.T(t, strings.Contains(shown.String(), "In total:\n    /d: 0 to restore, 20 to change, 0 to delete\n"))
}
