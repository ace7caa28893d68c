package store

import "slices"

// A revision is long if it has many changes, as the deletion of a range can. A watch reads a short
// revision from its first match to the end, to return all its matches together. In a long revision that
// would cost files times watchers. So there, a watch waits until the writer has reported all matches, and
// reads only those. The writer stops reporting once a glob has more than maxFound matches, and its watches
// then search the history.

// shortRevision is the most changes that a watch reads after a match, in search of further matches.
const shortRevision = 64

// isLongFrom reports whether the revision of entry i has more than shortRevision further entries.
func (h *history) isLongFrom(i int64) bool {
	far := i + shortRevision + 1
	return far < h.next && h.entry(far).cur.seqn == h.entry(i).cur.seqn
}

// endOfRevision returns the entry after the revision of entry i.
func (h *history) endOfRevision(i int64) int64 { return h.firstEntryFrom(h.entry(i).cur.seqn + 1) }

// longRevision is the state of a lane while it reports a long revision.
type longRevision struct {
	end     int64         // the entry after the revision
	matched []*watchGroup // the groups with matches so far
}

// noteMatch counts a match of a group, and reports whether the group's watches are to be notified of it.
// At the first match that is too many, it leaves the rest of the revision to their own searches.
func (l *longRevision) noteMatch(g *watchGroup, c change) bool {
	switch g.matches++; g.matches {
	case 1:
		l.matched = append(l.matched, g)
	case maxFound + 1:
		for _, w := range g.watches {
			w.notifySpan(c, l.end)
		}
	}
	return g.matches <= maxFound
}

// notifySpan makes the watch search the entries from the change c up to end.
func (w *Watch) notifySpan(c change, end int64) {
	if c.seqn < w.fromRev || c.idx < w.sinceEntry {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.searchAgainFrom(c.idx, end)
	}
}

// searchAgainFrom extends the unsearched entries to cover [from, end), and the entries in w.found. The
// caller holds w.mu.
func (w *Watch) searchAgainFrom(from, end int64) {
	if w.searchFrom < w.searchTo {
		from, end = min(from, w.searchFrom), max(end, w.searchTo)
	}
	if n := len(w.found); n > 0 {
		from, end = min(from, w.found[0]), max(end, w.found[n-1]+1)
	}
	w.searchFrom, w.searchTo, w.found = from, end, w.found[:0]
}

// beginLong notes that the lane's next entry begins a long revision.
func (l *lane) beginLong() {
	h := &l.st.hist
	l.search.long = &longRevision{end: h.endOfRevision(l.entry)}
	l.reporting.Store(h.entry(l.entry).cur.seqn)
}

// endLong wakes the watches that have waited for the end of the lane's long revision.
func (l *lane) endLong() {
	l.reporting.Store(0) // before the signals: see awaitsWriter
	for _, g := range l.search.long.matched {
		g.matches = 0
		g.signalWatches()
	}
	l.search.long = nil
}

// signalWatches signals Ready for all watches of a group. The caller holds the watchers' mutex.
func (g *watchGroup) signalWatches() {
	for _, w := range g.watches {
		w.signalReady()
	}
}

// awaitsWriter reports whether w.taken begins in a long revision that the watch's lane is still reporting.
// The lane signals Ready when it has finished. A deferred watch gets nothing more from its lane.
func (w *Watch) awaitsWriter(h *history) bool {
	i, rev := w.taken[0], w.lane().reporting.Load()
	return rev != 0 && i >= max(w.sinceEntry, h.first) && h.entry(i).cur.seqn == rev && w.deferred.Load() == nil
}

// collectLong appends the events of the long revision in which w.taken begins, at most maxWhole. The
// writer must have finished that revision. If some of its entries are still unsearched, collectLong
// appends nothing, and returns w.taken to the search.
func (w *Watch) collectLong(h *history, buf []Event) []Event {
	end := h.endOfRevision(w.taken[0])
	w.mu.Lock()
	if w.searchFrom < min(w.searchTo, end) {
		w.searchAgainFrom(w.taken[0], w.searchTo)
		w.taken = w.taken[:0]
	} else if len(w.found) > 0 && w.found[0] < end {
		w.taken, w.found = append(w.taken, w.found...), w.found[:0]
	}
	w.mu.Unlock()

	matches, _ := slices.BinarySearch(w.taken, end)
	n := min(matches, maxWhole)
	for k, i := range w.taken[:n] {
		buf = append(buf, w.eventOf(h.entry(i)))
		buf[len(buf)-1].More = k < matches-1
		w.returnedTo = i + 1
	}
	w.taken = w.taken[:copy(w.taken, w.taken[n:])]
	return buf
}

// appendChangesOfFile is appendRevision for a glob without wildcards. Entry i must be a change of that
// path. It reads only the changes of the path.
func (w *Watch) appendChangesOfFile(st *state, buf []Event, i int64) ([]Event, int64) {
	h, begin := &st.hist, len(buf)
	end := h.endOfRevision(i)
	for ; i < end; i = st.nextChangeOf(w.glob.String(), i+1) {
		if s := h.entry(i); s.event {
			buf = append(buf, w.eventOf(s))
		}
	}
	if len(buf) > begin {
		buf[len(buf)-1].More = false
	}
	return buf, end
}
