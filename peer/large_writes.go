package peer

import (
	"time"

	"github.com/ha/doozer/internal/durable"
)

// maxHold is how long a large write waits for room in the largeWindow. After that it takes turns
// like a small one. So slow disks do not make it fail, and the node goes on reading its connection.
const maxHold = 1500 * time.Millisecond

// largeWindow limits the bytes of large writes between the queue and the disks. The members and the
// journals work in order, so each later write of any client waits for these bytes.
type largeWindow struct {
	open int // bytes that consensus has

	// In the durable mode: the writes that are applied, and not on disk yet.
	unsaved      []unsavedWrite
	unsavedBytes int
	disks        *durable.Tracker
	waiter       durable.Waiter // wakes the loop when the first of them is on disk
}

type unsavedWrite struct {
	rev  int64
	size int
}

// maxUnsaved limits largeWindow.unsaved. Further writes are merged with the last one.
const maxUnsaved = 2 * maxOpen

// hasRoom reports whether consensus gets a further large write, if it takes so many writes of any
// size. The limit is 1.5 MiB, and up to 16 MiB with a long round trip. As much again may wait for
// the disks, so that both work at the same time.
func (w *largeWindow) hasRoom(places int) bool {
	limit := places * largeWrite
	return w.open < limit && w.open+w.unsavedBytes < 2*limit
}

// addUnsaved counts a write that was applied as revision rev until it is on disk.
func (w *largeWindow) addUnsaved(rev int64, size int) {
	if !w.disks.ByDefault() {
		return
	}
	if len(w.unsaved) < maxUnsaved {
		w.unsaved = append(w.unsaved, unsavedWrite{})
	}
	last := &w.unsaved[len(w.unsaved)-1]
	last.rev = w.disks.LastChange(rev) // no journal reports a revision without changes
	last.size += size
	w.unsavedBytes += size
}

// dropSaved forgets the writes that no client waits for any longer.
func (w *largeWindow) dropSaved() {
	for len(w.unsaved) > 0 && (w.unsaved[0].rev <= w.disks.Rev() || !w.disks.ByDefault()) {
		w.unsavedBytes -= w.unsaved[0].size
		w.unsaved = w.unsaved[1:]
	}
}

// wakeWhenSaved ensures a turn of the loop when the next write is on disk.
func (w *largeWindow) wakeWhenSaved() {
	for w.dropSaved(); len(w.unsaved) > 0; w.dropSaved() {
		w.disks.Remove(&w.waiter)
		w.waiter.Rev = w.unsaved[0].rev
		if w.disks.Add(&w.waiter) {
			return
		}
	}
}
