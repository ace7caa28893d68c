package undocmd

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// busySource counts the reads of single files, and cannot search its log.
type busySource struct {
	source
	reads atomic.Int32
}

func (s *busySource) RevOf(ctx context.Context, path string, at int64) (int64, error) {
	s.reads.Add(1)
	return s.source.RevOf(ctx, path, at)
}

func (s *busySource) Log(context.Context, string, proto.LogFilter) (*proto.LogPage, error) {
	return nil, client.ErrFull
}

func TestManySessionsAreListed(t *testing.T) {
	c := newCluster(t)
	files := manyFiles(200, "/d", "x")
	c.put(manyFiles(200, ctl.Sessions, "9000000000000000000"))
	c.put(files)
	links := make(undo.Tree)
	for i := range 200 {
		links[fmt.Sprint(ctl.Links, "/d/", i)] = plain(fmt.Sprint(i))
	}

	src := &busySource{source: source{Client: c.client}}
	tree, err := undo.ReadTree(t.Context(), src, "/d", c.put(links))
	assert.Equal(t, nil, err)
	assert.Equal(t, "17", tree["/d/17"].Session)
	assert.Equal(t, int32(1), src.reads.Load())
}

func TestUndoOfFileNeedsNotTheBeginningOfItsCommand(t *testing.T) {
	c := newClusterWith(t, store.Config{History: 1200})
	_, err := c.command(nil).Push(t.Context(), pushOf(manyFiles(3000, "/d", "new"), false, nil))
	assert.Equal(t, nil, err)

	_, err = c.command(nil).TakeBackLastChange(t.Context(), dir)
	assert.NotEqual(t, nil, err)
	_, err = c.command(nil).TakeBackLastChange(t.Context(), []string{"/d/999"})
	assert.Equal(t, nil, err)
	assert.Equal(t, map[string]int{"new": 2999}, c.values())
}

// The last transaction of this command only deletes, so no file shows that it was completed.
func TestCommandIsNewIfTheLogIsBusy(t *testing.T) {
	c := newCluster(t)
	c.put(undo.Tree{"/d/old": plain("")})
	push := pushOf(manyFiles(600, "/d", "new"), true, nil)
	rev, err := c.command(nil).Push(t.Context(), push)
	assert.Equal(t, nil, err)

	src, g := &busySource{source: source{Client: c.client}}, &undo.Goal{Root: "/d"}
	assert.Equal(t, nil, g.ReadPresent(t.Context(), src, rev))
	m, err := push.Mark.Resume(t.Context(), src, []*undo.Goal{g}, "")
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(0), m.Begun)
	assert.Equal(t, rev-1, g.UnsureRun)
}

// historyOnly fails a test if a search can reach the journal.
type historyOnly struct {
	source
	t     *testing.T
	store *store.Store
}

func (s historyOnly) LastChange(context.Context, string) (int64, error) {
	s.t.Error("the last change can be anywhere in the journal")
	return 0, nil
}

func (s historyOnly) Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error) {
	assert.T(s.t, f.From > s.store.FirstKept(), f.From)
	return s.source.Log(ctx, root, f)
}

func TestSearchForEarlierDeletionsStaysInTheHistory(t *testing.T) {
	c := newClusterWith(t, store.Config{History: 5000})
	c.put(manyFiles(600, "/d", "old"))
	c.put(manyFiles(6000, "/elsewhere", ""))
	push, src := pushOf(manyFiles(1, "/d", "old"), true, nil), historyOnly{source{Client: c.client}, t, c.Store}
	isContinued := func() bool {
		g := &undo.Goal{Root: "/d", Deletes: true}
		assert.Equal(t, nil, g.ReadPresent(t.Context(), src, c.put(manyFiles(3000, "/elsewhere", ""))))
		m, err := push.Mark.Resume(t.Context(), src, []*undo.Goal{g}, "")
		assert.Equal(t, nil, err)
		return m.Begun > 0
	}

	assert.T(t, !isContinued())
	c.interrupted(func(ctx context.Context) error {
		_, err := c.command(nil).Push(ctx, push)
		return err
	})
	assert.T(t, isContinued())
}
