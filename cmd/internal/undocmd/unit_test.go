package undocmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// These tests are about the command as the unit of history.

// interrupted runs a command until it has written its first transaction.
func (c *cluster) interrupted(run func(ctx context.Context) error) {
	c.t.Helper()
	ctx, interrupt := context.WithCancel(c.t.Context())
	defer interrupt()
	c.Do(func() { c.Faults = fakenode.Faults{Cancel: c.Writes() + 1, Stop: interrupt} })
	assert.Equal(c.t, cli.ErrInterrupted, run(ctx))
}

// advised returns the last line that was printed to take a command back, as a function.
func (c *cluster) advised() func(ctx context.Context) error {
	lines := regexp.MustCompile(`to take this back: doozer undo -change (\d+) (.*)`).FindAllStringSubmatch(c.said.String(), -1)
	line := lines[len(lines)-1]
	rev, _ := strconv.ParseInt(line[1], 10, 64)
	return func(ctx context.Context) error {
		_, err := c.command(nil).TakeBackSelected(ctx, strings.Fields(line[2]), undo.Selector{Rev: rev})
		return err
	}
}

func (c *cluster) undoLast(paths ...string) error {
	_, err := c.command(nil).TakeBackLastChange(c.t.Context(), paths)
	return err
}

// expire deletes a file as a node does when its TTL ends.
func (c *cluster) expire(path string) {
	fields := (&origin.Origin{Time: time.Now().AddDate(10, 0, 0)}).AppendFields(nil)
	mutation, err := store.EncodeStep(&store.Step{Kind: store.Del, Path: path, Rev: store.Clobber, Fields: fields})
	assert.Equal(c.t, nil, err)
	c.Do(func() {
		rev := c.Store.View().Applied() + 1
		err = c.Store.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil)[0]
	})
	assert.Equal(c.t, nil, err)
}

func TestRepetitionBelongsToTheInterruptedPush(t *testing.T) {
	for name, files := range map[string]undo.Tree{"writes": manyFiles(600, "/d", "new"), "only deletes": manyFiles(1, "/d", "old")} {
		c := newCluster(t)
		c.put(manyFiles(600, "/d", "old"))
		push := func(ctx context.Context) error {
			_, err := c.command(nil).Push(ctx, pushOf(files, true, new(c.Store.View().Applied())))
			return err
		}
		c.interrupted(push)
		if len(files) > 1 {
			c.put(undo.Tree{"/d/other": plain("other")})
			files["/d/other"] = plain("other")
		}
		c.put(manyFiles(3000, "/elsewhere", ""))
		assert.Equal(t, nil, push(t.Context()))
		assert.Equal(t, nil, c.undoLast("/d"))
		assert.Equal(t, 600, c.values()["old"], name)
		assert.Equal(t, len(files) > 1, c.values()["other"] == 1, name)
	}
}

func TestLateRepetitionBelongsToTheInterruptedMove(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(600, "/d/from", "x"))
	c.interrupted(func(ctx context.Context) error { return c.move(ctx, false) })
	c.put(manyFiles(3000, "/elsewhere", ""))
	assert.Equal(t, nil, c.move(t.Context(), false))
	assert.Equal(t, nil, c.advised()(t.Context()))
	assert.Equal(t, [2]int{600, 0}, c.counts())
}

// The last transaction has only deleted, so no file shows that the first push was complete.
func TestSameCommandAfterACompleteOneIsAnother(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/old": plain("old")})
	for range 2 {
		c.put(undo.Tree{"/d/1": plain("hotfix")})
		_, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(600, "/d", "new"), true, new(c.Store.View().Applied())))
		assert.Equal(t, nil, err)
	}
	assert.Equal(t, nil, c.undoLast("/d"))
	assert.Equal(t, map[string]int{"new": 599, "hotfix": 1}, c.values())
}

// Another push has replaced the directory, so the work of the interrupted one is no longer open.
func TestRepetitionAfterAnotherPushIsAnother(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(600, "/d", "old"))
	push := func(ctx context.Context, last string) error {
		p := pushOf(manyFiles(600, "/d", "new"), true, new(c.Store.View().Applied()))
		p.Files["/d/99"], p.Mark = plain(last), undo.NewMark(undo.Import, last)
		_, err := c.command(nil).Push(ctx, p)
		return err
	}
	c.interrupted(func(ctx context.Context) error { return push(ctx, "v1") })
	assert.Equal(t, nil, errors.Join(push(t.Context(), "v2"), push(t.Context(), "v1"), c.undoLast("/d")))
	assert.Equal(t, map[string]int{"new": 599, "v2": 1}, c.values())
}

