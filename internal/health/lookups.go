package health

import "slices"

// failedLookups finds the nodes that cannot look up the names of members. Such a node may still reach
// the members at their last known IP addresses, but forgets those addresses when it restarts.
func (f Facts) failedLookups() Finding {
	var callers, addrs []string
	for _, n := range f.nodes() {
		if len(n.Unresolved) > 0 {
			callers, addrs = append(callers, n.Addr), append(addrs, n.Unresolved...)
		}
	}
	if callers == nil {
		return Finding{}
	}
	slices.Sort(addrs)
	return Finding{AtRisk, causeLookup,
		"the lookup of " + list(slices.Compact(addrs), ", ") + " fails at " + list(callers, ", "),
		"Check the name servers there. Until then, a node that restarts may not find its cluster"}
}
