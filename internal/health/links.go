package health

import (
	"maps"
	"slices"

	"github.com/ha/doozer/proto"
)

// This file combines the reports of all nodes about the links between members. One node cannot tell
// a dead member from a broken link, or its own pause from the silence of all others.

// withBestView returns the facts with the best connected member in Status. That member's view is the
// most reliable, since to a node with bad links all other nodes seem faulty.
func (f Facts) withBestView() Facts {
	if f.Status == nil {
		return f
	}
	rank := func(st *proto.Status) []int {
		if !st.Member {
			return nil
		}
		return []int{margin(st), Responsive(st)}
	}
	all := f.nodes()
	slices.SortStableFunc(all, func(a, b *proto.Status) int { return slices.Compare(rank(b), rank(a)) })
	f.Status, f.Others = all[0], all[1:]
	return f
}

// hearing maps a node's id to the members from which it receives messages. A node has no entry if that
// is unknown.
type hearing map[string][]string

// mergeHearing combines all statuses into one record of who hears whom. A node's own status takes
// precedence over what other nodes know from its heartbeats.
func (f Facts) mergeHearing() hearing {
	h := make(hearing)
	for _, n := range slices.Backward(f.nodes()) {
		maps.Copy(h, n.Hears)
	}
	for _, n := range f.nodes() {
		if own, ok := n.Hears[n.ID]; ok {
			h[n.ID] = own
		} else if n.Members != nil {
			h[n.ID] = inferHeard(n)
		}
	}
	return h
}

// inferHeard returns the members that a node hears, if it does not list them, as a follower does not.
func inferHeard(st *proto.Status) (ids []string) {
	for _, m := range st.Members {
		if IsHeard(m) && (!m.Suspect || m.Links >= len(st.Members)) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// misses reports whether a node is known not to hear a member.
func (h hearing) misses(node, member string) bool {
	heard, known := h[node]
	return known && node != member && !slices.Contains(heard, member)
}

func (h hearing) isBroken(a, b string) bool { return h.misses(a, b) || h.misses(b, a) }

// runs reports whether a member answers, or any node hears it.
func (h hearing) runs(m proto.MemberStatus) bool {
	for node, heard := range h {
		if node == m.ID || slices.Contains(heard, m.ID) {
			return true
		}
	}
	return IsHeard(m)
}

// IsHeardByAny reports whether a status shows that any node hears the member with an id.
func IsHeardByAny(st *proto.Status, id string) bool {
	return Facts{Status: st}.mergeHearing().runs(proto.MemberStatus{ID: id, Suspect: true, HeardMS: -1})
}

// blame attributes the broken links among the running members. A member is cut off if several of its
// links are broken and the rest gives it no quorum, or if it is slow and has any broken link. blame
// returns the remaining broken links as pairs, since neither end is known to be at fault.
func (h hearing) blame(running []proto.MemberStatus, quorum int, speeds map[string]Speed,
) (cutOff []string, links [][2]string) {
	var others []string
	for _, m := range running {
		broken := 0
		for _, other := range running {
			if h.isBroken(m.ID, other.ID) {
				broken++
			}
		}
		if (broken > 1 && len(running)-broken < quorum) || (broken > 0 && speeds[m.ID].Slow) {
			cutOff = append(cutOff, m.ID)
			continue
		}
		for _, other := range others {
			if h.isBroken(m.ID, other) {
				links = append(links, [2]string{other, m.ID})
			}
		}
		others = append(others, m.ID)
	}
	return cutOff, links
}

func (f Facts) cutMembers() Finding {
	st, h := f.Status, f.mergeHearing()
	running := slices.DeleteFunc(slices.Clone(st.Members), func(m proto.MemberStatus) bool { return !h.runs(m) })
	cutOff, links := h.blame(running, st.Quorum, Speeds(f.nodes()...))

	var clauses []string
	if cutOff != nil {
		clauses = append(clauses, subject(f.names(cutOff...), "is", "are")+" cut off from other members")
	}
	for _, ends := range links {
		clauses = append(clauses, list(f.names(ends[:]...), " and ")+" are cut off from each other")
	}
	if unheard := f.members(func(m proto.MemberStatus) bool { return isSilent(m) && h.runs(m) }); clauses == nil &&
		unheard != nil { // Only a follower gets here: broken links of members were reported above.
		clauses = append(clauses, name(st.Addr, st.ID)+" is cut off from "+list(unheard, ", "))
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeCut, list(clauses, "; "),
		"Keep the nodes running. Check the named machines for pauses and CPU load, and their network in both directions"}
}

// uncallableMembers finds the members that work only through links which are open already, or which
// they dial themselves.
func (f Facts) uncallableMembers() Finding {
	var clauses []string
	for _, m := range f.Status.Members {
		var callers []string
		for _, n := range f.nodes() {
			if slices.Contains(n.Uncallable, m.ID) {
				callers = append(callers, n.Addr)
			}
		}
		if callers != nil {
			clauses = append(clauses, name(f.Addrs[m.ID], m.ID)+" runs, but accepts no connection from "+list(callers, ", "))
		}
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeUncallable, list(clauses, "; "),
		"Check its -advertise, its certificate and the firewall. Until then, the cluster may not recover from an outage"}
}

// mixedClusters finds addresses that lead to different clusters, whose nodes may never meet.
func (f Facts) mixedClusters() Finding {
	if len(f.Clusters) < 2 || f.conflicts() != (Finding{}) {
		return Finding{}
	}
	var clauses []string
	for id, addrs := range f.Clusters {
		clauses = append(clauses, id+" at "+list(addrs, ", "))
	}
	return Finding{AtRisk, causeMixed, "the addresses lead to different clusters: " + list(clauses, "; "),
		"Clients may write to either one. Correct their addresses, or stop the nodes of the wrong cluster"}
}
