package membership

import (
	"cmp"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// While recovery is on, spares take over slots before a member stops, if that stop would cost quorum.
// This file only decides which spare takes which slot. departure.chooseEnd says when, and replace.go
// writes the steps.
//
// The steps are those of every change of the members: add a journal group, write the slot, remove
// the first group. Each follows from the tree alone. So members that stop together continue the
// same change, and a power cut between two steps leaves a state that a recovery can handle.

const (
	// spareDelay is how long a member that stops waits before it begins a change. In that time the
	// other members confirm that they stay, or the spares announce that they stop, too.
	spareDelay = 500 * time.Millisecond

	// spareTimeout is how long a node that stops waits for a silent spare, for silent members, and
	// for a change of the groups that it cannot continue itself.
	spareTimeout = 2 * time.Second
)

// spareChange gives a slot to a spare.
type spareChange struct {
	slot  registry.Slot
	spare consensus.ID // the spare that gets the slot; "": no change is possible
	ended bool         // the member in the slot has stopped or is silent, so the change also unregisters it
}

// sparePlan is what a node that stops can do about the journal groups.
type sparePlan struct {
	registered bool        // a spare with a journal is registered, and is not leaving
	hasSpare   bool        // this node has recently heard a spare that is not leaving
	change     spareChange // the change to begin, or to continue if there are two groups

	changing  bool // a change of the journal groups is under way, or not on disk yet
	joint     bool // an old and a new journal group exist, as in Raft's joint consensus
	complete  bool // the change can be completed, by dropping the old journal group
	unused    bool // the change can be undone, by dropping the new journal group
	abandoned bool // the change can be undone, and the spare that it was meant for is gone
}

// planSpares returns the plan of the node self. It is empty if recovery is off, or that node has no
// journal.
func planSpares(c *Cluster, self consensus.ID) sparePlan {
	v, s := c.View, statusOf(c.View)
	if len(s.Groups) == 0 || recovery.JournalOf(v, self) == "" {
		return sparePlan{}
	}

	spares := stayingSpares(c)
	p := sparePlan{hasSpare: len(spares) > 0, joint: len(s.Groups) > 1}
	for id := range registry.Nodes(v) {
		p.registered = p.registered || isSpare(v, id)
	}
	p.changing = p.joint || !s.OnDisk
	candidates := append(missingMembers(c, self), self)
	if p.joint {
		inNext := func(id consensus.ID) bool { return slices.Contains(s.Groups[1], recovery.JournalOf(v, id)) }
		spares = slices.DeleteFunc(spares, func(f consensus.MemberInfo) bool { return !inNext(f.ID) })
		candidates = slices.DeleteFunc(append(candidates, leavingMembers(v)...), inNext)

		end := endOfChange(c).Do
		p.complete, p.unused = end == recovery.KeepNew, end == recovery.KeepOld
		p.abandoned = p.unused && len(spares) == 0 && len(recovery.Union(s.Groups)) > len(s.Groups[0])
	}
	if len(candidates) == 0 || s.Free > 0 { // a spare takes a free slot by itself
		return p
	}

	old := candidates[0]
	spares = slices.DeleteFunc(spares, func(f consensus.MemberInfo) bool { return !isInTouch(&f, &c.Info) })
	slot, ok := registry.SlotOf(v, old)
	if ok {
		p.change = spareChange{slot, bestSpare(v, spares, old), slices.Contains(missingMembers(c, self), old)}
	}
	return p
}

// endOfChange returns the step that reduces two journal groups to one now, if possible: KeepNew or
// KeepOld.
func endOfChange(c *Cluster) recovery.Step {
	s := statusOf(c.View)
	s.Settled, s.Stale = len(c.Configs) == 1, true
	return recovery.NextStep(s, &recovery.Candidate{Member: true})
}

// stayingSpares returns the spares with journals that were heard lately, and are not leaving.
func stayingSpares(c *Cluster) []consensus.MemberInfo {
	return slices.DeleteFunc(slices.Clone(c.Followers), func(f consensus.MemberInfo) bool {
		return !isSpare(c.View, f.ID) || f.Suspect && c.Now-f.Heard > int64(spareTimeout)
	})
}

// missingMembers returns the other members that have stopped or are silent. The one that has been
// silent for longest comes first.
func missingMembers(c *Cluster, self consensus.ID) (ids []consensus.ID) {
	byHeard := func(a, b consensus.MemberInfo) int { return cmp.Compare(a.Heard, b.Heard) }
	for _, m := range slices.SortedStableFunc(slices.Values(c.Members), byHeard) {
		if m.ID != self && (registry.HasStopped(c.View, m.ID) || !isInTouch(&m, &c.Info)) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// leavingMembers returns the members that have stopped, or are about to.
func leavingMembers(v store.View) []consensus.ID {
	return slices.DeleteFunc(registry.Members(v), func(id consensus.ID) bool {
		return registry.Entry(v, id, ctl.Leaving) == ""
	})
}
