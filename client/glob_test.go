package client

import (
	"errors"
	"iter"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// firstOf returns the first result of an iterator, or the zero value if it is empty.
func firstOf[T any](t *testing.T, all iter.Seq2[T, error]) (first T) {
	t.Helper()
	for first, err := range all {
		assert.Equal(t, nil, err)
		return first
	}
	return first
}

func TestDirectoryStandsForItsFiles(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), dialClient(t, Config{}, startSlipNode(t))
		commit := func(txn *Txn) int64 {
			rev, err := c.Commit(ctx, txn)
			assert.Equal(t, nil, err)
			return rev
		}
		assert.Equal(t, "/services/bad/a", firstOf(t, c.Walk(ctx, "/services")).Path)
		assert.Equal(t, 4, firstOf(t, c.WalkInfo(ctx, "/flags")).Len)
		assert.Equal(t, "", firstOf(t, c.Walk(ctx, "/fl")).Path)
		page, err := c.Search(ctx, Search{Glob: "/app", Count: true, NoFiles: true})
		assert.Equal(t, nil, err)
		assert.Equal(t, 2, page.Count)

		m, err := c.Mirror(ctx, "/flags")
		assert.Equal(t, nil, err)
		assert.Equal(t, 1, m.View().Len())
		w, err := c.Watch(ctx, "/flags", 0)
		assert.Equal(t, nil, err)

		// The directory disappears with its last file, and returns.
		commit(new(Txn).Set("/flags2", Clobber, nil))
		emptied := commit(new(Txn).Del("/flags/pay", Clobber))
		ev, err := c.Wait(ctx, "/flags", emptied)
		assert.Equal(t, nil, err)
		assert.Equal(t, "/flags/pay", ev.Path)
		filled := commit(new(Txn).Set("/flags/a/b", Clobber, nil))
		assert.Equal(t, emptied, firstOf(t, w.All()).Rev)
		assert.Equal(t, filled, firstOf(t, w.All()).Rev)
		assert.Equal(t, "/flags/a/b", firstOf(t, c.PastChanges(ctx, "/flags", filled, filled)).Path)
		view, err := m.Await(ctx, filled)
		assert.Equal(t, nil, err)
		_, has := view.Get("/flags/a/b")
		assert.T(t, has)

		// The past of a file stays readable after a directory has taken its place.
		deleted := commit(new(Txn).Del("/file", Clobber))
		commit(new(Txn).Set("/file/a", Clobber, nil))
		ev, err = c.Wait(ctx, "/file", deleted)
		assert.Equal(t, nil, err)
		assert.Equal(t, "/file", ev.Path)
	})
}

// Promise: watch-of-a-path
func TestPathStandsForFilesThatDoNotExistYet(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, c := t.Context(), dialClient(t, Config{}, startSlipNode(t))
		m := startMirror(t, c, "/jobs")
		w, err := c.Watch(ctx, "/jobs", 0)
		assert.Equal(t, nil, err)
		one, err := c.OneFile().Watch(ctx, "/jobs", 0)
		assert.Equal(t, nil, err)

		before := setFile(t, c, "/jobs2", "")
		rev := setFile(t, c, "/jobs/a/1", "x")
		assert.Equal(t, "/jobs/a/1", firstOf(t, w.All()).Path)
		ev, err := c.Wait(ctx, "/jobs", before)
		assert.Equal(t, []any{rev, nil}, []any{ev.Rev, err})
		view, err := m.Await(ctx, rev)
		assert.Equal(t, nil, err)
		_, has := view.Get("a/1")
		assert.T(t, has)
		assert.Equal(t, "", firstOf(t, c.OneFile().Walk(ctx, "/jobs")).Path)

		// A file takes the place of the directory.
		assert.Equal(t, nil, c.Del(ctx, "/jobs/a/1", rev))
		rev = setFile(t, c, "/jobs", "none")
		assert.Equal(t, rev, firstOf(t, one.All()).Rev)
		awaitContents(t, m, map[string]string{"/jobs": "none"})
		_, has = m.Get("jobs")
		assert.T(t, has)
	})
}

// Promise: watch-ends-with-permissions
func TestWatchEndsAtABriefDenial(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		ctx, s := t.Context(), newShop(t, "read /shop/**")
		c := dialClient(t, s.config(), s.addr)
		var watches []*Watch
		for _, glob := range []string{"/shop", "/shop/**"} {
			w, err := c.Watch(ctx, glob, 0)
			assert.Equal(t, nil, err)
			watches = append(watches, w)
		}
		before := setFile(t, s.admin, "/elsewhere", "")
		s.setRules("read /shop/**\nnone /shop/db")
		hidden := setFile(t, s.admin, "/shop/db/host", "new")
		s.setRules("read /shop/**")

		resumed, err := c.Watch(ctx, "/shop/**", before)
		assert.Equal(t, nil, err)
		for _, w := range append(watches, resumed) {
			_, err := w.Next()
			assert.T(t, errors.Is(err, ErrRightsChanged), err)
		}
		assert.Equal(t, "/shop/db/host", firstOf(t, c.PastChanges(ctx, "/shop", before, hidden)).Path)
	})
}
