package recovery_test

import (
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
	s.OnDisk = s.OnDisk || w.eagerGroup
	s.Kept = s.Kept || w.early
	_, rev = v.Get(ctl.Begun)
	s.Served = w.Now-n.tree.of.timeOf(rev) > simLease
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
	switch next.Do {
	case recovery.Nothing, recovery.Wait:
		return
	case recovery.TurnOn:
		if w.rnd.IntN(100) > 0 {
			return
		}
		id, first := v.Get(ctl.ID)
		steps = append(steps, setStep(v, ctl.Begun, string(recovery.FormatBegun(string(id), string(id), first))))
		for _, slot := range registry.Slots(v) {
			steps = append(steps, store.Step{Kind: store.Set, Path: slot.Path, Value: []byte(slot.ID), Rev: slot.Rev})
		}
	case recovery.WriteRecord:
		id, first := v.Get(ctl.ID)
		steps = append(steps,
			setStep(v, ctl.Begun, string(recovery.FormatBegun(n.tree.state().Root, string(id), first))))
	case recovery.Serve:
		begun, _ := v.Get(ctl.Begun)
		steps = append(steps, setStep(v, ctl.Begun, string(recovery.FormatServing(begun))))
	case recovery.Grant:
		begun, _ := v.Get(ctl.Begun)
		steps = append(steps, setStep(v, ctl.Begun, string(recovery.FormatGranting(begun))))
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

// removeSilent frees the slot of a member that has been silent for long, if the groups allow the
// rest.
func (w *simWorld) removeSilent(n *simNode) {
	for _, slot := range n.tree.now().about.slots {
		m := w.nodes[slot.ID]
		if slot.ID == "" || m != nil && w.isHeard(n, m) || w.rnd.IntN(20) > 0 {
			continue
		}
		w.release(n, slot.ID)
		return
	}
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
	if !has {
		return true
	}

	var rest []string
	for _, other := range registry.Members(v) {
		if other != id {
			rest = append(rest, recovery.JournalOf(v, other))
		}
	}

	switch next := w.statusOf(n).Change(rest); {
	case next.Do == recovery.Nothing || w.freeLeave:
		w.propose(n, withChecks(v, []store.Step{{Kind: store.Set, Path: slot.Path, Rev: slot.Rev}}))
		return true
	case next.Do == recovery.AddGroup && w.rnd.IntN(w.changeTime) == 0:
		w.propose(n, withChecks(v, []store.Step{setStep(v, ctl.Journals, string(recovery.FormatGroups(next.Groups)))}))
	}
	return false
}
