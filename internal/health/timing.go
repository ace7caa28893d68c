package health

// differingTiming names the members' settings if their read leases have different lengths.
func (f Facts) differingTiming() Finding {
	addrs := make(map[string][]string)
	for addr, timing := range f.Status.Timing {
		addrs[timing] = append(addrs[timing], addr)
	}
	var clauses []string
	for timing, group := range addrs {
		clauses = append(clauses, subject(group, "has ", "have ")+timing)
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeTiming,
		"the members' timing differs, so reads can be stale after a recovery: " + list(clauses, "; "),
		"Give all nodes the same -fill and -prefer, in a rolling restart. If one is under way, finish it"}
}
