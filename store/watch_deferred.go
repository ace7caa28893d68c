package store

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/work"
)

// No index can rule out all globs quickly: thousands of them can fit the beginning of a path, and one
// comparison can take a millisecond. So a lane has a budget for each change. It defers the groups that it
// cannot compare within that budget, and one goroutine, the matcher, then compares them with the history.
// The matcher gives each group the same share of its time, so a cheap glob is hardly delayed by costly
// ones. At a group's first match, it leaves the rest of the history to the watches.
//
// A glob whose only wildcard is at its end, such as /a/* or /a/b**, costs no steps and is never deferred.

// A lane's budget for one change, in the steps of package work.
const (
	stepsPerByte   = 64 // for each byte of the changed path
	stepsPerChange = 2048
)

const (
	matcherShare = 4096      // the steps that each deferred group gets in a round
	matcherBurst = 256 << 10 // the steps, about a millisecond, after which the matcher rests
	matcherRest  = time.Millisecond

	// deferredFor is the number of history entries after which a group can return to its lane. It may
	// have been deferred only because of other globs, or of one long path.
	deferredFor = 4096
)

// deferredGroup is the position of the matcher in the history, for one group. Once a lane has made
// it, only the matcher uses the fields that are not atomic.
type deferredGroup struct {
	group   *watchGroup
	entry   int64 // the next history entry to compare
	renewal int64 // the revision from which renewals are still to be compared
	until   int64 // the entry from which the group can return to its lane
	credit  int   // the steps that the group may take; it saves them up for a long comparison

	offered atomic.Int64 // the group's watches were notified of the changes up to this revision
	isOver  atomic.Bool  // the group has no watches, or has returned to its lane
}

// deferGroup passes a group to the matcher. Its watches search the rest of st themselves, from c on. The
// caller holds ws.mu.
func (ws *watchers) deferGroup(g *watchGroup, st *state, c change) {
	d := &deferredGroup{group: g, entry: st.hist.next, renewal: st.applied + 1, until: st.hist.next + deferredFor}
	g.notifyRest(st, st.entryOf(c), c.seqn)
	d.offered.Store(st.applied)
	ws.index.setDeferred(g, d)
	g.signalWatches() // they may have waited for a long revision: see awaitsWriter
	ws.deferred = append(ws.deferred, d)
	ws.hasDeferred.Store(true)
}

// wakeMatcher starts the matcher if it is needed. The writer calls it after each Apply, and so does a
// lane that is behind after each burst.
func (s *Store) wakeMatcher() {
	ws := &s.watchers
	if !ws.hasDeferred.Load() {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !ws.isMatching {
		ws.isMatching = true
		go s.runMatcher()
	}
}

// runMatcher compares the deferred groups with the history until all have reached its end.
func (s *Store) runMatcher() {
	steps := 0
	for groups, st := s.nextRound(); st != nil; groups, st = s.nextRound() {
		for _, d := range groups {
			if steps += s.matchShare(d, st); steps >= matcherBurst {
				time.Sleep(matcherRest)
				steps = 0
			}
		}
	}
}

// nextRound returns the deferred groups and the present state. If no group is behind, the state is nil,
// and the matcher has to end.
func (s *Store) nextRound() ([]*deferredGroup, *state) {
	ws := &s.watchers
	ws.mu.Lock()
	groups := ws.deferred
	ws.mu.Unlock()
	// The lanes only append to the list, and the writer must not wait for a pass over it.
	open := groups
	if isOver := func(d *deferredGroup) bool { return d.isOver.Load() }; slices.ContainsFunc(groups, isOver) {
		open = slices.DeleteFunc(slices.Clone(groups), isOver)
	}
	reached := int64(MaxRev)
	for _, d := range open {
		reached = min(reached, d.offered.Load())
	}

	ws.mu.Lock()
	defer ws.mu.Unlock()
	added := ws.deferred[len(groups):]
	if len(open) < len(groups) {
		ws.deferred = append(open, added...)
	}
	if st := s.now.Load(); reached < st.applied || len(added) > 0 {
		return ws.deferred, st
	}
	ws.isMatching = false
	ws.hasDeferred.Store(len(open) > 0)
	return nil, nil
}

// matchShare gives a group its share of a round, and returns the steps that it has taken.
func (s *Store) matchShare(d *deferredGroup, st *state) (steps int) {
	if d.isOver.Load() || d.offered.Load() >= st.applied {
		return work.Visit
	}
	d.credit += matcherShare
	before := d.credit
	found := d.findMatch(st)
	steps = work.Search + before - d.credit
	if found == noCredit {
		return steps
	}

	ws := &s.watchers
	if found == someMatch {
		ws.mu.Lock()
		d.group.notifyRest(st, d.entry, d.renewal)
		steps += work.Search * len(d.group.watches)
		ws.mu.Unlock()
	}
	d.entry, d.renewal, d.credit = st.hist.next, st.applied+1, 0
	d.offered.Store(st.applied)
	if d.entry >= d.until {
		s.returnToLane(d, st.applied)
	}
	return steps
}

// returnToLane ends the deferral of a group whose watches were notified up to revision applied, if its
// lane continues exactly there.
func (s *Store) returnToLane(d *deferredGroup, applied int64) {
	ws := &s.watchers
	ws.mu.Lock()
	defer ws.mu.Unlock()
	isThere := ws.offered.Load() == applied && s.now.Load().applied == applied
	if isThere && !d.isOver.Load() && !ws.index.laneOf(&d.group.glob).isBehind.Load() {
		ws.index.endDeferral(d.group)
	}
}

// finding is how a search for a deferred group's next match has ended.
type finding int

const (
	noMatch   finding = iota // no change up to the end of the history matches
	someMatch                // the next change or renewal matches, or is no longer kept
	noCredit
)

// findMatch moves the group's position past the changes and renewals that do not match.
func (d *deferredGroup) findMatch(st *state) finding {
	h := &st.hist
	if d.entry < h.first {
		return someMatch
	}
	if h.renewals.lastUpTo(st.applied) >= d.renewal && !st.renewalsFor(d.group.glob, d.renewal).isEmpty() {
		if d.renewal <= h.renewals.floor {
			return someMatch
		}
		for _, s := range h.renewals.entries[h.renewals.indexFrom(d.renewal):] {
			if found := d.compare(s.cur.record().path()); found != noMatch {
				return found
			}
			d.renewal = s.cur.seqn + 1
		}
	}

	for ; d.entry < h.next; d.entry++ {
		if s := h.entry(d.entry); s.event {
			if found := d.compare(s.cur.record().path()); found != noMatch {
				return found
			}
		}
	}
	return noMatch
}

// compare compares a path with the group's glob, if the group has the credit for that.
func (d *deferredGroup) compare(path string) finding {
	credit := d.credit - work.Visit
	matches, steps := d.group.glob.pattern.MatchWithin(path, credit)
	if steps > credit {
		return noCredit
	}
	if d.credit = credit - steps; matches {
		return someMatch
	}
	return noMatch
}

// awaitsMatcher reports whether the matcher may still notify the watch of changes that the store has
// offered.
func (w *Watch) awaitsMatcher() bool {
	d := w.deferred.Load()
	return d != nil && !w.isOfPast && d.offered.Load() < w.store.Offered()
}
