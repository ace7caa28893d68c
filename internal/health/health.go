// Package health answers the question "is the cluster up, and if not, why". Assess is the only place
// that decides it, in every phase of a node's life. "doozer status", the web UI's banner,
// /readyz?verbose, the metrics, the alerts and the service manager show its words unchanged.
//
// The words contain no figure that changes while a fault lasts, such as an age: they are labels of a
// metric, where each new text is a new series.
package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/proto"
)

// State is the overall health of a cluster.
type State string

// The states, from best to worst.
const (
	Well   State = "well"
	AtRisk State = "at risk" // clients are served, but a person should act
	Down   State = "down"    // writes do not work
)

// Rank returns 0 for Well, 1 for AtRisk and 2 for Down.
func (s State) Rank() int { return slices.Index([]State{Well, AtRisk, Down}, s) }

// Finding is one fact about a cluster's health.
type Finding struct {
	State State `json:"state"`
	Cause
	Why  string `json:"why"`  // what was found, as a clause without a full stop
	Cure string `json:"cure"` // what to do, without a full stop
}

// String returns the finding as one line.
func (f Finding) String() string { return string(f.State) + ": " + f.Why + ". " + f.Cure + "." }

// Verdict has one finding at least, and at most one for each cause. The worst comes first.
type Verdict []Finding

// State returns the state of the worst finding.
func (v Verdict) State() State { return v[0].State }

// Lines returns a line for each finding.
func (v Verdict) Lines() (lines []string) {
	for _, f := range v {
		lines = append(lines, f.String())
	}
	return lines
}

// String returns all findings in one line.
func (v Verdict) String() string { return strings.Join(v.Lines(), " ") }

// Facts is what an observer knows. With the zero Facts, no node answers.
type Facts struct {
	// Status is the status of a node that has a tree, and so reports on the members, the journals and the
	// backups. It is nil if no such node has answered.
	Status *proto.Status
	// Others are the statuses of further nodes. Assess relies on the best connected member among Status
	// and Others, so their order only breaks ties.
	Others []*proto.Status
	// Addrs has the addresses of the registered nodes, by id.
	Addrs map[string]string
	// Clusters has the addresses that the observer was given, by the id of the cluster that answers.
	Clusters map[string][]string
	// Slots are the files of /ctl/cal.
	Slots []Slot
	// Busiest returns the client that causes most of the load, or "". It asks all nodes, so it is
	// called only if a member is slow. It may be nil, and names clients only to administrators and monitors.
	Busiest func() string
	// OtherRejections returns the rejections at the nodes whose statuses the observer lacks. It may be nil, and is
	// not called without a quorum.
	OtherRejections func() []proto.Rejection

	// Waiting are nodes that serve no clients yet. Assess uses them only if Status is nil.
	Waiting []Wait
	// Certificates belong to nodes that return no status, and Now is the time for checking their expiry.
	// Assess uses them only if Status is nil.
	Certificates []proto.CertificateStatus
	Now          time.Time
	// Stuck is why the observer's own node has a tree, but returns no status.
	Stuck error
}

// Slot is a place for a member.
type Slot struct {
	Name string
	ID   string // the id of the node in the slot, or "" if the slot is free
}

// Assess returns the verdict on a cluster.
func Assess(f Facts) Verdict {
	f = f.withBestView()
	switch {
	case f.Stuck != nil:
		return Verdict{{Down, causeStuck, "this node does not report its state: " + f.Stuck.Error(),
			"Ask another node. Restart this one only if the others have quorum without it. " +
				"Unless its machine was frozen or out of memory, report a bug with its log"}}
	case f.Status == nil && len(f.Waiting) == 0:
		return Verdict{cmp.Or(f.certificates(), Finding{Down, causeUnreachable, "all nodes are unreachable",
			"Start the nodes. If they run, check the addresses, the network and the certificates"})}
	case f.Status == nil:
		return collect(f.certificates(), waiting(f.Waiting))
	case recoveryOf(f.Status).Closed != "":
		own := NewWait(f.Status.Addr, ForJournals(f.Status.Recovery.Closed))
		return collect(f.certificates(), waiting([]Wait{own}))
	case !HearsMajority(f.Status):
		// Journals and backups cannot report without a majority, so their silence means nothing.
		return collect(f.certificates(), f.oldRelease(Down), f.noMajority(), f.conflicts(), f.mixedClusters(),
			f.failedJournals(), f.differingTrees(), f.unconfirmedTrees(), f.contradictions())
	}

	found := collect(f.conflicts(), f.mixedClusters(), f.certificates(),
		f.differingTrees(), f.unconfirmedTrees(), f.contradictions(),
		f.notDurable(), f.slowNetwork(), f.oldRelease(AtRisk),
		f.silentMembers(), f.restartingMembers(), f.cutMembers(), f.uncallableMembers(), f.failedLookups(),
		f.lostWrites(), f.lowRevisions(), f.emptySlots(), f.failedJournals(),
		f.lateJournals(), f.missingJournals(), f.fullTree(), f.refusingNodes(), f.failedEtcdPorts(),
		f.lateBackups(), f.laggingNodes(), f.slowMembers())
	if len(found) == 0 {
		found = collect(f.suspectMajority())
	}
	// The following findings can last for days. They are added last, so that they do not suppress
	// suspectMajority.
	found = append(found, collect(f.nodesWithoutMemory(), f.newJournals(), f.differingTiming(), f.unfinishedRotation(),
		f.rejectedFiles())...)
	if len(found) == 0 {
		return Verdict{f.well()}
	}
	return found
}

// collect returns the findings that are not zero, the worst first.
func collect(all ...Finding) Verdict {
	all = slices.DeleteFunc(all, func(f Finding) bool { return f == Finding{} })
	slices.SortStableFunc(all, func(a, b Finding) int { return b.State.Rank() - a.State.Rank() })
	return all
}

// recoveryOf returns a node's state of recovery. It is zero for a node that does not report it.
func recoveryOf(st *proto.Status) *proto.RecoveryStatus {
	return cmp.Or(st.Recovery, new(proto.RecoveryStatus))
}
