package health

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ha/doozer/proto"
)

// This file is about nodes whose tree is larger than their memory allows.

// memoryShortages returns an obstacle for each node that lacks memory. The obstacle omits the node's id, so
// that a restart does not change it.
func (f Facts) memoryShortages() (found []Obstacle) {
	for _, n := range f.nodes() {
		if m := n.Memory; m != nil {
			has := "started with"
			if m.Lowered {
				has = "now has"
			}
			why := fmt.Sprintf("%s has too little memory for the tree: it needs %d MiB, and %s %d MiB (%s)",
				n.Addr, m.Needed>>20, has, m.Bytes>>20, m.Source)
			found = append(found, Obstacle{Cause: causeMemory.Name, Why: why, Node: n.Addr})
		}
	}
	return found
}

func (f Facts) nodesWithoutMemory() Finding {
	var clauses []string
	for _, shortage := range f.memoryShortages() {
		clauses = append(clauses, shortage.Why)
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeMemory, list(clauses, "; "),
		"Add memory and restart one node at a time, or delete files. Until then, writes can make such a node " +
			"run out of memory"}
}

// FirstMemory keeps a starting node unready if it lacks memory, and the other members have more. So
// a rollout that lowers the memory stops at its first pod. If all members lack memory alike, they
// are all ready.
//
// Once the check has passed at a ready node it never fails. Otherwise a rollout that adds memory
// would make the last old pod unready. The zero value is ready for use by any goroutine.
type FirstMemory struct{ passed atomic.Bool }

// Check returns the result of the readiness check "memory" for the node's status.
func (m *FirstMemory) Check(st *proto.Status) Check {
	if !m.passed.Load() && st.Memory != nil && st.Memory.OthersHaveMore {
		return Check{Name: "memory", Why: "the tree is too large for this node's memory"}
	}
	if !slices.ContainsFunc(Readiness(st), Check.fails) {
		m.passed.Store(true)
	}
	return Check{Name: "memory"}
}
