package health

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/proto"
)

// This file decides whether a script may continue, for example by stopping the next node. Assess reports
// only the faults that nodes have already noticed, which can take a minute. A script needs positive
// evidence that the cluster works.

// Clearance tells a script whether it may continue, and if not, why.
type Clearance struct {
	OK        bool       `json:"ok"`
	State     State      `json:"state,omitempty"` // empty if there was no time to ask all nodes
	Obstacles []Obstacle `json:"obstacles"`
}

// Obstacle is a reason why a script has to wait.
type Obstacle struct {
	Cause string `json:"cause"` // the name of a Finding's cause, or one of the constants below
	Why   string `json:"why"`
	Node  string `json:"node,omitempty"` // the address of the node that lacks memory; empty for other causes
}

// The causes that only obstacles have.
const (
	ObstacleUnknownNode = "unknown-node"
	ObstacleLate        = "late"
	ObstacleNeeded      = "needed"
	obstacleChanging    = "changing"
	obstacleUnsynced    = "unsynced"
	obstacleSettings    = "settings"
	obstacleReleases    = "releases"
)

// IsFault reports whether the obstacle is a fault that the health verdict knows too. Other obstacles,
// such as a membership change in progress, only make a script wait.
func (o Obstacle) IsFault() bool {
	return !slices.Contains([]string{
		ObstacleUnknownNode, ObstacleLate, ObstacleNeeded, obstacleChanging, obstacleUnsynced, obstacleSettings,
		obstacleReleases,
	}, o.Cause)
}

// IsSameFault reports whether two obstacles describe one fault, perhaps in other words. Each node's lack
// of memory is a fault of its own, so "doozerd roll" can see whether its restarts leave more or fewer
// nodes short of memory.
func (o Obstacle) IsSameFault(other Obstacle) bool {
	return o.Cause == other.Cause && o.Node == other.Node
}

// IsRotation reports whether an obstacle is an unfinished rotation of secrets or CAs.
func (o Obstacle) IsRotation() bool { return o.Cause == causeRotation.Name }

// IsTiming reports whether an obstacle is that the members' timing differs.
func (o Obstacle) IsTiming() bool { return o.Cause == causeTiming.Name }

// IsRestarts reports whether an obstacle is a member that keeps restarting.
func (o Obstacle) IsRestarts() bool { return o.Cause == causeRestarts.Name }

// IsRefusals reports whether an obstacle is that full nodes have refused clients.
func (o Obstacle) IsRefusals() bool { return o.Cause == causeRefuses.Name }

// FitsDeadMember reports whether a dead member causes such an obstacle, sooner or later.
func (o Obstacle) FitsDeadMember() bool {
	return slices.Contains([]string{causeSilent.Name, causeSlot.Name, causeJournalBehind.Name}, o.Cause)
}

// FitsDeadBackup reports whether a dead backup causes such an obstacle.
func (o Obstacle) FitsDeadBackup() bool { return o.Cause == causeBackup.Name }

// obstacles is a list without duplicates.
type obstacles []Obstacle

func (all *obstacles) add(cause, why string) { all.addOnce(Obstacle{Cause: cause, Why: why}) }

func (all *obstacles) addOnce(o Obstacle) {
	if !slices.Contains(*all, o) {
		*all = append(*all, o)
	}
}

// VerifyCluster returns nil only if the whole cluster is healthy, and no change is under way. Programs that
// reject their files are no obstacle.
func VerifyCluster(f Facts, syncs *Syncs) []Obstacle {
	var found obstacles
	verdict := Assess(f)
	for _, finding := range verdict {
		if finding.Cause == causeMemory { // Each node's shortage is an obstacle: see IsSameFault.
			for _, shortage := range f.memoryShortages() {
				found.addOnce(shortage)
			}
		} else if finding.State != Well && finding.Cause != causeRejected {
			found.add(finding.Name, finding.Why)
		}
	}
	if f.Status == nil {
		return found
	}

	found.checkMembers(f, syncs, nil)
	versions := make(map[string]bool)
	for _, n := range f.nodes() {
		found.checkNode(n, syncs)
		if n.Etcd != nil && !n.Etcd.Serves && n.Etcd.Problem == "" {
			found.add(obstacleChanging, "etcd's port at "+name(n.Addr, n.ID)+" is starting")
		}
		if why := PendingSettings(n, verdict.State()); why != "" {
			found.add(obstacleSettings, why)
		}
		if n.Settings != nil && n.Settings.Unknown {
			found.add(obstacleSettings, n.Addr+" cannot read its settings in time")
		}
		versions[n.Version] = true
	}
	if len(versions) > 1 {
		found.add(obstacleReleases, "the nodes run different releases: "+list(slices.Collect(maps.Keys(versions)), ", "))
	}
	return found
}

// VerifyStop returns nil only if the nodes in stopping may stop: all other members answer, hear each
// other, sync, and are a quorum. Other faults are no obstacle, because the restart may be their fix.
// Differing trees are an obstacle, since a node with the right tree could return with the wrong one.
//
// The members in excused count as stopped. A follower only needs a working quorum.
func VerifyStop(f Facts, syncs *Syncs, stopping, excused []string) []Obstacle {
	if f.Status == nil {
		return VerifyCluster(f, syncs)
	}
	var found obstacles
	if !f.areFollowers(stopping) || !f.hasWorkingQuorum(syncs) {
		found.checkMembers(f, syncs, slices.Concat(stopping, excused))
	}
	if differs := f.differingTrees(); differs != (Finding{}) && !f.areOdd(stopping) {
		found.add(differs.Name, differs.Why)
	}
	return found
}

