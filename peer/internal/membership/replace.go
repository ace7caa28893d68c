package membership

import (
	"context"
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// While recovery is on, a silent member keeps its slot until a spare can have it. Its journal
// counts until then, so a free slot would make no majority smaller. And a member that was only cut
// off votes again as soon as it is heard.

// replaceMember gives the slot of a silent member to a spare, and deletes the member's entries. It
// returns false if there is no spare, or the journal groups could not change.
func (k *Keeper) replaceMember(ctx context.Context, id consensus.ID) bool {
	c, ok := k.Node.Cluster(ctx)
	if !ok {
		return false
	}
	slot, has := registry.SlotOf(c.View, id)
	spare := bestSpare(&c, id)
	if !has || spare == "" {
		return false
	}

	err := k.writeSteps(ctx, replacement(c.View, slot, spare))
	switch {
	case err == nil:
		k.Log.Warn("replaced a silent member", "node", id, "slot", slot.Path, "addr", registry.Addr(c.View, id),
			"by", spare)
	case ignoreRace(err) != nil && ctx.Err() == nil:
		k.Log.Warn("cannot replace a silent member", "node", id, "err", err)
	}
	return err == nil
}

// bestSpare returns the node that is to replace the member old, or "". That is a node with the
// journal of old, since the groups need not change for it. Otherwise it is the one whose journal
// has saved most.
func bestSpare(c *Cluster, old consensus.ID) (best consensus.ID) {
	v, most := c.View, int64(0)
	taken := recovery.JournalsOf(v, registry.Members(v))
	for _, f := range c.Followers {
		journal := recovery.JournalOf(v, f.ID)
		switch saved := recovery.SavedBy(v, journal); {
		case f.Suspect || journal == "" || registry.HasSlot(v, f.ID) || registry.Entry(v, f.ID, ctl.Leaving) != "":
		case journal == recovery.JournalOf(v, old):
			return f.ID
		case saved > most && !slices.Contains(taken, journal):
			best, most = f.ID, saved
		}
	}
	return best
}

// replacement returns the steps that give a slot to a spare, and delete the entries of the node in
// it. They fail if that node has given a sign of life since v, or the spare has taken another slot,
// has begun to leave, or is no longer registered.
func replacement(v store.View, slot registry.Slot, spare consensus.ID) []store.Step {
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
	return append(steps, deletionOf(v, slot.ID)...)
}
