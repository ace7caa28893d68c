package api

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// This file says when a client may learn about a change that is applied, but may not be on disk. A
// durable.Tracker knows what is on disk; a nil Tracker stands for a cluster without journals.

// LocalView returns the state that a local read of path shows. path may be a glob. The argument present
// is the latest state that the node has applied. In the durable mode the result is the newest durable
// state, so that the read need not wait. The exceptions are in durable.Tracker.SeesAll.
//
// If the node cannot show such a state, LocalView returns the applied state and false. Then the read has
// to wait as a linearizable one does: see durable.Tracker.NeededFor.
func LocalView(t *durable.Tracker, present store.View, path string) (v store.View, ready bool) {
	if t.SeesAll(path) {
		return present, true
	}
	if shown, ok := t.View(); ok {
		return shown, true
	}
	return present, false
}

// LastChange calls past.Reader.LastChange for a client, and then waits until the change is durable
// enough for the client to see.
func LastChange(
	ctx context.Context,
	r *past.Reader,
	t *durable.Tracker,
	st *store.Store,
	path string,
	who *rights.User,
) (rev int64, err error) {
	if rev, err = r.LastChange(ctx, path, who); err == nil {
		_, err = t.AwaitView(ctx, st.View(), path, time.Now()) // this view includes every change that r has seen
	}
	return rev, err
}

// DiskWait describes how long the answer to a write waits for the journals to sync. The write is already
// applied.
type DiskWait struct {
	Rev  int64        // the write's own revision
	Err  error        // why the store refused the write, or nil
	Need durable.Need // the durability that the write requires

	Until    int64     // the answer waits until this revision is durable
	Deadline time.Time // when the wait times out: see LateError
}

// BeginDiskWait returns the DiskWait for a write that has just ended. It returns false if the client may
// have its answer at once. A write that used no revision never waits. In the durable mode a refused write
// waits too, because its error reveals the state of the tree.
//
// A write that has changed nothing gives the journals no reason to sync, but its client learns a
// revision. BeginDiskWait therefore wakes idle journals, without making the answer wait for that
// revision.
func BeginDiskWait(t *durable.Tracker, o *Outcome, now time.Time) (w DiskWait, waits bool) {
	need, rev, err := o.Need, o.Rev, o.Err
	if rev <= 0 || !t.IsOn() || need == durable.AtOnce {
		return DiskWait{}, false
	}
	until := t.NeededRev(rev, err != nil)
	if until < rev {
		t.NoteSeen()
	}
	if !t.MustWait(need, err) {
		return DiskWait{}, false
	}
	return DiskWait{
		Rev:      rev,
		Err:      err,
		Need:     need,
		Until:    until,
		Deadline: now.Add(t.WriteLimit),
	}, true
}

// InBothModes reports whether the answer promises that the write is on disk, whatever the mode of the
// cluster is. Any other wait ends if the durable mode is turned off.
func (w *DiskWait) InBothModes() bool { return w.Need == durable.OnDisk && w.Err == nil }

// LateError returns the error for the client when the deadline has passed. A refused write keeps
// its own error: it has changed nothing that could be lost.
func (w *DiskWait) LateError() error {
	if w.Err != nil {
		return w.Err
	}
	return durable.NotInTime(w.Rev)
}
