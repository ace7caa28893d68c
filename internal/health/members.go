package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/proto"
)

// This file has the findings about members and slots. Each function returns the zero Finding if it
// finds nothing.

// silence is how long a suspected member may stay unheard, and still count as alive.
const silence = time.Second

// IsHeard reports whether a node heard a member recently, so that the member counts as alive. That is
// always true for a member that consensus does not suspect, because with a long -fill timeout,
// heartbeats are seconds apart.
func IsHeard(m proto.MemberStatus) bool { return IsHeardWithin(m, silence) }

// IsHeardWithin reports whether a member is not suspected, or its last message is more recent than
// limit.
func IsHeardWithin(m proto.MemberStatus, limit time.Duration) bool {
	return !m.Suspect || m.HeardMS >= 0 && m.HeardMS < limit.Milliseconds()
}

// HearsMajority reports whether a node hears a majority of members that can take part in writes.
func HearsMajority(st *proto.Status) bool { return margin(st) >= 0 }

// Responsive returns how many members a node does not suspect of having failed. Readiness and the alert
// DoozerNoQuorum need a quorum of them.
//
// That is stricter than HearsMajority, and reacts sooner: consensus suspects a member after -fill.
// Sending clients elsewhere for a moment costs little, while "down" calls a person. In between the
// verdict is "at risk": see suspectMajority.
func Responsive(st *proto.Status) (n int) {
	for _, m := range st.Members {
		if !m.Suspect {
			n++
		}
	}
	return n
}

// margin returns how many more members the cluster can lose. It is negative without a majority.
func margin(st *proto.Status) int {
	working := 0
	for _, m := range st.Members {
		if IsHeard(m) && !isIsolated(st, m) {
			working++
		}
	}
	return working - st.Quorum
}

// isIsolated reports whether a member is suspected, and has two-way connections to fewer members than a
// quorum. m.Suspect alone proves nothing, since even a brief pause sets it.
func isIsolated(st *proto.Status, m proto.MemberStatus) bool { return m.Suspect && m.Links < st.Quorum }

// members returns the names of the members for which a condition holds.
func (f Facts) members(matches func(proto.MemberStatus) bool) (names []string) {
	for _, m := range f.Status.Members {
		if matches(m) {
			names = append(names, name(f.Addrs[m.ID], m.ID))
		}
	}
	return names
}

// names returns the names of nodes.
func (f Facts) names(ids ...string) (names []string) {
	for _, id := range ids {
		names = append(names, name(f.Addrs[id], id))
	}
	return names
}

func isSilent(m proto.MemberStatus) bool { return !IsHeard(m) }

// describeMargin says how many more members the cluster can lose. The text follows the description of a
// fault, and mentions the quorum first, so that the fault does not read as an outage.
func (f Facts) describeMargin() string {
	if n := margin(f.Status); n > 0 {
		return "the cluster still has quorum, and can lose " + count(n, "more member")
	}
	return "the cluster still has quorum; one more failure would stop writes"
}

// describeTolerance says how many members a cluster without a fault can lose.
func (f Facts) describeTolerance() string {
	switch n := margin(f.Status); {
	case n > 0:
		return ", and the cluster survives the loss of " + count(n, "member")
	case len(f.Status.Members) < 3:
		return " (fault tolerance needs 3)"
	}
	return ""
}

// ToleranceWarning returns a clause for a cluster of two members, which needs both for each write. It returns ""
// for any other size: a single node is usually meant to be alone, and the tree does not record a planned size.
func ToleranceWarning(st *proto.Status) string {
	if len(st.Members) != 2 {
		return ""
	}
	return "one more failure would stop writes: the cluster has only 2 members, and fault tolerance needs 3"
}

