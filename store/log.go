package store

import "iter"

// Log is a part of the kept changes, the newest first.
type Log struct {
	Events []Event // newest first, but Event.More still means that a later change has the same seqn
	Next   int64   // pass Next to View.Log as "before" to get older changes; 0 if there are none
	First  int64   // the lowest revision whose changes are kept
}

// Log returns the changes of the files that match the glob g and do not match the glob "but". It returns
// only changes below the revision "before", and none newer than the view. It stops when it has found
// "limit" changes, or has examined "look" changes of any files; both must be at least 1. It never
// separates the changes of one revision. For a glob without wildcards it examines only the changes of
// that file.
func (v View) Log(g, but Glob, before int64, limit, look int) Log {
	h := &v.st.hist
	l := Log{First: h.floor + 1}
	before = min(before, v.at+1)
	if before <= l.First {
		return l
	}

	i, next := h.firstSlotFrom(before)-1, func(i int64) int64 { return i - 1 }
	if !g.hasWildcard() {
		i = h.asOf(v.st.tree.newestVersion(g.String()), before-1).slotIndex()
		next = func(i int64) int64 { return h.slot(i).old.slotIndex() }
	}

	seqn := int64(0)
	for ; i >= h.first; i = next(i) {
		s := h.slot(i)
		if s.cur.seqn != seqn && (len(l.Events) >= limit || look <= 0) {
			l.Next = seqn
			return l
		}
		seqn = s.cur.seqn
		look--
		if path := s.cur.record().path(); s.event && g.Match(path) && !but.Match(path) {
			l.Events = append(l.Events, s.toEvent())
		}
	}
	return l
}

// ChangesAt yields the changes of one revision in their order, if they are kept.
func (v View) ChangesAt(rev int64) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		h := &v.st.hist
		for i := h.firstSlotFrom(rev); rev <= v.at && i < h.next && h.slot(i).cur.seqn == rev; i++ {
			if s := h.slot(i); s.event && !yield(s.toEvent()) {
				return
			}
		}
	}
}

// slotIndex returns the number of v's slot in the history. It returns the constant unhistoric if v is
// nil or came from a snapshot.
func (v *version) slotIndex() int64 {
	if v == nil {
		return unhistoric
	}
	return v.idx
}