func TestUndoAtTargetWithTheSameValueKeepsIt(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/from": plain("x"), "/d/to": plain("x")})
	assert.Equal(t, nil, c.move(t.Context(), false))
	assert.T(t, strings.Contains(fmt.Sprint(c.undoLast("/d/to")), "was moved there"))
	assert.Equal(t, map[string]int{"x": 1}, c.values())
	assert.Equal(t, nil, errors.Join(c.undoLast("/d/from"), c.undoLast("/d/to")), "the source is back")
	assert.Equal(t, map[string]int{"x": 2}, c.values())
}

func TestHalvesPairByTheirPaths(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/from/cart/on": plain("x"), "/d/from/search/on": plain("x")})
	assert.Equal(t, nil, c.move(t.Context(), false))
	assert.T(t, strings.Contains(fmt.Sprint(c.undoLast("/d/from/cart", "/d/to/search")), "was moved there"))
	assert.Equal(t, nil, c.undoLast("/d/from/cart", "/d/to/cart"))
	assert.Equal(t, [2]int{1, 1}, c.counts())
}

func TestUndoAtTargetAfterTheSourceIsBack(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(400, "/d/from", "x"))
	assert.Equal(t, nil, errors.Join(c.move(t.Context(), false), c.undoLast("/d/from"), c.undoLast("/d/to")))
	assert.Equal(t, [2]int{400, 0}, c.counts())
}

func TestPrintedLinesWorkInTurn(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(200, "/d", "good"))
	var lines []func(context.Context) error
	for _, value := range []string{"bad", "worse"} {
		_, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(200, "/d", value), true, new(c.Store.View().Applied())))
		assert.Equal(t, nil, err)
		c.put(manyFiles(1, "/d", value)) // a touch
		lines = append(lines, c.advised())
	}
	assert.Equal(t, nil, errors.Join(lines[1](t.Context()), lines[0](t.Context())))
	assert.Equal(t, map[string]int{"good": 200}, c.values())
}

// The first transaction of the repetition fails for a file that the push does not concern.
func TestReplannedPushKeepsItsMark(t *testing.T) {
	c := newCluster(t)
	push := func(ctx context.Context) error {
		_, err := c.command(nil).Push(ctx, pushOf(manyFiles(600, "/d", "x"), false, new(c.Store.View().Applied())))
		return err
	}
	c.interrupted(push)
	c.Do(func() {
		c.Faults = fakenode.Faults{Cancel: c.Writes() + 1, Stop: func() { c.Write("/d/other", "other") }}
	})
	assert.Equal(t, nil, push(t.Context()))
	assert.Equal(t, nil, c.advised()(t.Context()))
	assert.Equal(t, map[string]int{"other": 1}, c.values())
}

// The source is back already, and is overwritten just before the undo removes the target.
func TestUndoChecksSourceThatIsBack(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/from": plain("x")})
	assert.Equal(t, nil, c.move(t.Context(), false))
	takeBack := c.advised()
	assert.Equal(t, nil, c.undoLast("/d/from"))
	c.Do(func() { c.Faults = fakenode.Faults{Cancel: c.Writes() + 1, Stop: func() { c.Write("/d/from", "y") }} })
	assert.T(t, errors.Is(takeBack(t.Context()), client.ErrRevMismatch))
	assert.Equal(t, map[string]int{"x": 1, "y": 1}, c.values())
}

// The two values do not fit into one transaction, and the source is taken just before the first.
func TestUndoKeepsTargetOfSourceThatWasLeftOut(t *testing.T) {
	c := newCluster(t)
	moved := strings.Repeat("m", store.MaxValue*2/3)
	c.put(undo.Tree{"/d/from": plain(moved)})
	c.put(undo.Tree{"/d/to": plain(strings.ToUpper(moved))})
	assert.Equal(t, nil, c.move(t.Context(), true))
	c.Do(func() { c.Faults = fakenode.Faults{Cancel: c.Writes() + 1, Stop: func() { c.Write("/d/from", "y") }} })
	assert.T(t, errors.Is(c.advised()(t.Context()), client.ErrRevMismatch))
	assert.Equal(t, []int{1, 1}, []int{c.values()[moved], c.values()["y"]})
}

