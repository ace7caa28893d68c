package undocmd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// movedAtOnce is the number of files that the help of mv promises for one transaction.
const movedAtOnce = 170

func moveOf(overwrite bool) *undo.Transfer {
	return &undo.Transfer{From: "/d/from", To: "/d/to", Move: true, Overwrite: overwrite}
}

func (c *cluster) move(ctx context.Context, overwrite bool) error {
	_, err := c.command(nil).Move(ctx, moveOf(overwrite), false)
	return err
}

// counts returns the number of entries in the source and in the target.
func (c *cluster) counts() (n [2]int) {
	n[0], _ = c.Store.View().Stat("/d/from")
	n[1], _ = c.Store.View().Stat("/d/to")
	return n
}

func TestSmallMoveIsAllOrNothing(t *testing.T) {
	for _, tc := range []struct {
		path, value string // of a write just before the transaction
		err         error
		counts      [2]int
	}{
		{"/d/from/7", "late", client.ErrRevMismatch, [2]int{movedAtOnce, 0}},
		{"/d/to/7", "late", client.ErrRevMismatch, [2]int{movedAtOnce, 1}},
		{"/d/to/7/a", "late", client.ErrIsDir, [2]int{movedAtOnce, 1}},
		{"/d/from/new", "late", client.ErrRevMismatch, [2]int{1, movedAtOnce}},
		{"/d/from/7", "x", nil, [2]int{0, movedAtOnce}},
	} {
		c := newCluster(t)
		c.put(manyFiles(movedAtOnce, "/d/from", "x"))
		c.Do(func() { c.Faults = fakenode.Faults{Cancel: 1, Stop: func() { c.Write(tc.path, tc.value) }} })
		err := c.move(t.Context(), true)
		assert.T(t, errors.Is(err, tc.err), tc, err)
		assert.Equal(t, tc.counts, c.counts(), tc)
		assert.NotEqual(t, 0, c.values()[tc.value], tc)
	}
}

// onMessage calls a function at the first message of a command.
type onMessage struct{ do func(text string) }

func (o *onMessage) Write(text []byte) (int, error) {
	o.do(string(text))
	o.do = func(string) {}
	return len(text), nil
}

func TestLargeMoveKeepsConcurrentChanges(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(400, "/d/from", "x"))
	cmd := &Command{Client: c.client, Errs: &onMessage{func(text string) {
		assert.T(t, strings.Contains(text, "this is not one transaction, but 3"), text)
		assert.Equal(t, [2]int{400, 0}, c.counts())
		c.put(undo.Tree{"/d/from/1": plain("changed"), "/d/from/new": plain("new"), "/d/to/3": plain("taken")})
		assert.Equal(t, nil, c.client.Del(t.Context(), "/d/from/99", client.Clobber))
	}}}
	_, err := cmd.Move(t.Context(), moveOf(true), false)
	assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	assert.T(t, strings.HasSuffix(err.Error(), ": /d/from/1, /d/from/3, /d/from/new"), err)
	assert.Equal(t, map[string]int{"x": 398, "changed": 1, "new": 1, "taken": 1}, c.values())

	assert.T(t, strings.Contains(fmt.Sprint(c.move(t.Context(), false)), "/d/to/3 is there already"))
	assert.Equal(t, nil, c.move(t.Context(), true))
	assert.Equal(t, [2]int{0, 400}, c.counts())
	assert.Equal(t, map[string]int{"x": 398, "changed": 1, "new": 1}, c.values())
}

func TestMoveSurvivesLostAnswersAndInterruption(t *testing.T) {
	for _, faults := range []fakenode.Faults{{Hide: 2}, {Forget: 2}, {Cancel: 1}} {
		c := newCluster(t)
		c.put(manyFiles(200, "/d/from", "x"))
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		faults.Stop = interrupt
		c.Do(func() { c.Faults = faults })

		err := c.move(ctx, false)
		if faults.Cancel > 0 {
			assert.Equal(t, cli.ErrInterrupted, err)
			assert.Equal(t, [2]int{200 - movedAtOnce, movedAtOnce}, c.counts())
			err = c.move(t.Context(), false)
		}
		assert.Equal(t, nil, err, faults)
		assert.Equal(t, [2]int{0, 200}, c.counts(), faults)
	}
}

// journalOnly is a source that has earlier states, but no longer the marks of deletions.
type journalOnly struct{ undo.Source }

func (journalOnly) History(context.Context, string, int64, int64) iter.Seq2[undo.Event, error] {
	return func(yield func(undo.Event, error) bool) { yield(undo.Event{}, store.ErrTooLate) }
}

// An undo that only deleted the moved files would lose them.
func TestUndoOfLargeMoveRestoresOriginals(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(400, "/d/from", "x"))
	assert.Equal(t, nil, c.move(t.Context(), false))

	g, err := undo.BeforeLastChange(t.Context(), journalOnly{c.command(nil).source()}, dir, c.Store.View().Applied(), "")
	assert.Equal(t, nil, err)
	p, err := undo.PlanOf(g[0])
	assert.Equal(t, nil, err)
	assert.Equal(t, "Write 400 files, and delete 400?", question(p.Changes))

	_, err = c.command(nil).TakeBackLastChange(t.Context(), []string{"/d/from", "/d/to"})
	assert.Equal(t, nil, err)
	assert.Equal(t, [2]int{400, 0}, c.counts())
}

func TestUndoCountsMovedFileOnce(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(44, "/d/from", "x"))
	assert.Equal(t, nil, c.move(t.Context(), false))

	cmd, asked := c.command(nil), ""
	cmd.Confirm = func(_ context.Context, question string) error { asked = question; return nil }
	_, err := cmd.TakeBackLastChange(t.Context(), []string{"/d/from", "/d/to"})
	assert.Equal(t, nil, err)
	assert.Equal(t, "Move 44 files back?", asked)
}

func TestLongWalkShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		walk := func(yield func(client.File, error) bool) {
			for i := 0; i < 500 && yield(client.File{Path: fmt.Sprint("/d/", i)}, nil); i++ {
				time.Sleep(10 * time.Millisecond)
			}
		}
		files, err := collectFiles(meterWalk(&said, "/d/**", walk))
		assert.Equal(t, nil, err)
		assert.Equal(t, 500, len(files))
		assert.Equal(t, "201 files of /d/** read so far\n401 files of /d/** read so far\n", said.String())
	})
}

func TestOneUndoTakesBackLargePromotion(t *testing.T) {
	c := newCluster(t)
	c.put(manyFiles(500, "/d/old", "old"))
	_, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(100, "/d/new", "new"), true, nil))
	assert.Equal(t, nil, err)
	assert.T(t, strings.Contains(c.said.String(), "this is not one transaction"), c.said.String())
	assert.Equal(t, map[string]int{"new": 100}, c.values())

	_, err = c.command(nil).TakeBackLastChange(t.Context(), dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, map[string]int{"old": 500}, c.values())
}
