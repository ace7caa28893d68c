package membership

import (
	"context"
	"errors"
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// While recovery is on, a silent member keeps its slot until a spare can have it. Its journal stays in
// the journal group until then, so freeing the slot would not reduce the number of journals that a write
// needs. And a member that was only cut off votes again as soon as it is heard.

// replaceMember gives the slot of a silent member to a spare, and deletes the member's registration. It
// returns false if there is no spare, or the journal groups could not change.
func (k *Keeper) replaceMember(ctx context.Context, id consensus.ID) bool {
	c, ok := k.Node.Cluster(ctx)
	if !ok {
		return false
	}
	slot, has := registry.SlotOf(c.View, id)
	spare := bestSpare(c.View, c.Followers, id)
	if !has || spare == "" {
		return false
	}

	err := k.writeSteps(ctx, replacement(c.View, spareChange{slot, spare, true}))
	switch {
	case err == nil:
		k.Log.Warn("replaced an unreachable member", "node", id, "slot", slot.Path, "addr", registry.Addr(c.View, id),
			"by", spare)
	case ignoreRace(err) != nil && ctx.Err() == nil:
		k.Log.Warn("cannot replace an unreachable member", "node", id, "err", err)
	}
	return err == nil
}

// advanceChange writes the next step of a change, if one is possible in v. Unlike ChangeMembers it
// does not wait for the journals, so a member that stops can choose again after each step.
func (k *Keeper) advanceChange(ctx context.Context, v store.View, change spareChange) error {
	steps := replacement(v, change)
	late, ok := errors.AsType[*groupsError](checkMembers(v, steps))
	switch {
	case ok && late.Next.Do == recovery.AddGroup:
		return k.takeGroupsStep(ctx, v, late.Next, "")
	case ok:
		return nil
	}

	err := k.writeChecked(ctx, v, steps)
	if err == nil {
		k.Log.Info("gave a slot to a spare, so that the cluster keeps its quorum",
			"slot", change.slot.Path, "from", change.slot.ID,
			"node", change.spare, "addr", registry.Addr(v, change.spare))
	}
	return err
}

// isSpare reports whether a node has a journal and no slot, and is not leaving.
func isSpare(v store.View, id consensus.ID) bool {
	return recovery.JournalOf(v, id) != "" && !registry.HasSlot(v, id) && registry.Entry(v, id, ctl.Leaving) == ""
}

// bestSpare returns the node that is to replace the member old, or "". That is a node with the
// journal of old, since the groups need not change for it. Otherwise it is the one whose journal
// has saved most.
func bestSpare(v store.View, followers []consensus.MemberInfo, old consensus.ID) (best consensus.ID) {
	most := int64(0)
	taken := recovery.JournalsOf(v, registry.Members(v))
	for _, f := range followers {
		journal := recovery.JournalOf(v, f.ID)
		switch saved := recovery.SavedBy(v, journal); {
		case f.Suspect || !isSpare(v, f.ID):
		case journal == recovery.JournalOf(v, old):
			return f.ID
		case saved > most && !slices.Contains(taken, journal):
			best, most = f.ID, saved
		}
	}
	return best
}

// replacement returns the steps that give change.slot to change.spare. They fail if a member that seemed
// to have ended has given a sign of life since v, or the spare has taken another slot, has begun to
// leave, or is no longer registered.
func replacement(v store.View, change spareChange) []store.Step {
	slot, spare := change.slot, change.spare
	_, registered := v.Get(ctl.NodeFile(spare, ctl.Addr))
	steps := []store.Step{
		{Kind: store.Set, Path: slot.Path, Value: []byte(spare), Rev: slot.Rev},
		{Kind: store.Check, Path: ctl.NodeFile(spare, ctl.Addr), Rev: registered},
		{Kind: store.Check, Path: ctl.NodeFile(spare, ctl.Leaving), Rev: store.Missing},
	}
	for _, other := range registry.Slots(v) {
		if other != slot {
			steps = append(steps, store.Step{Kind: store.Check, Path: other.Path, Rev: other.Rev})
		}
	}
	if !change.ended {
		// The old member still runs, and unregisters itself. Until then it has to stay registered, so that
		// its journal's reports are accepted and its clients can use it.
		return steps
	}
	return append(steps, deletionOf(v, slot.ID)...)
}
