package store

import "sync/atomic"

// One deletion of a directory can have more changes than the history keeps. The next Apply would drop
// them, long before the node's journal has read them. So the limits of the history do not count the
// changes of the largest call of Apply that the journal has not read yet. That bounds the memory, also
// if the journal hangs.

// Hold tells the store that the node's journal has the changes up to the given revision. To keep later
// changes for the journal, the history may exceed its limits by the changes of one call of Apply.
func (s *Store) Hold(after int64) { s.hold.after.Store(after) }

// hold tracks how far the history may exceed its limits, to keep changes that the node's journal has not
// read yet: see Store.Hold.
type hold struct {
	after atomic.Int64 // the journal has the changes up to this revision; 0 without a journal

	// Only the writer uses the following fields.
	largest headroom
	rev     int64 // the last revision of the latest Apply that raised hold.largest
}

// headroom is by how much the history may exceed its limits to keep the changes above a revision.
type headroom struct {
	after  int64
	events int
	bytes  int64
}

// headroomFor records how much one Apply has added to the history, given the histories before and after
// it. It returns by how much the history may now exceed its limits.
func (o *hold) headroomFor(before, now *history) headroom {
	after := o.after.Load()
	if after == 0 {
		return headroom{}
	}
	if o.rev <= max(after, before.floor) {
		o.largest = headroom{}
	}
	events, bytes := now.events-before.events, now.bytes-before.bytes
	if events > o.largest.events || bytes > o.largest.bytes {
		o.largest.events, o.largest.bytes, o.rev = max(o.largest.events, events), max(o.largest.bytes, bytes), now.last
	}
	o.largest.after = after
	return o.largest
}

// keepsOldest reports whether the headroom lets a history that exceeds its limits keep its oldest
// change.
func (r headroom) keepsOldest(h *history, limits Config) bool {
	return h.events-r.events <= limits.History && h.bytes-r.bytes <= limits.HistoryBytes &&
		h.entry(h.first).cur.seqn > r.after
}
