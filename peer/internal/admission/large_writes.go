package admission

import (
	"time"

	"github.com/ha/doozer/internal/api/durable"
)

// largeWrite is the size from which a write needs room under the in-flight limit. Smaller ones cost mostly
// processor time, and pass a full in-flight limit. Many of them can still fill a link: see
// inFlight.Exempts.
const largeWrite = 512

func isLarge(mutation []byte) bool { return len(mutation) >= largeWrite }

// diskStall is the time without a saved change after which the disks count as stalled. A stall is not
// overload, so the in-flight limit stops waiting for the disks. The node then keeps reading its connections,
// which may also carry session renewals. Renewals need no disk.
const diskStall = 2 * time.Second

// largeWrites keeps large writes in flight until they are on disk.
type largeWrites struct {
	inFlight
	isPaused bool // large writes are paused so that a slow member can catch up

	unsaved []unsavedWrite // applied writes that are not on disk yet; bounded by the in-flight limit
	saved   int64          // the latest revision that was seen on disk
	awaited int64          // the highest revision ever added to unsaved
	movedAt int64          // when the field saved last rose, or idle disks got new work
	disks   *durable.Tracker
	waiter  durable.Waiter // wakes the loop when unsaved[0] is on disk
}

type unsavedWrite struct {
	rev    int64
	ticket ticket
}

// admits reports whether another large write may be proposed now.
func (w *largeWrites) admits() bool { return w.HasRoom() && !w.isPaused }

// addUnsaved notes that a write was applied as revision rev.
func (w *largeWrites) addUnsaved(now, rev int64, t ticket) {
	if !w.disks.ByDefault() {
		w.Finish(time.Duration(now), t)
		return
	}
	if w.awaited <= w.saved {
		w.movedAt = now
	}
	rev = w.disks.LastChange(rev) // no journal reports a revision without changes
	w.unsaved, w.awaited = append(w.unsaved, unsavedWrite{rev, t}), max(w.awaited, rev)
}

// dropSaved stops counting applied writes once they are on disk, or if the disks have stalled
// or writes no longer wait for disks.
func (w *largeWrites) dropSaved(now int64) {
	for ; len(w.unsaved) > 0; w.unsaved = w.unsaved[1:] {
		if rev := w.disks.Rev(); rev > w.saved {
			w.saved, w.movedAt = rev, now
		}
		switch first := &w.unsaved[0]; {
		case first.rev <= w.saved:
			w.Finish(time.Duration(now), first.ticket)
		case !w.disks.ByDefault() || now-w.movedAt > int64(diskStall):
			w.Abandon(first.ticket)
		default:
			return
		}
	}
}

// wakeWhenSaved ensures a turn of the loop when the next write is on disk.
func (w *largeWrites) wakeWhenSaved(now int64) {
	for w.dropSaved(now); len(w.unsaved) > 0; w.dropSaved(now) {
		w.disks.Remove(&w.waiter)
		w.waiter.Rev = w.unsaved[0].rev
		if w.disks.Add(&w.waiter) {
			return
		}
	}
}
