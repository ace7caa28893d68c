package client

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

func TestTxnOfRanges(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := startNode(t, steadyConfig()).pinnedClient(t)
		commit := func(tx *Txn) (int64, error) { return c.Commit(shortContext(t), tx) }
		created, err := commit(new(Txn).
			Set("/k/a", Missing, []byte("1")).Set("/k/b", Missing, nil).Set("/k/sub/c", Missing, nil))
		assert.Equal(t, nil, err)
		rev, err := c.Set(shortContext(t), "/k/a", Clobber, []byte("2"))
		assert.Equal(t, nil, err)
		all := Range{Dir: "/k"}

		for name, tt := range map[string]struct {
			tx    *Txn
			holds bool
		}{
			"created then":         {new(Txn).Compare("/k/a", Created, Equal, created), true},
			"created later":        {new(Txn).Compare("/k/a", Created, Greater, created), false},
			"written twice":        {new(Txn).Compare("/k/a", Writes, Equal, 2), true},
			"missing":              {new(Txn).Compare("/k/none", Revision, Equal, Missing), true},
			"the value":            {new(Txn).CompareValue("/k/a", Equal, []byte("2")), true},
			"no value":             {new(Txn).CompareValue("/k/none", Equal, nil), false},
			"not any value":        {new(Txn).CompareValue("/k/none", Equal|Not, nil), true},
			"one newer":            {new(Txn).CompareRange(all, Revision, Less|Not, rev), true},
			"a lower value":        {new(Txn).CompareValue("/k/a", Less, []byte("2")), false},
			"all values":           {new(Txn).CompareRangeValue(Range{"/k", "a", "b"}, Equal, []byte("2")), true},
			"not all values":       {new(Txn).CompareRangeValue(all, Equal, []byte("2")), false},
			"all old":              {new(Txn).CompareRange(all, Revision, Less|Equal, rev), true},
			"not all as old":       {new(Txn).CompareRange(all, Revision, Less, rev), false},
			"all others":           {new(Txn).CompareRange(Range{"/k", "b", ""}, Revision, Equal, created), true},
			"unchanged":            {new(Txn).CheckRange(all, rev, 3), true},
			"changed since":        {new(Txn).CheckRange(all, created, 3), false},
			"one more than before": {new(Txn).CheckRange(all, rev, 2), false},
		} {
			_, err := commit(tt.tx)
			assert.T(t, err == nil && tt.holds || errors.Is(err, ErrRevMismatch) && !tt.holds, name, err)
		}

		_, err = commit(new(Txn).DelRange(all, created))
		step, _ := FailedStep(err)
		assert.T(t, errors.Is(err, ErrRevMismatch) && step == 0, err)
		_, err = commit(new(Txn).DelRange(Range{"/k", "a", "s"}, rev).Set("/count", Missing, []byte("1")))
		assert.Equal(t, nil, err)
		for f, err := range c.Walk(shortContext(t), "/k/**") {
			assert.T(t, err == nil && f.Path == "/k/sub/c", f, err)
		}
		_, err = commit(new(Txn).DelRange(Range{Dir: "/ctl/node"}, Clobber))
		assert.T(t, errors.Is(err, ErrOther), err)
	})
}

// TestPreviousFiles checks what a watch returns about the files that changes replace, with the
// notes of their writers.
func TestPreviousFiles(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	first, err := c.Commit(shortContext(t),
		new(Txn).SetWithNote("/a", Missing, []byte("1"), []byte("lease 7")).Set("/b", Missing, nil))
	assert.Equal(t, nil, err)
	w, err := c.WatchPrevious(shortContext(t), "/*", first)
	assert.Equal(t, nil, err)
	defer w.Close()
	second, err := c.Set(shortContext(t), "/a", Clobber, []byte("2"))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, c.Del(shortContext(t), "/a", Clobber))
	next := func() Event {
		ev, err := w.Next()
		assert.Equal(t, nil, err)
		return ev
	}
	a, b := next(), next()
	assert.T(t, a.Previous == nil && b.Previous == nil, a, b)
	assert.Equal(t, "lease 7", string(Note(a.Fields)))
	assert.Equal(t, 0, len(Note(b.Fields)))
	_, author := (&File{Fields: a.Fields}).Origin()
	assert.Equal(t, a.Author, author)

	set := next()
	assert.T(t, set.Rev == second && len(Note(set.Fields)) == 0, set)
	assert.Equal(t, &File{Path: "/a", Value: []byte("1"), Rev: first, Fields: a.Fields, Since: Since{first, 1}},
		set.Previous)
	deleted := next()
	assert.T(t, deleted.Del && deleted.Previous.Rev == second && deleted.Previous.Writes == 2, deleted)
}

// TestPastChanges reads changes again, up to one revision, and finds which was the latest in a
// directory.
func TestPastChanges(t *testing.T) {
	c := startNode(t, steadyConfig()).pinnedClient(t)
	var revs []int64
	for _, path := range []string{"/k/a", "/k/b", "/k/a", "/k/sub/c", "/k/a"} {
		rev, err := c.Set(shortContext(t), path, Clobber, nil)
		assert.Equal(t, nil, err)
		revs = append(revs, rev)
	}

	past := func(glob string, from, to int64) (found []int64) {
		for ev, err := range c.PastChanges(shortContext(t), glob, from, to) {
			assert.Equal(t, nil, err)
			found = append(found, ev.Rev)
		}
		return found
	}

	assert.Equal(t, revs[1:4], past("/k/**", revs[1], revs[3]))
	assert.Equal(t, []int64{revs[0], revs[2]}, past("/k/a", 0, revs[4]-1))
	assert.Equal(t, 0, len(past("/none", 1, revs[4])))
	_, is, err := c.GetFile(shortContext(t), "/k/sub/none")
	assert.T(t, err == nil && is.Changed == revs[3], is, err)
	page, err := c.Search(shortContext(t), Search{Glob: "/k/*", NoFiles: true})
	assert.T(t, err == nil && page.Changed == revs[4], page, err)
}

// Each change of a transaction has its tag.
func TestTag(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c, ctx := startNode(t, steadyConfig()).pinnedClient(t), shortContext(t)
		commit := func(tx *Txn) int64 {
			rev, err := c.Commit(ctx, tx)
			assert.Equal(t, nil, err)
			return rev
		}
		first := commit(new(Txn).Set("/k/a", Missing, nil).Set("/k/d/b", Missing, nil))
		_, err := c.Commit(ctx, new(Txn).Tag(make([]byte, origin.MaxTag+1)).Del("/k/a", Clobber))
		assert.T(t, errors.Is(err, ErrOther), err)
		commit(new(Txn).Tag([]byte("t")).
			SetWithNote("/k/c", Missing, nil, []byte("n")).Del("/k/a", Clobber).DelRange(Range{Dir: "/k/d"}, Clobber))
		commit(new(Txn).Set("/k/e", Missing, nil))

		w, err := c.Watch(ctx, "/k/**", first)
		assert.Equal(t, nil, err)
		defer w.Close()
		for _, want := range []string{"/k/a  ", "/k/d/b  ", "/k/c t n", "/k/a t ", "/k/d/b t ", "/k/e  "} {
			ev, err := w.Next()
			assert.Equal(t, nil, err)
			assert.Equal(t, want, ev.Path+" "+string(origin.Tag(ev.Fields))+" "+string(Note(ev.Fields)))
		}
	})
}
