package membership

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/standby"
	"github.com/ha/doozer/store"
)

// RemoveDeadNodes removes members that were cut off for the time Timeout, so that a spare can take their slots. It also
// deletes the entries of spares that have ended. It continues until ctx ends.
//
// A removal is a write, so it needs a majority, and one broken link is not enough. A node that was removed while it was paused can
// return as a member under its id: its memory as an acceptor is complete.
func (k *Keeper) RemoveDeadNodes(ctx context.Context) {
	every := min(max(k.Timeout/20, 20*time.Millisecond), time.Second)
	detector := newDeadNodeDetector(k.Me.ID, k.Timeout, every)
	k.watchCluster(ctx, every, func(c *Cluster) {
		if !recovery.IsServing(c.View) {
			return // a successor keeps its members until it serves clients
		}
		for _, id := range detector.membersToRemove(&c.Info) {
			k.removeMember(ctx, id)
		}
		at, ok := standby.TurnOf(k.Me.ID, &c.Info)
		if !ok {
			return
		}
		for _, id := range detector.sparesToForget(c.Now, at, silentSpares(c)) {
			k.forgetSpare(ctx, c.View, id)
		}
	})
}

// watchCluster calls f with the state of the cluster at regular times until ctx ends.
func (k *Keeper) watchCluster(ctx context.Context, every time.Duration, f func(*Cluster)) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		c, ok := k.Node.Cluster(ctx)
		if !ok {
			return
		}
		f(&c)
	}
}

// removeMember removes a silent member. While recovery is on, the journals have to allow it: see ChangeMembers.
func (k *Keeper) removeMember(ctx context.Context, id consensus.ID) {
	v := k.Store.View()
	slot, has := registry.SlotOf(v, id)
	switch err := k.removeNode(ctx, v, id); {
	case err == nil && has:
		k.Log.Warn("removed a silent member", "node", id, "slot", slot.Path, "addr", registry.Addr(v, id))
	case ignoreRace(err) != nil && ctx.Err() == nil:
		k.Log.Warn("cannot remove a silent member", "node", id, "err", err)
	}
}

// forgetSpare deletes the registration of a spare that has ended, in the revisions that were judged.
func (k *Keeper) forgetSpare(ctx context.Context, v store.View, id consensus.ID) {
	switch err := k.removeNode(ctx, v, id); {
	case err == nil:
		k.Log.Info("forgot a node that is gone", "node", id, "addr", registry.Addr(v, id))
	case ignoreRace(err) != nil && ctx.Err() == nil:
		k.Log.Warn("cannot forget a node that is gone", "node", id, "err", err)
	}
}

// silentSpares returns the nodes that are no members and have no link to this node, with the highest revision of their files. It also
// returns nodes that have a slot and are not registered, with the revision of the slot. A node of an older release can end up like this
// after a pause, and cannot register before its slot is free.
func silentSpares(c *Cluster) map[consensus.ID]int64 {
	revs := make(map[consensus.ID]int64)
	for id := range registry.Nodes(c.View) {
		if registry.HasSlot(c.View, id) || slices.Contains(c.Linked, id) {
			continue
		}
		for _, f := range registry.FilesOf(c.View, id) {
			revs[id] = max(revs[id], f.Rev)
		}
	}
	for slot := range registry.Slots(c.View) {
		if registry.Addr(c.View, slot.ID) == "" {
			revs[slot.ID] = slot.Rev
		}
	}
	maps.DeleteFunc(revs, func(id consensus.ID, _ int64) bool {
		return !handshake.ValidID(id) || slices.ContainsFunc(c.Members, func(m consensus.MemberInfo) bool { return m.ID == id })
	})
	return revs
}
