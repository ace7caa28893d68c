package api

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/store"
)

// node is a store with a tracker, and one journal that the test plays.
type node struct {
	t       *testing.T
	store   *store.Store
	tracker *durable.Tracker
	saved   int64
}

// newNode returns a node whose file ctl.Durable has the value mode.
func newNode(t *testing.T, mode string) *node {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	n := &node{t: t, store: st}
	n.tracker = durable.New(st, func(store.View) durable.Rule {
		return func(map[string]int64) int64 { return n.saved }
	})
	n.set(ctl.Journals, "J")
	n.set(ctl.Durable, mode)
	return n
}

// set writes a file, and returns the revision.
func (n *node) set(path, value string) int64 {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(n.t, nil, err)
	rev := n.store.View().Applied() + 1
	assert.Equal(n.t, []error{nil}, n.store.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
	n.tracker.Update()
	return rev
}

func (n *node) save(rev int64) {
	n.saved = rev
	n.tracker.Update()
}

func TestLocalView(t *testing.T) {
	check := func(when string, n *node, want string, wantReady bool) {
		t.Helper()
		v, ready := LocalView(n.tracker, n.store.View(), "/a")
		if got, _ := v.Get("/a"); string(got) != want || ready != wantReady {
			t.Errorf("%s: the view has %q, and ready is %v; want %q and %v", when, got, ready, want, wantReady)
		}
	}
	fast := newNode(t, ctl.DurableOffNow)
	fast.set("/a", "applied")
	check("outside of the durable mode", fast, "applied", true)

	n := newNode(t, ctl.DurableOn)
	first := n.set("/a", "saved")
	n.set("/a", "applied")
	check("without a durable state", n, "applied", false)
	n.save(first)
	check("with a durable state", n, "saved", true)
}

func TestWhichWritesWait(t *testing.T) {
	for _, c := range []struct {
		mode        string
		need        durable.Need
		err         error
		waits, both bool
	}{
		{ctl.DurableOffNow, durable.ByMode, nil, false, false},
		{ctl.DurableOffNow, durable.OnDisk, nil, true, true},
		{ctl.DurableOffNow, durable.OnDisk, store.ErrRevMismatch, false, false},
		{ctl.DurableOn, durable.AtOnce, nil, false, false},
		{ctl.DurableOn, durable.ByMode, nil, true, false},
		{ctl.DurableOn, durable.OnDisk, nil, true, true},
		{ctl.DurableOn, durable.OnDisk, store.ErrRevMismatch, true, false},
	} {
		n := newNode(t, c.mode)
		w, waits := BeginDiskWait(n.tracker, &Outcome{Need: c.need, Rev: n.set("/a", ""), Err: c.err}, time.Now())
		if waits != c.waits || w.InBothModes() != c.both {
			t.Errorf("the write waits: %v, in both modes: %v; want %+v", waits, w.InBothModes(), c)
		}
	}

	_, waits := BeginDiskWait(newNode(t, ctl.DurableOn).tracker, &Outcome{Need: durable.OnDisk, Rev: 0, Err: ErrReadonly}, time.Now())
	assert.Equal(t, false, waits, "a write that used no revision")
	_, waits = BeginDiskWait(nil, &Outcome{Need: durable.OnDisk, Rev: 1, Err: nil}, time.Now())
	assert.Equal(t, false, waits, "a write in a cluster without journals")
}

func TestEndOfDiskWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, ctl.DurableOn)
		rev := n.set("/a", "")
		w, _ := BeginDiskWait(n.tracker, &Outcome{Need: durable.ByMode, Rev: rev, Err: nil}, time.Now())
		assert.Equal(t, rev, w.Until)
		assert.Equal(t, n.tracker.WriteLimit, time.Until(w.Deadline))
		assert.Tf(t, errors.Is(w.LateError(), durable.ErrLate), "the error is %v, want ErrLate", w.LateError())

		refused, _ := BeginDiskWait(n.tracker, &Outcome{Need: durable.ByMode, Rev: rev, Err: store.ErrRevMismatch}, time.Now())
		assert.Equal(t, store.ErrRevMismatch, refused.LateError())
	})
}

// The server asks these questions for each request.
func TestDecisionsDoNotAllocate(t *testing.T) {
	n := newNode(t, ctl.DurableOffNow)
	rev := n.set("/a", "")
	watches := smallLimits(nil)
	allocs := testing.AllocsPerRun(100, func() {
		LocalView(n.tracker, n.store.View(), "/a")
		BeginDiskWait(n.tracker, &Outcome{Need: durable.ByMode, Rev: rev, Err: nil}, time.Now())
		if watches.AdmitWatch(Watcher{}) == nil {
			watches.ReleaseWatch()
		}
	})
	assert.Equal(t, 0.0, allocs)
}

func TestLastChangeIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, ctl.DurableOn)
		saved := n.set("/quiet/a", "")
		n.save(saved)
		unsaved := n.set("/busy/a", "")
		lastChange := func(path string) []any {
			rev, err := LastChange(t.Context(), past.New(n.store, nil), n.tracker, n.store, path, nil)
			return []any{rev, err}
		}
		assert.Equal(t, []any{saved, nil}, lastChange("/quiet"))
		assert.Equal(t, durable.ErrNoState, lastChange("/busy")[1])
		n.save(unsaved)
		assert.Equal(t, []any{unsaved, nil}, lastChange("/busy"))
	})
}