func TestAdvisedUndoTakesBackOnlyItsMove(t *testing.T) {
	for hidden := range 2 { // the first answer
		for _, n := range []int{2, 400} {
			c := newCluster(t)
			c.put(manyFiles(n, "/d/from", "x"))
			c.put(undo.Tree{"/d/to/password": plain("before")})
			c.Do(func() { c.Faults = fakenode.Faults{Hide: hidden, Cancel: 2, Stop: func() { c.Faults.Hide = 0 }} })
			assert.Equal(t, nil, c.move(t.Context(), false))
			c.put(undo.Tree{"/d/to/password": plain("rotated")})
			assert.Equal(t, nil, c.advised()(t.Context()))
			assert.Equal(t, [2]int{n, 1}, c.counts())
			assert.Equal(t, map[string]int{"x": n, "rotated": 1}, c.values())
		}
	}
}

func TestUndoKeepsMovedValues(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/from/a": plain("a"), "/d/from/b": plain("b"), "/d/to/a": plain("replaced")})
	assert.Equal(t, nil, c.move(t.Context(), true))
	takeBack := c.advised()
	for _, paths := range [][]string{{"/d/to"}, {"/d/to/a"}, {"/d/to/a", "/d/from/b"}} {
		assert.T(t, strings.Contains(fmt.Sprint(c.undoLast(paths...)), "was moved there"), paths)
	}

	// The undo has moved the values, too.
	assert.Equal(t, nil, takeBack(t.Context()))
	assert.Equal(t, map[string]int{"a": 1, "b": 1, "replaced": 1}, c.values())
	assert.T(t, strings.Contains(fmt.Sprint(c.undoLast("/d/from")), "was moved there"))
	assert.Equal(t, nil, c.undoLast("/d"))
	takeBack = c.advised()

	c.put(undo.Tree{"/d/from/b": plain("taken")})
	assert.T(t, errors.Is(takeBack(t.Context()), client.ErrRevMismatch))
	assert.Equal(t, map[string]int{"a": 1, "b": 1, "replaced": 1, "taken": 1}, c.values())
}

// An undo can move some values, and make other changes in the same transaction.
func TestUndoOfUndoKeepsMovedValues(t *testing.T) {
	for _, toRevision := range []bool{false, true} {
		c := newCluster(t)
		before := c.put(undo.Tree{"/d/from/a": plain("a"), "/d/from/b": plain("b"), "/d/to/b": plain("b")})
		assert.Equal(t, nil, c.move(t.Context(), true))
		if toRevision {
			_, err := c.command(nil).BackToRev(t.Context(), dir, before)
			assert.Equal(t, nil, err)
		} else {
			assert.Equal(t, nil, c.undoLast("/d"))
		}

		assert.T(t, strings.Contains(fmt.Sprint(c.undoLast("/d/from")), "was moved there"))
		redo := c.advised()
		c.put(undo.Tree{"/d/to/a": plain("taken")})
		assert.T(t, errors.Is(redo(t.Context()), client.ErrRevMismatch))
		assert.Equal(t, map[string]int{"a": 1, "b": 1, "taken": 1}, c.values())
	}
}

func TestInterruptedUndoOfMoveLosesNothing(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(400, "/d/from", "x"))
	assert.Equal(t, nil, c.move(t.Context(), false))
	c.interrupted(c.advised())
	assert.Equal(t, [2]int{movedAtOnce, 400 - movedAtOnce}, c.counts())

	c.put(undo.Tree{"/d/to/99": plain("x")}) // the same value is no change
	assert.Equal(t, nil, c.undoLast("/d/from", "/d/to"))
	assert.Equal(t, [2]int{400, 0}, c.counts())
	assert.Equal(t, nil, c.advised()(t.Context()))
	assert.Equal(t, [2]int{0, 400}, c.counts())
}

