package recovery

import (
	"fmt"
	"slices"
	"strings"
)

// This file decides how restored journals begin one cluster. See "Restores" in the comment of the
// package.

// isUnstarted reports whether a state has only restored files: no client is known to have seen it.
func (s State) isUnstarted() bool { return s.Digest != "" && s.Tip().IsAtRestore() }

// IsUnbound reports whether s is the state of a freshly restored journal, which has not taken part in
// founding a cluster yet.
func (s State) IsUnbound() bool { return len(s.Line) == 1 && s.isUnstarted() }

// yieldsToSameRestore reports whether a restored journal may follow a cluster that began with the same
// files. A journal that has already taken part in one founding follows another only after that other
// cluster has served clients.
func (s State) yieldsToSameRestore(next State) bool {
	return s.isUnstarted() && s.Digest == next.Digest && (s.IsUnbound() || !next.isUnstarted())
}

// absentMark begins the made-up id for the journal of a seed that was absent at a founding.
const absentMark = "ABSENT"

// AbsentJournal turns a random id into a placeholder id for the journal of an absent seed.
func AbsentJournal(id string) string { return absentMark + id[len(absentMark):] }

// IsAbsentJournal reports whether an id is one that AbsentJournal has made.
func IsAbsentJournal(id string) bool { return strings.HasPrefix(id, absentMark) }

// expectsRestored reports whether the cluster of s still expects a freshly restored journal to join,
// because the restore that began the cluster may be under way on other machines. Otherwise, restoring
// the same files again is an attempt to roll the cluster back.
func (s State) expectsRestored(journal string) bool {
	isOwn := func(listed string) bool { return listed == journal || IsAbsentJournal(listed) }
	return s.Line.IsFirstAfterRestore() || slices.ContainsFunc(Union(s.Groups), isOwn)
}

// isOvertaken reports whether s comes from a founding that has lost the race against another founding
// from the same restored files. Then s is not the newest state, whatever its revisions are.
func (s State) isOvertaken(offers []Reply) bool {
	return slices.ContainsFunc(offers, func(r Reply) bool {
		return s.yieldsToSameRestore(r.State) && !r.MayFollow(s)
	})
}

// holdersOfOtherData returns the nodes whose data prevents the restored node own from founding a
// cluster.
func holdersOfOtherData(own Reply, replies []Reply) []Reply {
	return slices.DeleteFunc(slices.Clone(replies), func(r Reply) bool {
		return r.State.Root == "" || own.MayFollow(r.State) && (r.State.isUnstarted() || r.State.Lists(own.Journal))
	})
}

// startRestored founds the first cluster of the restored node own, with a member for each seed. All
// nodes that answer are empty, or restored from the same files.
func startRestored(own Reply, before, now []Reply) StartStep {
	free := freeProcesses(now)
	next := &RecoveredCluster{From: own, Above: highestRev(now), Members: make(map[string]string), Regroups: true}
	founder := own.Journal
	for _, r := range now {
		switch {
		case !r.Seed && r.ID != own.ID:
		case r.Reading:
			return WaitFor(Obstacle{What: r.Addr + ", which reads its journal"})
		case free[r.Journal] == "":
			next.Absent = append(next.Absent, r.Addr)
		default:
			next.Members[r.Journal] = r.ID
			if r.State.IsUnbound() {
				founder = min(founder, r.Journal)
			}
		}
	}

	if len(next.Members) <= len(next.Absent) {
		return WaitFor(Obstacle{CanForce: true, What: fmt.Sprintf(
			"a majority of the nodes in -peers, to begin the restored cluster: start %s with -data-dir, and a journal that is empty or restored from the same files",
			strings.Join(next.Absent, ", "))})
	}
	return foundWithAll(own, founder, before, next)
}

// foundWithAll returns the step that founds the cluster next, if founder is this node's journal, and all
// members also answered without a tree in the previous round. Otherwise the node waits for the founder,
// or asks again.
func foundWithAll(own Reply, founder string, before []Reply, next *RecoveredCluster) StartStep {
	switch {
	case founder != own.Journal:
		return WaitFor(Obstacle{Founder: founder})
	case len(freeInBoth(before, next.Members)) < len(next.Members):
		return StartStep{Kind: StartConfirm}
	}
	return StartStep{Kind: StartRecover, Continue: next}
}
