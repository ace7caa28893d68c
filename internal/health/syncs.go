package health

import (
	"cmp"
	"time"

	"github.com/ha/doozer/proto"
)

// syncCounts is how long a sync counts as evidence. A journal can fail while its observer waits for
// something else.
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

// syncMark is the evidence about one node.
type syncMark struct {
	rev     int64     // the next revision to exceed
	passed  time.Time // when it has exceeded the one before; zero: never
	problem string    // of its journal, as last reported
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
		isNewProblem := problem != "" && problem != mark.problem // only a later sync shows that it is harmless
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
			return j.Rev // its report has passed through consensus, so writes work at this node
		}
	}
	if r.Own != nil {
		return r.Own.Rev
	}
	return st.Applied
}