func (f Facts) noMajority() Finding {
	st := f.Status
	lost := f.members(func(m proto.MemberStatus) bool { return isSilent(m) || isIsolated(st, m) })
	found := Finding{Down, causeNoMajority,
		fmt.Sprintf("%s has lost quorum, so writes fail: %s unreachable or cut off",
			name(st.Addr, st.ID), subject(lost, "is", "are")),
		"Do not restart a running node: its memory may have the newest data. "}
	switch r := recoveryOf(st); {
	case r.Awaits != "":
		found.Cure += "The latest writes may be only at " + r.Awaits + ": " + status.HowToContinue
	case r.On:
		found.Cure += "Start the missing members with their data directories, or repair the network"
	default:
		found.Cure += "Repair the network. If the missing members have exited, restore a new cluster from a snapshot " +
			"of this node, since there are no journals"
	}
	return found
}

func (f Facts) silentMembers() Finding {
	h := f.mergeHearing()
	silent := f.members(func(m proto.MemberStatus) bool { return !h.runs(m) })
	if silent == nil {
		return Finding{}
	}
	var addrs []string
	for _, m := range f.Status.Members {
		if !h.runs(m) {
			addrs = append(addrs, f.Addrs[m.ID])
		}
	}
	return Finding{AtRisk, causeSilent, subject(silent, "is", "are") + " unreachable, but " + f.describeMargin(),
		f.unlessInConflict(addrs,
			"Start the node, or repair its network. "+
				"If it is permanently lost, replace it, or run doozer members remove")}
}

// cureOldRelease is the advice if nodes refuse each other because some of them are too old.
const cureOldRelease = "Stop all nodes and start them with the new release, or run " + supported.Oldest +
	" on all of them first. Do not force a quorum, and remove no member"

// oldRelease returns a finding if a member is silent while other nodes are too old for this release. That
// member may run, and refuse them.
func (f Facts) oldRelease(state State) Finding {
	var old []string
	for _, n := range f.nodes() {
		if supported.Check(n.Addr, n.Version) != nil {
			old = append(old, name(n.Addr, n.ID)+" runs "+n.Version)
		}
	}
	if old == nil || f.members(isSilent) == nil {
		return Finding{}
	}
	return Finding{state, causeOldRelease,
		list(old, ", ") + ", so a member that runs a release after " + supported.Oldest + " stays out of the cluster",
		cureOldRelease}
}

func (f Facts) restartingMembers() Finding {
	var addrs []string
	for _, n := range f.nodes() {
		addrs = append(addrs, n.Restarting...)
	}
	if addrs == nil {
		return Finding{}
	}
	slices.Sort(addrs)
	return Finding{AtRisk, causeRestarts, subject(slices.Compact(addrs), "keeps", "keep") + " restarting",
		"Read in the node's log why it ends. Look for a lack of memory, and for a failing liveness probe"}
}

// suspectMajority returns a finding if so many members answer late that the others are not a quorum.
func (f Facts) suspectMajority() Finding {
	suspect := f.members(func(m proto.MemberStatus) bool { return m.Suspect })
	if Responsive(f.Status) >= f.Status.Quorum {
		return Finding{}
	}
	return Finding{AtRisk, causeSlow, subject(suspect, "is", "are") + " so slow that the others have no quorum",
		"If this lasts, check the members' CPU load and network"}
}

func (f Facts) emptySlots() Finding {
	var empty []string
	for _, s := range f.Slots {
		if s.ID == "" || f.Addrs[s.ID] == "" { // without an address, a node is no member
			empty = append(empty, s.Name)
		}
	}
	if empty == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeSlot,
		byNumber(len(empty), "slot ", "slots ") + subject(empty, "has", "have") + " no node, but " + f.describeMargin(),
		"Start a node, or remove the slot with doozer members remove"}
}

// well describes a cluster without a fault, and says what protects its data.
func (f Facts) well() Finding {
	n, r := len(f.Status.Members), recoveryOf(f.Status)
	clauses := []string{count(n, "member") + byNumber(n, " works", " work") + f.describeTolerance()}
	if r.On {
		clauses = append(clauses, "the journals are up to date")
	} else {
		clauses = append(clauses, "there are no journals")
	}
	if len(r.Backups) > 0 {
		clauses = append(clauses, byNumber(len(r.Backups), "the backup is", "the backups are")+" up to date")
	} else {
		clauses = append(clauses, "no backup has reported")
	}
	return Finding{Well, causeNone, strings.Join(clauses, "; "), "No fault was found"}
}