// areFollowers reports whether the nodes with these ids are mere followers: no node counts on their
// votes or their journals.
func (f Facts) areFollowers(ids []string) bool {
	var journals []string
	for _, n := range f.nodes() {
		isMember := func(m proto.MemberStatus) bool { return slices.Contains(ids, m.ID) }
		if slices.ContainsFunc(n.Members, isMember) || slices.Contains(ids, n.ID) && (n.Member || n.Joining) {
			return false
		}
		journals = append(journals, slices.Concat(journalGroups(recoveryOf(n))...)...)
	}
	return !slices.ContainsFunc(f.nodes(), func(n *proto.Status) bool {
		return slices.Contains(ids, n.ID) && slices.Contains(journals, recoveryOf(n).Journal)
	})
}

// hasWorkingQuorum reports whether a quorum of the members has just synced a new change.
func (f Facts) hasWorkingQuorum(syncs *Syncs) bool {
	f = f.withBestView()
	working := f.members(func(m proto.MemberStatus) bool { return syncs.HasSynced(m.ID) })
	return HearsMajority(f.Status) && len(working) >= f.Status.Quorum
}

// areOdd reports whether every node in ids is known to have a tree that differs from the majority's.
func (f Facts) areOdd(ids []string) bool {
	for _, id := range ids {
		if !slices.ContainsFunc(f.nodes(), func(st *proto.Status) bool { return st.Trees.IsOdd(id) }) {
			return false
		}
	}
	return true
}

// checkMembers adds obstacles unless the members that keep running work and form a quorum. During a
// membership change the nodes have different lists of members, so each list is checked.
func (all *obstacles) checkMembers(f Facts, syncs *Syncs, stopping []string) {
	f = f.withBestView()
	for _, view := range f.nodes() {
		if stays := view.Member && !slices.Contains(stopping, view.ID); stays || view == f.Status {
			all.checkQuorum(f, view, syncs, stopping)
			for _, group := range journalGroups(recoveryOf(view)) {
				all.checkJournals(f, group, syncs, stopping)
			}
		}
	}
}

// checkQuorum checks the members in one node's view.
func (all *obstacles) checkQuorum(f Facts, view *proto.Status, syncs *Syncs, stopping []string) {
	nodes, h := f.nodes(), f.mergeHearing()
	staying := 0
	var answering []string
	for _, m := range view.Members {
		if slices.Contains(stopping, m.ID) {
			continue
		}
		staying++
		i := slices.IndexFunc(nodes, func(n *proto.Status) bool { return n.ID == m.ID })
		if i < 0 {
			all.add(causeSilent.Name, name(f.Addrs[m.ID], m.ID)+" does not answer")
			continue
		}
		all.checkNode(nodes[i], syncs)
		for _, other := range answering {
			if h.isBroken(m.ID, other) {
				all.add(causeCut.Name, list(f.names(m.ID, other), " and ")+" are cut off from each other")
			}
		}
		answering = append(answering, m.ID)
	}
	if staying < view.Quorum {
		all.add(ObstacleNeeded, fmt.Sprintf("%s would remain, and a quorum is %d", count(staying, "member"), view.Quorum))
	}
}

// journalGroups returns the ids of the journals in each group of which a write needs a quorum.
func journalGroups(r *proto.RecoveryStatus) [][]string {
	if r.Groups != nil {
		return r.Groups
	}
	var ids []string
	for _, j := range r.Journals {
		ids = append(ids, j.ID)
	}
	return [][]string{ids}
}

// checkJournals adds an obstacle if no quorum of a group of journals would keep working, unless there
// already is an obstacle. A journal can belong to the group although its node is not a member.
func (all *obstacles) checkJournals(f Facts, journals []string, syncs *Syncs, stopping []string) {
	working := 0
	for _, id := range journals {
		if slices.ContainsFunc(f.nodes(), func(n *proto.Status) bool {
			return recoveryOf(n).Journal == id && syncs.HasSynced(n.ID) && !slices.Contains(stopping, n.ID)
		}) {
			working++
		}
	}
	if isExplained := len(*all) > 0; !isExplained && len(journals) > 0 && working <= len(journals)/2 {
		all.add(ObstacleNeeded, fmt.Sprintf("%d of %s would remain, which is no quorum", working, count(len(journals), "journal")))
	}
}

// checkNode checks that a node which has answered makes progress, and will continue to.
func (all *obstacles) checkNode(n *proto.Status, syncs *Syncs) {
	switch who, r := name(n.Addr, n.ID), recoveryOf(n); {
	case n.Leaving:
		all.add(obstacleChanging, who+" is shutting down")
	case n.Joining:
		all.add(obstacleChanging, who+" is becoming a member")
	case r.Closed != "":
		all.add(causeWaits.Name, r.Closed)
	case syncs.HasSynced(n.ID):
	case r.Own == nil && r.Journal == "":
		all.add(obstacleUnsynced, who+" has applied no new change")
	default:
		all.add(obstacleUnsynced, "the journal of "+who+" has synced no new change")
	}
}

// PendingSettings says how a node's files differ from the settings that it runs with, or returns "". It
// asks for no restart of a cluster that is down, where the node's memory may have the newest data.
//
// Pending settings are not a Finding: scripts change the files of all nodes, and then wait for Well
// before each restart.
func PendingSettings(st *proto.Status, cluster State) string {
	switch s := st.Settings; {
	case s == nil:
	case s.Invalid:
		return st.Addr + " could not restart with its settings on disk: run doozerd -check there"
	case len(s.Pending) > 0 && cluster == Down:
		return st.Addr + " does not run with these settings on disk yet: " + list(s.Pending, ", ")
	case len(s.Pending) > 0:
		return st.Addr + " needs a restart, because settings on disk have changed: " + list(s.Pending, ", ")
	}
	return ""
}
