package health

import (
	"cmp"
	"time"

	"github.com/ha/doozer/proto"
)

// syncCounts is how long an observed sync counts as evidence that a journal works. The evidence expires,
// since the journal can fail while the observer waits for something else.
const syncCounts = 5 * time.Second

// Syncs finds out from repeated statuses which journals work now. The zero Syncs is ready.
//
// A journal gets its changes from its node: saved <= applied. So once it is beyond an earlier value
// of applied, it has synced since then. The nodes' pulses provide the changes, so the observer needs
// neither a write nor the nodes' clocks.
type Syncs struct {
	now   time.Time
	nodes map[string]syncMark // by id
}

// syncMark records the progress of one node's journal.
type syncMark struct {
	rev     int64     // A saved revision above rev proves a new sync.
	passed  time.Time // when a sync was last observed; zero if never
	problem string    // the journal's last reported problem
}

// Observe notes the latest statuses. It forgets a node that has not answered.
func (s *Syncs) Observe(f Facts, now time.Time) {
	before := s.nodes
	s.now, s.nodes = now, make(map[string]syncMark)
	if f.Status == nil {
		return
	}
	for _, n := range f.nodes() {
		mark, isKnown := before[n.ID]
		problem := cmp.Or(recoveryOf(n).Own, new(proto.OwnJournal)).Problem
		isNewProblem := problem != "" && problem != mark.problem // A new problem discards the evidence of earlier syncs.
		if next := max(NewestRev(n), savedRev(n)); !isKnown || isNewProblem {
			mark = syncMark{rev: next}
		} else if savedRev(n) > mark.rev {
			mark = syncMark{rev: next, passed: now}
		}
		mark.problem = problem
		s.nodes[n.ID] = mark
	}
}

// HasSynced reports whether the node with an id has just synced a new change.
func (s *Syncs) HasSynced(id string) bool { return s.now.Sub(s.nodes[id].passed) <= syncCounts }

// savedRev returns the revision that a node has on disk, or in memory if it has no journal.
func savedRev(st *proto.Status) int64 {
	r := recoveryOf(st)
	for _, j := range r.Journals {
		if j.ID == r.Journal {
			// Prefer the revision that the journal has written to the tree: its progress also proves that
			// writes work at this node.
			return j.Rev
		}
	}
	if r.Own != nil {
		return r.Own.Rev
	}
	return st.Applied
}
