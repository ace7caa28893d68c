package health

import (
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// This file has the findings about nodes whose data differs. Each function returns the zero Finding
// if it finds nothing.

// namedByAny returns the names of the nodes that listOf selects from any node's status, sorted and
// without duplicates.
func (f Facts) namedByAny(listOf func(proto.TreeStatus) []proto.NodeName) (names []string) {
	for _, st := range f.nodes() {
		for _, n := range listOf(st.Trees) {
			names = append(names, name(n.Addr, n.ID))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (f Facts) differingTrees() Finding {
	if odd := f.namedByAny(func(s proto.TreeStatus) []proto.NodeName { return s.Odd }); odd != nil {
		return Finding{AtRisk, causeDiffers,
			"the trees differ: " + subject(odd, "has", "have") + " other data than the majority",
			"Restart no other node. Export the data of both sides, and then restart " +
				byNumber(len(odd), "that node", "those nodes, one at a time")}
	}
	if all := f.namedByAny(func(s proto.TreeStatus) []proto.NodeName { return s.Disputed }); all != nil {
		return Finding{AtRisk, causeDiffers, "the trees differ: no majority confirms the data of " + list(all, " or "),
			"Restart no node. Export the data of each one, and write the right values again"}
	}
	return Finding{}
}

func (f Facts) unconfirmedTrees() Finding {
	names := f.namedByAny(func(s proto.TreeStatus) []proto.NodeName { return s.Unconfirmed })
	if names == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeUnconfirmed,
		subject(names, "has", "have") + " given up a differing tree that may have been the right one",
		"Compare the cluster with discarded-*.snap in the data directory there, " +
			"and then run doozer rm " + ctl.Unconfirmed + "/ID"}
}

func (f Facts) contradictions() Finding {
	var names []string
	for _, n := range f.nodes() {
		if n.Trees.Contradictions > 0 {
			names = append(names, name(n.Addr, n.ID))
		}
	}
	if names == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeContradiction, subject(names, "has", "have") + " received two values for one log entry",
		"Save the logs and export the data of all members, and report a bug"}
}
