package store

import "github.com/ha/doozer/internal/sys/work"

// The writer notifies each watch of each matching change. That costs changes times watches, and a client
// controls both. So after maxNotified notifications in one pass, a lane notifies each watch only
// once more, and the watch searches the remaining changes itself.

// maxNotified is as many notifications as take some tens of milliseconds.
const maxNotified = 1 << 20

// crowd counts the notifications of one pass of a lane.
type crowd struct {
	st       *state // the state whose changes the lane reports
	notified int
	withRest []*watchGroup // the groups with hasRest
}

func (c *crowd) begin(st *state) { c.st = st }

func (c *crowd) end() {
	for _, g := range c.withRest {
		g.hasRest = false
		g.signalWatches() // they may have waited for a long revision: see awaitsWriter
	}
	*c = crowd{}
}

// notifyGroup notifies the watches of a group whose glob matches a change.
func (s *globSearch) notifyGroup(g *watchGroup, c change) {
	switch crowd := &s.crowd; {
	case g.hasRest:
	case crowd.notified >= maxNotified:
		g.hasRest, crowd.withRest = true, append(crowd.withRest, g)
		g.notifyRest(crowd.st, crowd.st.entryOf(c), c.seqn)
	case s.long == nil || s.long.noteMatch(g, c):
		crowd.notified += len(g.watches)
		work.Count(work.Visit * len(g.watches))
		for _, w := range g.watches {
			w.notify(c)
		}
	}
}

// entryOf returns the history entry of a change, or for a renewal the next one.
func (st *state) entryOf(c change) int64 {
	if c.idx == unhistoric {
		return st.hist.firstEntryFrom(c.seqn)
	}
	return c.idx
}

// notifyRest makes the watches of a group search the history of st from an entry on, and its renewals from
// a revision on. The caller holds the watchers' mutex.
func (g *watchGroup) notifyRest(st *state, entry, rev int64) {
	work.Count(work.Visit * len(g.watches))
	renewals := st.renewalsFor(g.glob, rev)
	for _, w := range g.watches {
		first := max(entry, w.sinceEntry)
		if w.fromRev > max(rev, st.hist.floor) {
			first = max(first, st.hist.firstEntryFrom(w.fromRev))
		}
		w.searchRest(first, st.hist.next, renewals)
	}
}

// searchRest adds the entries [from, end) and a span of renewals to the watch's work. It adds both at once,
// since Next returns them in the order of their revisions.
func (w *Watch) searchRest(from, end int64, renewals revSpan) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return
	}
	if from < end {
		w.searchAgainFrom(from, end)
	}
	renewals.from = max(renewals.from, w.fromRev, w.renewals.to)
	if w.renewalMode != NoRenewals && !renewals.isEmpty() {
		if !w.renewals.isEmpty() {
			renewals.from = w.renewals.from
		}
		w.renewals = renewals
	}
	w.signalReady()
}
