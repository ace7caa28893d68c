package health

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ha/doozer/proto"
)

// This file is about nodes whose tree is larger than their memory allows.

// lacksMemory is the text that follows a node's address in the finding about memory.
const lacksMemory = " has too little memory for the tree: "

// memoryShortages returns a clause for each node that lacks memory. The clause omits the node's id, so
// that a restart does not change the text.
func (f Facts) memoryShortages() (clauses []string) {
	for _, n := range f.nodes() {
		if m := n.Memory; m != nil {
			has := "started with"
			if m.Lowered {
				has = "now has"
			}
			clauses = append(clauses, fmt.Sprintf("%s%sit needs %d MiB, and %s %d MiB (%s)",
				n.Addr, lacksMemory, m.Needed>>20, has, m.Bytes>>20, m.Source))
		}
	}
	return clauses
}

func (f Facts) nodesWithoutMemory() Finding {
	clauses := f.memoryShortages()
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeMemory, list(clauses, "; "),
		"Add memory and restart one node at a time, or delete files. Until then, writes can make such a node " +
			"run out of memory"}
}

// IsSameFault reports whether two obstacles describe one fault, perhaps in other words. Each node's lack
// of memory is a fault of its own, so "doozerd roll" can see whether its restarts leave more or fewer
// nodes short of memory.
func (o Obstacle) IsSameFault(other Obstacle) bool {
	node, _, _ := strings.Cut(o.Why, lacksMemory)
	return o.Cause == other.Cause && (o.Cause != causeMemory.Name || strings.HasPrefix(other.Why, node+lacksMemory))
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
