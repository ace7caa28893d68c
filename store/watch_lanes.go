package store

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/store/internal/glob"
)

// The watches are in one lane for each glob.Cost. A lane has its own tries, its own budget for a change and
// its own position in the history, so costly globs do not delay cheaper ones.
//
// The writer passes over the changes of an Apply once for each lane. It always finishes the lane of the free
// globs. The other lanes share stepsPerApply, and the cheaper one goes first. A lane whose steps run out is
// behind: a goroutine continues its pass with the same tries, and returns the lane to the writer once it has
// caught up. So a large change costs each lane one search for each path, however many globs the lane has.

// stepsPerApply is the writer's budget for all changes of one Apply together, in the steps of package work.
const stepsPerApply = 8 << 20

// notifiesPerLock is how many changes of a long revision a lane reports before it lets others open and
// close watches.
const notifiesPerLock = 1024

// lane notifies the watches whose globs have the same glob.Cost. The watchers' mutex protects it.
type lane struct {
	root globNode // the trie of the globs with wildcards, except those in ctlRoot
	// ctlRoot is the trie of the globs with wildcards below ctl.Dir. Every doozerd has several such
	// watches, and a separate trie lets changes outside ctl.Dir skip them.
	ctlRoot globNode
	search  globSearch

	st      *state         // the state whose changes the present pass reports; nil between passes
	entry   int64          // the next history entry to report
	renewed []historyEntry // the renewals that the pass has yet to report
	latest  *state         // the writer's latest state, while the lane is behind

	isBehind  atomic.Bool  // catchUp reports the changes, and the writer does not
	reporting atomic.Int64 // the long revision of which the lane is notifying the watches, or 0
	turn      sync.Mutex   // held by a watch that has much to compare: see watch_turns.go
}

func (l *lane) isEmpty() bool { return l.root.group == nil && l.ctlRoot.group == nil }

// beginPass prepares the report of the history of st from an entry on, and of some of its last renewals.
func (l *lane) beginPass(st *state, entry int64, renewed []historyEntry) {
	l.st, l.entry, l.renewed = st, entry, renewed
	l.search.crowd.begin(st)
}

func (l *lane) endPass() {
	l.st, l.renewed = nil, nil
	l.search.crowd.end()
}

// notifyWatches notifies the watches of the changes and renewals that the newly published state has gained
// over the previous history, or leaves a part of that work to catchUp.
func (s *Store) notifyWatches(st *state, before *history) {
	ws, h := &s.watchers, &st.hist
	renewed := h.renewals.entries[before.renewals.next()-h.renewals.first:]
	if before.next == h.next && len(renewed) == 0 || ws.count.Load() == 0 {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	free := &ws.index.lanes[glob.Free]
	free.beginPass(st, before.next, renewed)
	ws.continuePass(free, math.MaxInt)

	left := stepsPerApply
	for cost := glob.Ordinary; cost < glob.Costs; cost++ {
		switch l := &ws.index.lanes[cost]; {
		case l.isBehind.Load():
			l.latest = st
		case !l.isEmpty():
			l.beginPass(st, before.next, renewed)
			if left -= ws.continuePass(l, left); l.st != nil {
				l.latest = st
				l.isBehind.Store(true)
				go s.catchUp(l)
			}
		}
	}
}

// continuePass reports changes and renewals in the order of their revisions, until it has ended the lane's
// pass or has taken the steps in budget. It returns the steps taken. The caller holds ws.mu, which
// continuePass releases from time to time.
func (ws *watchers) continuePass(l *lane, budget int) (steps int) {
	h := &l.st.hist
	for l.entry < h.next || len(l.renewed) > 0 {
		switch {
		case steps >= budget:
			return steps
		case len(l.renewed) > 0 && (l.entry == h.next || l.renewed[0].cur.seqn < h.entry(l.entry).cur.seqn):
			steps += ws.notifyChange(l, change{l.renewed[0].cur.record().path(), l.renewed[0].cur.seqn, unhistoric})
			l.renewed = l.renewed[1:]
		default:
			steps += ws.notifyEntry(l, h)
		}
	}
	l.endPass()
	return steps
}

// notifyEntry reports the lane's next entry of h, and returns the steps that it has taken.
func (ws *watchers) notifyEntry(l *lane, h *history) (steps int) {
	s := h.entry(l.entry)
	if l.search.long == nil && s.joined && h.isLongFrom(l.entry) {
		l.beginLong()
	}
	if s.event {
		steps = ws.notifyChange(l, change{s.cur.record().path(), s.cur.seqn, l.entry})
	}
	l.entry++
	switch long := l.search.long; {
	case long == nil:
	case l.entry == long.end:
		l.endLong()
	case l.entry%notifiesPerLock == 0:
		ws.mu.Unlock()
		ws.mu.Lock()
	}
	return steps
}

// notifyChange notifies a lane's watches of one change, and defers the groups that would take too long. It
// returns the steps that it has taken.
func (ws *watchers) notifyChange(l *lane, c change) (steps int) {
	steps = ws.index.notify(l, c, stepsPerChange+stepsPerByte*len(c.path))
	for _, g := range l.search.costly {
		if !g.isDeferred {
			ws.deferGroup(g, l.st, c)
		}
	}
	l.search.costly = nil
	return steps
}

// catchUp reports the changes for a lane that is behind, until the lane has reached the writer. It rests
// between bursts, so that the writer gets the mutex and a processor.
func (s *Store) catchUp(l *lane) {
	for isBehind := true; isBehind; {
		time.Sleep(matcherRest)
		isBehind = s.watchers.runBurst(l)
		s.wakeMatcher()
	}
}

// runBurst advances a lane that is behind by matcherBurst steps, and reports whether it is still behind.
func (ws *watchers) runBurst(l *lane) (isBehind bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for left := matcherBurst; ; {
		done := l.st
		if left -= ws.continuePass(l, left); l.st != nil {
			return true
		}
		if l.latest == done {
			break
		}
		st, rev := l.latest, done.applied+1
		if h := &st.hist; l.entry < h.first || rev <= h.renewals.floor {
			ws.skipToLatest(l, rev)
			break
		}
		l.beginPass(st, l.entry, st.hist.renewals.entries[st.hist.renewals.indexFrom(rev):])
	}
	l.latest = nil
	l.isBehind.Store(false)
	return false
}

// skipToLatest makes the watches of a lane search for themselves, from the lane's next entry and from
// revision rev on. Some of those changes are no longer kept, and each watch knows whether it needs them.
func (ws *watchers) skipToLatest(l *lane, rev int64) {
	for _, g := range ws.index.groups {
		if ws.index.laneOf(&g.glob) == l && !g.isDeferred {
			g.notifyRest(l.latest, l.entry, rev)
		}
	}
}

// lane returns the lane that notifies the watch.
func (w *Watch) lane() *lane { return w.store.watchers.index.laneOf(&w.glob) }

// awaitsLane reports whether the watch's lane may still notify it of changes that the store has offered.
func (w *Watch) awaitsLane() bool { return !w.isOfPast && w.lane().isBehind.Load() }
