package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// claimTime limits how long a node keeps trying to get its predecessor's slot, and counts as joining
// meanwhile. It is longer than DNS servers usually cache an old address. A node that never gets the slot
// can still serve as a spare.
const claimTime = 2 * time.Minute

// claimSlot notes that this node expects the slot of a predecessor. It returns false if it has done
// so for claimTime.
func (k *Keeper) claimSlot() bool {
	k.claimEnd.CompareAndSwap(0, k.Now()+int64(claimTime))
	return k.claimsSlot()
}

func (k *Keeper) claimsSlot() bool {
	end := k.claimEnd.Load()
	return end != 0 && k.Now() < end
}

// settleReturn ends the search for predecessors, unless this node has no slot and a member is still
// registered at its address. The name of a new pod leads to the old pod's address for a while, so
// hasEnded may get its proof later.
func (k *Keeper) settleReturn() {
	v := k.Store.View()
	hasOwnAddr := func(id consensus.ID) bool { return registry.Addr(v, id) == k.Me.Addr }
	expectsSlot := k.Returns && !registry.HasSlot(v, k.Me.ID) && slices.ContainsFunc(registry.Members(v), hasOwnAddr)
	k.returned = !expectsSlot || !k.claimSlot()
}

// replacePredecessor replaces the node that had this node's address or journal before. A node that
// restarts is a new node. It does not wait until the others miss its predecessor, but takes its slot and
// deletes its registration.
//
// It does not read first: a read needs a majority, which it may reach only with its own vote. It has
// just applied its own registration, so it is not behind.
func (k *Keeper) replacePredecessor(ctx context.Context) error {
	for _, id := range k.endedPredecessors(ctx) {
		if err := k.replaceNode(ctx, id); err != nil {
			return err
		}
	}
	k.settleReturn()
	return nil
}

// replaceNode removes a node that has ended, and takes its slot unless this node has one.
func (k *Keeper) replaceNode(ctx context.Context, id consensus.ID) error {
	v := k.Store.View()
	slot, ok := registry.SlotOf(v, id)
	if !ok || registry.HasSlot(v, k.Me.ID) {
		return k.removeNode(ctx, v, id)
	}

	steps := k.stepsIntoSlot(v, slot)
	if steps == nil {
		return store.ErrRevMismatch // the others have removed this node, so it must register again first
	}

	err := k.writeSteps(ctx, steps)
	if err == nil {
		k.Log.Info("returned to its slot", "slot", slot.Path, "from", id)
	}
	return err
}

// endedPredecessors returns the nodes that this node replaces, because they have ended. They are
// registered with its journal or, if Returns is set, at its address. Those with its journal come
// first, since the journal groups need not change for their slots.
func (k *Keeper) endedPredecessors(ctx context.Context) (ids []consensus.ID) {
	v := k.Store.View()
	for _, id := range slices.Collect(registry.Nodes(v)) {
		addr := registry.Addr(v, id)
		sameAddr := k.Returns && addr == k.Me.Addr
		sameJournal := k.Me.Journal != "" && recovery.JournalOf(v, id) == k.Me.Journal
		switch {
		case id == k.Me.ID || !sameAddr && !sameJournal:
		case !(sameJournal && registry.HasStopped(v, id)) && !k.hasEnded(ctx, id, addr):
		case sameJournal:
			ids = slices.Insert(ids, 0, id)
		default:
			ids = append(ids, id)
		}
	}
	return ids
}

// hasEnded reports whether a predecessor of this node has ended. If it had this node's address, this
// node has to reach itself there, as proof that it owns the address. If the predecessor also had the
// same journal, getting no answer is enough, because an overloaded node may not answer itself. Such a
// predecessor can only be alive through a wrong configuration, and then it answers.
func (k *Keeper) hasEnded(ctx context.Context, id consensus.ID, addr string) bool {
	hello, err := k.Me.Ask(ctx, addr)
	switch {
	case addr == k.Me.Addr:
		sameJournal := k.Me.Journal != "" && recovery.JournalOf(k.Store.View(), id) == k.Me.Journal
		return errors.Is(err, handshake.ErrItself) || sameJournal && err != nil && ctx.Err() == nil
	case err != nil:
		return ctx.Err() == nil
	}
	return hello.Id != id
}

// checkJournalIsOwn returns an error if another node of the cluster runs with a copy of this node's
// journal. The reports of both would count as those of one disk. A node that looks for its cluster asks
// only the addresses that it knows, so it can have missed the other one.
//
// Before this node registers, it dials the other node to see whether that runs. Once it has replaced its
// predecessors, a member with the same journal must have taken its slot after this node's start, and so
// is running.
func (k *Keeper) checkJournalIsOwn(ctx context.Context, v store.View) error {
	if k.Me.Journal == "" || registry.HasSlot(v, k.Me.ID) {
		return nil
	}
	for id := range registry.Nodes(v) {
		addr := registry.Addr(v, id)
		if addr == k.Me.Addr || recovery.JournalOf(v, id) != k.Me.Journal || registry.HasStopped(v, id) {
			continue
		}
		if k.returned && registry.HasSlot(v, id) || !k.isRegistered(v) && !k.hasEnded(ctx, id, addr) {
			return fmt.Errorf("the node at %s has the same journal, %s: "+
				"stop the node with the copy, and delete the copy",
				addr, k.Me.Journal)
		}
	}
	return nil
}
