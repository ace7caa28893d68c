package client

import (
	"errors"
	"iter"
	"strconv"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	doozerd "github.com/ha/doozer/peer"
	"github.com/ha/doozer/store"
)

// A client outlives its whole cluster, and finds another one at the same address and of
// the same name, which began with the old tree: nothing that it remembers of the first
// is taken for a revision of the second.
//
// Promise: old-revisions-cannot-overwrite
func TestOutlivesItsCluster(t *testing.T) {
	t.Run("all was saved", func(t *testing.T) { testOutlivesCluster(t, 0) })
	t.Run("the last writes were not", func(t *testing.T) { testOutlivesCluster(t, 20) })
}

// testOutlivesCluster writes that many files again after the tree was saved.
func testOutlivesCluster(t *testing.T, unsaved int) {
	old := startNode(t, steadyConfig())
	c := dialClient(t, Config{}, old.Started.Addr)
	waitForNodes(t, c, 1)
	memory := writeFiles(t, c, 20)
	w, err := c.Watch(shortContext(t), "/**", memory["/f/0"])
	assert.Equal(t, nil, err)
	defer w.Close()
	files, upTo := saveTree(t, old)
	for path, rev := range writeFiles(t, c, unsaved) {
		memory[path] = rev
	}
	last, err := c.Rev(shortContext(t))
	assert.Equal(t, nil, err)
	expectSeen(t, w, memory)
	waited := make(chan error, 1)
	go func() {
		_, err := c.Wait(shortContext(t), "/f/*", last+1)
		waited <- err
	}()
	poll.Until(t, "the node waits for the next revision", func() bool { return countRequests(c) == 3 })

	old.Kill(t)
	cfg := steadyConfig()
	cfg.Addr = old.Started.Addr
	cfg.Restore = &doozerd.Restore{Rev: 1 << 52, FromID: fileValue(old, "/ctl/id"), FromRev: upTo, Files: files}
	next := startNode(t, cfg)
	assert.Equal(t, cfg.Restore.FromID+" "+strconv.FormatInt(upTo, 10), fileValue(next, "/ctl/origin"))
	assert.NotEqual(t, cfg.Restore.FromID, fileValue(next, "/ctl/id"))

	ev, err := w.Next()
	for err == nil && ev.Path == ctl.NodeFile(old.ID, ctl.Applied) && ev.Rev < cfg.Restore.Rev {
		ev, err = w.Next() // the old node has run for long enough to write its pulse
	}
	assert.T(t, errors.Is(err, ErrTooLate), ev, err)
	err = <-waited
	assert.T(t, errors.Is(err, ErrTooLate), err)
	expectPastReads(t, c, memory)
	readsAnew(t, c, cfg.Restore.Rev)
}

// writeFiles writes files, and returns their revisions.
func writeFiles(t *testing.T, c *Client, n int) map[string]int64 {
	revs := make(map[string]int64)
	for i := range n {
		path := "/f/" + strconv.Itoa(i)
		rev, err := c.Set(shortContext(t), path, Clobber, []byte(path))
		assert.Equal(t, nil, err)
		revs[path] = rev
	}
	return revs
}

// saveTree is a node's tree as it stands.
func saveTree(t *testing.T, r *testNode) (files iter.Seq2[store.File, error], upTo int64) {
	all, err := store.CompileGlob("/**")
	assert.Equal(t, nil, err)
	v := r.Store.View()
	return func(yield func(store.File, error) bool) {
		v.Walk(all, func(path string, value []byte, rev int64) bool {
			return yield(store.File{Path: path, Value: value, Rev: rev}, nil)
		})
	}, v.Applied()
}

// fileValue is a file as a node has it.
func fileValue(r *testNode, path string) string {
	v, _ := r.Store.View().Get(path)
	return string(v)
}

// expectSeen reads a watch until it has shown all that is in memory.
func expectSeen(t *testing.T, w *Watch, memory map[string]int64) {
	t.Helper()
	left := make(map[string]int64)
	for path, rev := range memory {
		left[path] = rev
	}
	for len(left) > 0 {
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		if left[ev.Path] == ev.Rev {
			delete(left, ev.Path)
		}
	}
}

// countRequests returns the number of open requests on a client's connection. Two of them are
// watches, and one of these is the client's own.
func countRequests(c *Client) int { return c.conns.Current().Inspect().OpenRequests }

// expectPastReads uses all that is remembered of the dead cluster.
func expectPastReads(t *testing.T, c *Client, memory map[string]int64) {
	t.Helper()
	for path, rev := range memory {
		_, err := c.Set(shortContext(t), path, rev, nil)
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		err = c.Del(shortContext(t), path, rev)
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
	}

	_, err := c.Set(shortContext(t), "/not/saved", memory["/f/0"], nil) // as if it had been deleted
	assert.T(t, errors.Is(err, ErrRevMismatch), err)
	old := memory["/f/7"]
	_, _, err = c.Get(shortContext(t), "/f/7", At(old))
	assert.T(t, errors.Is(err, ErrTooLate), err)
	_, err = c.Wait(shortContext(t), "/f/7", old+1)
	assert.T(t, errors.Is(err, ErrTooLate), err)

	for _, err := range c.Walk(shortContext(t), "/f/*", At(old)) {
		assert.T(t, errors.Is(err, ErrTooLate), err)
	}
	w, err := c.Watch(shortContext(t), "/f/*", old+1)
	assert.Equal(t, nil, err)
	defer w.Close()
	_, err = w.Next()
	assert.T(t, errors.Is(err, ErrTooLate), err)
}

// readsAnew does what a program should do after ErrTooLate.
func readsAnew(t *testing.T, c *Client, restored int64) {
	t.Helper()
	body, at, err := c.Get(shortContext(t), "/f/7")
	assert.Equal(t, nil, err)
	assert.Equal(t, "/f/7", string(body))
	assert.Equal(t, restored, at)
	rev, err := c.Rev(shortContext(t))
	assert.Equal(t, nil, err)
	assert.T(t, rev > restored)
	files := 0

	for f, err := range c.Walk(shortContext(t), "/f/*", At(rev)) {
		assert.Equal(t, nil, err)
		assert.Equal(t, File{Path: f.Path, Value: []byte(f.Path), Rev: restored}, f)
		files++
	}

	assert.Equal(t, 20, files)
	w, err := c.Watch(shortContext(t), "/f/*", rev+1)
	assert.Equal(t, nil, err)
	defer w.Close()

	at, err = c.Set(shortContext(t), "/f/7", restored, []byte("new"))
	assert.Equal(t, nil, err)
	ev, err := w.Next()
	assert.Equal(t, nil, err)
	assert.Equal(t, Event{Path: "/f/7", Value: []byte("new"), Rev: at}, withoutOrigin(t, ev))
}
