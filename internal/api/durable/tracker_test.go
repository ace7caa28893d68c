package durable

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// cluster is a store with a tracker, and one journal that the test plays.
type cluster struct {
	t *testing.T
	*Tracker
}

const report = ctl.Saved + "/J"

func newCluster(t *testing.T, cfg store.Config) *cluster {
	st, err := store.New(cfg)
	assert.Equal(t, nil, err)
	c := &cluster{t, New(st, func(v store.View) Rule {
		value, _ := v.Get(report)
		rev, _ := strconv.ParseInt(string(value), 10, 64)
		journal, _ := v.Get(ctl.Journals)
		return func(saved map[string]int64) int64 { return max(rev, saved["node of "+string(journal)]) }
	})}
	return c
}

// set writes a file, and returns the revision.
func (c *cluster) set(path, value string) int64 {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(c.t, nil, err)
	rev := c.store.View().Applied() + 1
	assert.Equal(c.t, []error{nil}, c.store.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
	c.Update()
	return rev
}

func (c *cluster) save(rev int64) { c.set(report, strconv.FormatInt(rev, 10)) }

func TestNoTracker(t *testing.T) {
	var none *Tracker
	none.Update()
	assert.T(t, !none.IsOn() && !none.ByDefault())
}

// Reports may come to prove less, as when the Sets change. The durable revision does not fall,
// because clients know it.
func TestRevNeverFalls(t *testing.T) {
	c := newCluster(t, store.Config{})
	assert.T(t, !c.IsOn())
	c.set(ctl.Journals, "J")
	assert.T(t, c.IsOn())
	c.save(1)
	assert.Equal(t, int64(1), c.Rev())
	c.save(0)
	assert.Equal(t, int64(1), c.Rev())
}

func TestAwait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, store.Config{})
		c.set(ctl.Journals, "J")
		var waiting sync.WaitGroup
		order := make(chan int64, 10)
		for rev := int64(9); rev > 0; rev-- {
			waiting.Go(func() {
				assert.Equal(t, nil, c.Await(t.Context(), rev))
				order <- rev
			})
		}
		synctest.Wait()
		assert.Equal(t, 0, len(order))
		for rev := range int64(9) {
			c.save(rev + 1)
			assert.Equal(t, rev+1, <-order)
		}
		waiting.Wait()
		assert.Equal(t, nil, c.Await(t.Context(), 9))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.Equal(t, context.DeadlineExceeded, c.Await(ctx, 10))
		assert.Equal(t, 0, len(c.waiters.heap))
	})
}

// The setting that makes all writes durable may be deleted just before a waiter is added, which no
// Update wakes then.
func TestAwaitWhileSettingChanges(t *testing.T) {
	c := newCluster(t, store.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	looks := 0
	assert.Equal(t, nil, c.awaitWhile(ctx, 1000, func() bool { looks++; return looks == 1 }))
	assert.Equal(t, 0, len(c.waiters.heap))
}

func TestAwaitShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, store.Config{})
		c.set(ctl.Journals, "J")
		// not all writes are durable by default
		assert.Equal(t, nil, c.AwaitShown(t.Context(), "/a", c.store.View().Applied()))
		c.set(ctl.Durable, "true")
		shown := make(chan error)
		go func() { shown <- c.AwaitShown(t.Context(), "/a", c.store.View().Applied()) }()
		synctest.Wait()
		c.set(ctl.Durable, "false")
		assert.Equal(t, nil, <-shown)
	})
}

func TestLastChange(t *testing.T) {
	c := newCluster(t, store.Config{})
	first := c.set("/a", "")
	for range 3 {
		c.save(0)
	}
	assert.Equal(t, first, c.LastChange(c.store.View().Applied()))
	assert.Equal(t, first+1, c.NeededRev(first+1, false))
	assert.Equal(t, first, c.NeededRev(first+1, true))
	for range 2 * maxScan {
		c.save(0)
	}
	last := c.store.View().Applied()
	assert.Equal(t, last-maxScan, c.LastChange(last)) // it looked no further
}

