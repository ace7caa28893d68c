package recovery_test

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

const (
	simSilent = 3000 // how long a member may be silent before the others remove it
	simStale  = 3000 // how long a change of the groups may take
	simLease  = 1000 // of a session
)

// statusOf returns what n knows about the members and their journals.
func (w *simWorld) statusOf(n *simNode) *recovery.Status {
	v, s := n.tree.view(), n.tree.now().about.status
	s.Settled = len(n.tree.of.configsAfter(v.Applied())) == 1 || w.unsettled
	_, rev := v.Get(ctl.Journals)
	s.Stale = w.Now-n.tree.of.timeOf(rev) > simStale
	for i, id := range n.tree.now().about.members {
		if m := w.nodes[id]; m != nil && !m.dead && w.connected(n.host, m.host) {
			s.Heard = append(s.Heard, s.Members[i])
		}
	}
	s.OnDisk = s.OnDisk || w.eagerGroup
	s.RecordDurable = s.RecordDurable || w.early
	_, rev = v.Get(ctl.Begun)
	s.OldLocksExpired = w.Now-n.tree.of.timeOf(rev) > simLease
	return &s
}

// timeOf returns when a revision was agreed on.
func (c *simCluster) timeOf(rev int64) int {
	i, _ := slices.BinarySearchFunc(c.log, rev, func(s *simState, rev int64) int { return int(s.view.Applied() - rev) })
	return c.log[min(i, len(c.log)-1)].at
}

// keepGroups takes n's next step about the groups and its slot.
func (w *simWorld) keepGroups(n *simNode) {
	v := n.tree.view()
	about := n.tree.now().about
	member := slices.Contains(about.members, n.id)
	me := recovery.Candidate{Journal: n.host.journal, Saved: recovery.SavedBy(v, n.host.journal) > 0, Member: member}
	old := ""
	for _, slot := range about.slots {
		if slot.ID == "" || slot.ID == n.id || member {
			continue
		}
		if journal := recovery.JournalOf(v, slot.ID); journal == n.host.journal ||
			about.addrs[slot.ID] == n.host.addr() {
			old = slot.ID
			me.Replaces, me.Old = true, recovery.JournalOf(v, old)
		}
	}

	next := recovery.NextStep(w.statusOf(n), &me)
	if len(about.status.Groups) == 0 && !member { // recovery is off
		if slot, ok := registry.SlotOf(v, old); ok {
			w.propose(n, []store.Step{setStep(v, slot.Path, n.id)})
		}
		return
	}

	var steps []store.Step
	enter := func(phase ctl.Phase) {
		steps = append(steps, setStep(v, ctl.Begun, string(ctl.FormatBegun(recovery.FoundingAt(v, phase)))))
	}
	switch next.Do {
	case recovery.Nothing, recovery.Wait:
		return
	case recovery.TurnOn:
		if w.rnd.IntN(100) > 0 {
			return
		}
		enter(ctl.PhaseRecorded)
		for _, slot := range registry.Slots(v) {
			steps = append(steps, store.Step{Kind: store.Set, Path: slot.Path, Value: []byte(slot.ID), Rev: slot.Rev})
		}
	case recovery.WriteRecord:
		enter(ctl.PhaseRecorded)
	case recovery.Serve:
		enter(ctl.PhaseServing)
	case recovery.Grant:
		enter(ctl.PhaseGranting)
	case recovery.DeleteSlot:
		slot := about.slots[slices.IndexFunc(about.slots, isSurplus)]
		steps = append(steps, store.Step{Kind: store.Del, Path: slot.Path, Rev: slot.Rev})
	case recovery.TakeSlot:
		slot, ok := registry.SlotOf(v, old)
		if !ok {
			return
		}
		steps = append(steps, setStep(v, slot.Path, n.id))
	}

	if next.Groups != nil {
		if w.rnd.IntN(w.changeTime) > 0 {
			return
		}
		w.changes++
		steps = append(steps, setStep(v, ctl.Journals, string(recovery.FormatGroups(next.Groups))))
	}
	w.propose(n, withChecks(v, steps))
}

// withChecks adds checks that the groups and all slots are as in v.
func withChecks(v store.View, steps []store.Step) []store.Step {
	_, rev := v.Get(ctl.Journals)
	steps = append(steps, store.Step{Kind: store.Check, Path: ctl.Journals, Rev: max(rev, store.Missing)})
	for _, slot := range registry.Slots(v) {
		steps = append(steps, store.Step{Kind: store.Check, Path: slot.Path, Rev: slot.Rev})
	}
	return steps
}

