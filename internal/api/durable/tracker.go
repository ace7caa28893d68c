// Package durable tracks the durable revision: the one up to which a majority of the members' journals
// has the tree on disk. Writes wait here until they are durable, and reads find the newest durable
// state. Status files, such as pulses and the journals' own reports, need not be durable: see
// ctl.IsStatusPath.
package durable

import (
	"bytes"
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// The defaults of the limits of a Tracker.
const (
	defaultWriteLimit = 10 * time.Second
	defaultReadLimit  = 5 * time.Second
)

// ErrNoState means that the node cannot show a durable state yet.
var ErrNoState = errors.New("timed out waiting for a durable state of the tree to read")

// Tracker follows the durable revision of a store. Its methods may be called from any goroutine, except
// for Update and UpdateNodes. A nil Tracker stands for a cluster without journals.
//
// # Why reads of durable states are linearizable
//
// In the durable mode, a node answers a write at revision w when it knows that w is on disk. Other nodes
// may not know that yet. But w was chosen before, so each linearizable read that begins later finds w in
// the store of its node. It shows that newest state, and waits until all changes of the files that it
// shows are durable: see NeededFor. So it never shows an older state than an earlier read did.
//
// A change of the journal groups may lower the revision that the present reports prove. But Update is
// called after each change of a file below ctl.Recovery, and keeps the highest result. So all nodes that
// have applied the same revision agree on it, except for a node that began later. That node shows no
// state before the one that it began with, even if its history has such states.
//
// # The end of the durable mode
//
// The value "false" in ctl.Durable takes effect when it is on disk. So the newest state that is left
// after an outage says whether acknowledged writes can be missing in it. By the argument above, all
// nodes know at the same revision that the value has taken effect.
type Tracker struct {
	// WriteLimit is how long an applied write may wait to become durable. It must not change while there
	// are clients.
	WriteLimit time.Duration
	ReadLimit  time.Duration // how long a read waits for a durable state that this node can show

	// Awaited, if set, is called when a Waiter begins to wait, unless its revision is already the lowest
	// awaited one. It must not block, nor change while there are clients.
	Awaited func()

	store  *store.Store
	ruleOf func(store.View) Rule
	first  int64 // the store's revision when the Tracker was created

	rev       atomic.Int64 // rev is the durable revision according to the journals' reports in the tree. It never falls.
	isOn      atomic.Bool  // the cluster has journals
	byDefault atomic.Bool  // the cluster is in the durable mode
	settled   atomic.Int64 // all changes up to this revision are durable, except for status files
	since     atomic.Int64 // the revision at which the durable mode began
	// ends is the revision of the write that turns the durable mode off, or 0. The mode ends when that
	// revision is on disk. Only Update uses this field.
	ends  int64
	seen  atomic.Bool // a client has learned a revision that may be unsaved: see NoteSeen
	begun bool        // Update was called

	reports reports
	unsaved unsavedChanges
	waiters waiters
	waking  sync.Mutex // held to call waiters.wakeUpTo
}

// Rule returns the durable revision that a tree proves together with newer reports. saved maps the
// id of a node to the revision up to which the journal next to that node is on disk.
type Rule = func(saved map[string]int64) int64

// New returns a Tracker of a store.
func New(st *store.Store, ruleOf func(store.View) Rule) *Tracker {
	t := &Tracker{WriteLimit: defaultWriteLimit, ReadLimit: defaultReadLimit,
		store: st, ruleOf: ruleOf, first: st.View().Rev()}
	t.Update()
	return t
}

// Update reads the files below ctl.Recovery. The goroutine that applies changes to the store has to
// call it after each change of these files, and before it allows linearizable reads of the new
// state.
func (t *Tracker) Update() {
	if t == nil {
		return
	}
	v := t.store.View()
	_, journals := v.Get(ctl.Journals)
	rule := t.ruleOf(v)
	t.rev.Store(max(t.rev.Load(), rule(nil)))
	t.reports.setRule(rule)
	t.isOn.Store(journals > 0)
	byDefault := journals > 0 && t.updateMode(v)
	if t.byDefault.Swap(byDefault) && !byDefault {
		t.wakeUpTo(math.MaxInt64) // The durable mode has ended, so some waiters need not wait.
	}
	t.wakeWaiters()
}

// updateMode reports whether the durable mode is in force: the file ctl.Durable asks for it, or the
// write that turns it off is not on disk yet.
func (t *Tracker) updateMode(v store.View) bool {
	text, rev := v.Get(ctl.Durable)
	first := !t.begun
	t.begun = true
	switch setting := string(bytes.TrimSpace(text)); {
	case setting == ctl.DurableOn:
		t.since.Store(rev)
		t.ends = 0
		return true
	case setting == ctl.DurableOffNow:
		return false
	case first && setting == ctl.DurableOff && rev > t.rev.Load():
		// The setting is not on disk yet, so other nodes may still be in the durable mode.
		t.since.Store(rev)
		t.ends = rev
	case !t.byDefault.Load():
		return false
	case t.ends == 0:
		t.ends = rev
		if rev <= 0 { // the file was deleted
			t.ends = v.Applied()
		}
	}
	return t.rev.Load() < t.ends
}

// UpdateNodes reads the journals of the registered nodes. The goroutine that applies changes to the store
// has to call it after each change of a node's entry ctl.Journal, as it calls Update.
func (t *Tracker) UpdateNodes() {
	if t == nil {
		return
	}
	t.reports.setRule(t.ruleOf(t.store.View())) // reports may have come from a node that is registered only now
	t.wakeWaiters()
}

// wakeWaiters wakes the waiters for revisions that are durable.
func (t *Tracker) wakeWaiters() {
	if t.waiters.lowest.Load() > 0 {
		t.wakeUpTo(t.Rev())
	}
}

func (t *Tracker) wakeUpTo(rev int64) {
	t.waking.Lock()
	defer t.waking.Unlock()
	t.waiters.wakeUpTo(rev)
}

// IsOn reports whether the cluster has journals, so that writes can become durable.
func (t *Tracker) IsOn() bool { return t != nil && t.isOn.Load() }

// ByDefault reports whether the cluster is in the durable mode: writes wait until they are durable, and
// reads show only durable states. Status files are exceptions: see needOfMutation and SeesAll.
func (t *Tracker) ByDefault() bool { return t != nil && t.byDefault.Load() }

// Rev returns the durable revision. A durable write is answered when Rev has reached the revision
// of the write.
func (t *Tracker) Rev() int64 { return max(t.rev.Load(), t.reports.durable.Load()) }

// NeededRev returns the revision that has to be durable before the client of a write may learn its
// result. rev is the write's own revision. If the write failed, or changed nothing, its client
// learns about earlier changes only.
func (t *Tracker) NeededRev(rev int64, failed bool) int64 {
	if !failed && t.store.View().LastChangeOf(rev, 1, func(string) bool { return true }) == rev {
		return rev
	}
	return t.LastChange(rev)
}

// maxScan is how many changes LastChange examines.
const maxScan = 256

// LastChange returns the revision of the latest change up to rev, ignoring status files such as pulses
// and the journals' own reports. The journals save other changes at once, and status files later. The
// search gives up after maxScan changes, and then returns an upper bound.
func (t *Tracker) LastChange(rev int64) int64 {
	return t.store.View().LastChangeOf(rev, maxScan, func(path string) bool { return !ctl.IsStatusPath(path) })
}

// Await returns when revision rev is durable, or with the cause of the context's end.
func (t *Tracker) Await(ctx context.Context, rev int64) error {
	return t.awaitWhile(ctx, rev, func() bool { return true })
}

// AwaitByDefault is like Await, but also returns when the durable mode ends.
func (t *Tracker) AwaitByDefault(ctx context.Context, rev int64) error {
	return t.awaitWhile(ctx, rev, t.ByDefault)
}

func (t *Tracker) awaitWhile(ctx context.Context, rev int64, necessary func() bool) error {
	for necessary() {
		woken := make(chan struct{})
		w := &Waiter{Rev: rev, Wake: func() { close(woken) }}
		if !t.Add(w) {
			return nil
		}
		if !necessary() { // If the mode ended just before Add, Update has missed this waiter.
			t.Remove(w)
			return nil
		}
		select {
		case <-woken:
		case <-ctx.Done():
			t.Remove(w)
			return context.Cause(ctx)
		}
	}
	return nil
}