// After the setting, and with a history that begins late, the state is shown only when it has all
// that clients may know.
func TestView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, store.Config{History: 3})
		c.set(ctl.Journals, "J")
		known := c.set("/a", "known")
		c.save(known - 1)
		since := c.set(ctl.Durable, "true")
		_, ok := c.View()
		assert.T(t, !ok, "a client may know /a, which is not on disk")
		c.save(since)
		v, ok := c.View()
		assert.T(t, ok && v.Applied() == since, v.Applied())

		for range 9 {
			c.set("/a", "new")
		}
		_, ok = c.View()
		assert.T(t, !ok, "the history begins later")
		began := time.Now()
		_, err := c.AwaitView(t.Context(), c.store.View(), "/a", began)
		assert.T(t, errors.Is(err, ErrNoState), err)
		assert.Equal(t, defaultReadLimit, time.Since(began))
		shown := make(chan int64)
		go func() {
			v, err := c.AwaitView(t.Context(), c.store.View(), "/a", time.Now())
			assert.Equal(t, nil, err)
			shown <- v.Applied()
		}()
		synctest.Wait()
		last := c.store.View().Applied()
		c.save(last)
		assert.Equal(t, last, <-shown)
	})
}

// The report of a node counts at once, if the present tree names the journal next to that node.
func TestNoteSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, store.Config{})
		c.set(ctl.Journals, "J")
		ended := make(chan error, 1)
		await := func(rev int64) {
			go func() { ended <- c.Await(t.Context(), rev) }()
			synctest.Wait()
			assert.Equal(t, 0, len(ended))
		}
		await(100)
		c.NoteSaved("node of J", 99)
		c.NoteSaved("node of K", 200)
		synctest.Wait()
		assert.Equal(t, 0, len(ended))
		c.NoteSaved("node of J", 100)
		assert.Equal(t, nil, <-ended)
		c.NoteSaved("node of J", 50) // it was late
		assert.Equal(t, int64(100), c.Rev())

		await(150)
		c.set(ctl.Journals, "K")
		assert.Equal(t, nil, <-ended)
		c.set(ctl.Journals, "L")
		assert.Equal(t, int64(0), c.Rev())
	})
}

// Reports outside of the tree count in both modes.
func TestNoteSavedByDefault(t *testing.T) {
	c := newCluster(t, store.Config{})
	c.set(ctl.Journals, "J")
	c.NoteSaved("node of J", 100)
	c.set(ctl.Durable, "true")
	assert.Equal(t, int64(100), c.Rev())
	c.set(ctl.Durable, "false")
	assert.Equal(t, int64(100), c.Rev())
}

// A read waits for the changes of the files that it shows, and for no others.
func TestNeededFor(t *testing.T) {
	c := newCluster(t, store.Config{})
	c.set(ctl.Journals, "J")
	old := c.set("/a/old", "1")
	assert.Equal(t, int64(0), c.NeededFor(c.store.View(), "/a/old")) // the fast mode
	c.set(ctl.Durable, "true")
	c.save(old)
	dir := c.set("/a/new/x", "1")
	other := c.set("/ab", "1")
	c.save(old)

	for path, want := range map[string]int64{
		"/":        other,
		"/**":      other,
		"/*":       other,
		"/ab":      other,
		"/a?":      other,
		"/a":       dir,
		"/a/new":   dir,
		"/a/new/x": dir,
		"/a/new/*": dir,
		"/a/*":     dir,
		"/a/old":   0,
		"/b":       0,
		"/a/new/y": 0,
		"/a/b*":    0,
		ctl.Saved:  0,
	} {
		assert.Equal(t, want, c.NeededFor(c.store.View(), path), path)
	}

	c.NoteSaved("node of J", dir)
	assert.Equal(t, int64(0), c.NeededFor(c.store.View(), "/a/*"))
	assert.Equal(t, other, c.NeededFor(c.store.View(), "/"))
	c.NoteSaved("node of J", other)
	assert.Equal(t, int64(0), c.NeededFor(c.store.View(), "/"))
	last := c.set("/a/new/x", "2")
	assert.Equal(t, last, c.NeededFor(c.store.View(), "/a"))
}

func TestNoteSavedIsBounded(t *testing.T) {
	c := newCluster(t, store.Config{})
	for i := range 3 * maxReports {
		c.NoteSaved(strconv.Itoa(i), 1)
		assert.T(t, len(c.reports.saved) <= maxReports)
	}
}

// A node that restarts has a history, but does not know how far the others found it durable.
func TestNothingIsShownFromBeforeTheStart(t *testing.T) {
	c := newCluster(t, store.Config{})
	c.set(ctl.Journals, "J")
	c.save(c.set(ctl.Durable, ctl.DurableOn))
	c.set("/a", "1")
	start := c.set("/a", "2")
	_, ok := c.View()
	assert.T(t, ok)

	c.Tracker = New(c.store, c.ruleOf)
	_, ok = c.View()
	assert.T(t, !ok)
	assert.Equal(t, start+1, c.FirstChange("/a"))

	c.save(start)
	v, ok := c.View()
	assert.T(t, ok && v.Applied() == start)
}
