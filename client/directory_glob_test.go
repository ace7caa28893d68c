package client

import (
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