func TestAdviceCoversEarlierRunsAtOtherPaths(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(400, "/d/from", "x"))
	assert.Equal(t, nil, c.move(t.Context(), false))
	c.interrupted(c.advised())
	assert.Equal(t, nil, c.undoLast("/d/from"))
	assert.Equal(t, nil, c.advised()(t.Context()))
	assert.Equal(t, [2]int{0, 400}, c.counts())
}

func TestUndoAfterExpiries(t *testing.T) {
	c := newCluster(t)
	limited := func(value string, ttl time.Duration) undo.File {
		return undo.File{Value: []byte(value), Rev: undo.Unwritten, Lifetime: ttl}
	}
	push := func(files undo.Tree) {
		_, err := c.command(nil).Push(t.Context(), pushOf(files, false, new(c.Store.View().Applied())))
		assert.Equal(t, nil, err)
	}
	push(undo.Tree{
		"/d/rate": plain("good"), "/d/lasting": plain("lasting"),
		"/d/long": limited("long", time.Hour), "/d/short": limited("short", time.Second),
	})
	bad := limited("bad", time.Second)
	push(undo.Tree{"/d/rate": plain("bad"), "/d/lasting": bad, "/d/long": bad, "/d/short": bad})
	takeBack := c.advised()
	push(undo.Tree{"/d/flag": limited("on", time.Second)})
	for _, path := range []string{"/d/lasting", "/d/long", "/d/short", "/d/flag"} {
		c.expire(path)
	}
	c.ahead.Store(int64(time.Minute))

	assert.Equal(t, nil, c.undoLast("/d"), "nothing is left of the last command")
	assert.Equal(t, map[string]int{"bad": 1}, c.values())
	assert.Equal(t, nil, takeBack(t.Context()))
	assert.Equal(t, map[string]int{"good": 1, "lasting": 1, "long": 1}, c.values())
	assert.Equal(t, nil, c.undoLast("/d/flag"))
	assert.Equal(t, 1, c.values()["on"])
}

// Only the log of /e shows that the first undo was complete.
func TestSameUndoAfterOneThatEndedAtAnotherRootIsAnother(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(1, "/d", "good"))
	then := c.put(manyFiles(600, "/e", "good"))
	c.put(manyFiles(1, "/d", "bad"))
	for range 2 {
		c.put(manyFiles(600, "/e", "bad"))
		c.put(manyFiles(3000, "/elsewhere", ""))
		c.put(manyFiles(1, "/e", "worse"))
		_, err := c.command(nil).BackToRev(t.Context(), []string{"/d", "/e"}, then)
		assert.Equal(t, nil, err)
	}
	assert.Equal(t, nil, c.advised()(t.Context()))
	assert.Equal(t, map[string]int{"good": 1}, c.values())
}

func TestContinuedUndoKeepsToItsPaths(t *testing.T) {
	c := newCluster(t)
	files := manyFiles(600, "/d/a", "a")
	maps.Copy(files, manyFiles(600, "/d/b", "b"))
	rev, err := c.command(nil).Push(t.Context(), pushOf(files, false, nil))
	assert.Equal(t, nil, err)
	c.interrupted(func(ctx context.Context) error {
		_, err := c.command(nil).TakeBackSelected(ctx, []string{"/d/a"}, undo.Selector{Rev: rev})
		return err
	})
	assert.Equal(t, nil, c.undoLast("/d"))
	assert.Equal(t, map[string]int{"b": 600}, c.values())
}

// A rollback has no roots. It has moved /d/to back, and has restored another file.
func TestUndoOfPartOfRollback(t *testing.T) {
	c := newCluster(t)
	before := c.put(undo.Tree{"/d/from/a": plain("a"), "/d/other": plain("old")})
	assert.Equal(t, nil, c.move(t.Context(), false))
	c.put(undo.Tree{"/d/other": plain("new")})
	_, err := c.command(nil).BackToRev(t.Context(), dir, before)
	assert.Equal(t, nil, err)

	assert.T(t, strings.Contains(fmt.Sprint(c.undoLast("/d/from")), "was moved there"))
	assert.Equal(t, nil, c.undoLast("/d/from", "/d/to"))
	assert.Equal(t, [2]int{0, 1}, c.counts())
	assert.Equal(t, map[string]int{"a": 1, "old": 1}, c.values())
}