func isSurplus(slot registry.Slot) bool { return recovery.IsSurplusSlot(slot.Path) }

// removeSilent gives the slot of a member that has been silent for long to a spare. Some nodes
// free the slot instead: see freesSlots.
func (w *simWorld) removeSilent(n *simNode) {
	for _, slot := range n.tree.now().about.slots {
		m := w.nodes[slot.ID]
		if slot.ID == "" || m != nil && w.isHeard(n, m) || w.rnd.IntN(20) > 0 {
			continue
		}
		if w.freesSlots(n) {
			w.release(n, slot.ID)
		} else {
			w.replace(n, slot)
		}
		return
	}
}

// freesSlots reports whether a node lets the members shrink when one stops or is silent. All do while
// recovery is off. The olderHosts always do, and so make the states that old journals can have.
func (w *simWorld) freesSlots(n *simNode) bool {
	return n.host.place < w.olderHosts || !recovery.IsOn(n.tree.view())
}

// replace gives a slot to a spare, if there is one and the groups allow it.
func (w *simWorld) replace(n *simNode, slot registry.Slot) {
	v, about := n.tree.view(), n.tree.now().about
	for _, h := range w.hosts {
		m := h.node
		if m == nil || about.addrs[m.id] == "" || slices.Contains(about.members, m.id) ||
			!w.connected(n.host, h) || recovery.SavedBy(v, h.journal) == 0 {
			continue
		}
		if w.changeMembers(n, append(journalsWithout(v, slot.ID), h.journal), setStep(v, slot.Path, m.id)) {
			return
		}
	}
}

// changeSlots has an operator delete a slot, or add one for a spare.
func (w *simWorld) changeSlots(h *simHost) {
	n := h.node
	if n == nil || n.tree.of == nil || !n.tree.now().serving || !recovery.IsOn(n.tree.view()) {
		return
	}
	v, slots := n.tree.view(), n.tree.now().about.slots
	if len(slots) < len(w.hosts) && w.rnd.IntN(2) == 0 {
		w.propose(n, []store.Step{setStep(v, ctl.SlotFile(fmt.Sprint("added", w.Now)), "")})
		return
	}

	slot := slots[w.rnd.IntN(len(slots))]
	var try func(left int)
	try = func(left int) {
		deletion := store.Step{Kind: store.Del, Path: slot.Path, Rev: slot.Rev}
		if !n.dead && left > 0 && !w.changeMembers(n, journalsWithout(n.tree.view(), slot.ID), deletion) {
			w.After(simTick, func() { try(left - 1) })
		}
	}
	try(40)
}

// journalsWithout returns the journals of the members except for one.
func journalsWithout(v store.View, id string) []string {
	others := slices.DeleteFunc(registry.Members(v), func(other string) bool { return other == id })
	return recovery.JournalsOf(v, others)
}

// changeMembers writes a step after which the members have these journals. It reports whether the
// groups allow that. Otherwise it may add a group.
func (w *simWorld) changeMembers(n *simNode, journals []string, step store.Step) bool {
	v := n.tree.view()
	switch next := w.statusOf(n).Change(journals); {
	case next.Do == recovery.Nothing || w.freeLeave:
		w.propose(n, withChecks(v, []store.Step{step}))
		return true
	case next.Do == recovery.AddGroup && w.rnd.IntN(w.changeTime) == 0:
		w.changes++
		w.propose(n, withChecks(v, []store.Step{setStep(v, ctl.Journals, string(recovery.FormatGroups(next.Groups)))}))
	}
	return false
}

// isHeard reports whether a member does not count as silent.
func (w *simWorld) isHeard(n, m *simNode) bool {
	if m.dead {
		return w.Now-m.ended < simSilent
	}
	return w.connected(n.host, m.host) || w.rnd.IntN(5) > 0
}

// release frees the slot of a node, if the groups allow the rest. It reports whether they do.
func (w *simWorld) release(n *simNode, id string) bool {
	v := n.tree.view()
	slot, has := registry.SlotOf(v, id)
	return !has || w.changeMembers(n, journalsWithout(v, id), setStep(v, slot.Path, ""))
}
