package membership

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// Timing of a node's graceful shutdown.
const (
	leavePollInterval = 5 * time.Millisecond   // between two checks of the cluster
	leaveMoment       = 100 * time.Millisecond // a leaving node logs why it waits only after this time
	unregisterTime    = 3 * time.Second        // timeout for unregistering, in case the members are gone
)

// errLastCopy ends a departure in which no other node took over the data.
var errLastCopy = errors.New("no other node has taken over: unless one that is still running has the data, it is lost")

// errKeepsSlot is the result of handOverSlot for a member while recovery is on: it exits without giving
// up its slot.
var errKeepsSlot = errors.New("this node exits without giving up its slot, because recovery is on")

// errNoQuorum ends a departure of a node without a slot while recovery is on.
var errNoQuorum = errors.New("no quorum of the members answers")

// Leave hands over this node's slot, and deletes its registration. Then it calls moveClients with the
// time that is left, so that clients do not notice the node's end. While recovery is on, a member keeps
// its slot and its registration, unless the quorum needs a spare in that slot. Leave hands over nothing
// if Drain is 0, if the cluster does not serve yet, or if isWholeCluster is true. The rules, and how
// long this may take, are in handover.go.
func (k *Keeper) Leave(ctx context.Context, moveClients func(context.Context)) {
	whole := k.isWholeCluster(ctx)
	if whole && ctx.Err() == nil && snapshot.HoldsData(k.Store.View()) {
		k.Log.Warn("this was the only node, and its data was in memory only: it is lost. A node with -data-dir keeps " +
			"it on disk")
	}
	if k.Drain == 0 || whole || !recovery.IsServing(k.Store.View()) {
		return // a recovered cluster that does not serve yet keeps its members, and the data is where it was before
	}

	begun := time.Now()
	d := &departure{self: k.Me.ID, drain: k.Drain, begun: k.Now()}
	k.awaitStop(ctx)
	err := k.handOverSlot(ctx, d)
	if errors.Is(err, errKeepsSlot) {
		k.endInSlot(ctx, k.Drain-time.Since(begun), moveClients)
		return
	}
	if err != nil {
		k.Log.Warn("exiting without a handover", "err", err, "after", time.Since(begun))
		return
	}

	k.Log.Info("others have taken over", "took", time.Since(begun))
	end := time.Now().Add(max(2*handoverStepTime, k.Drain-time.Since(begun)))
	unregistering, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	k.unregisterSelf(unregistering)
	k.moveClientsBy(ctx, end, moveClients)
}

// moveClientsBy calls moveClients with the deadline end, extended by ExtraDrain. It returns the deadline
// for the remaining steps, from which the clients take no time until they have used up ExtraDrain.
func (k *Keeper) moveClientsBy(ctx context.Context, end time.Time, moveClients func(context.Context)) time.Time {
	begun := time.Now()
	ctx, cancel := context.WithDeadline(ctx, end.Add(k.ExtraDrain))
	defer cancel()
	moveClients(ctx)
	return end.Add(min(time.Since(begun), k.ExtraDrain))
}

// othersCheck is the time between two checks of the other members while the clients move.
const othersCheck = 100 * time.Millisecond

// AwaitOthersLeaving returns when no other member is going to stay, or when ctx or the node has ended.
func (k *Keeper) AwaitOthersLeaving(ctx context.Context) {
	for wait.Sleep(ctx, othersCheck) {
		if c, ok := k.Node.Cluster(ctx); !ok || areOthersLeaving(&c, k.Me.ID) {
			return
		}
	}
}

// areOthersLeaving reports whether all other members have announced their shutdown, or all those that
// this node hears. Hearing none is not enough, since that also happens to an overloaded node.
func areOthersLeaving(c *Cluster, self consensus.ID) bool {
	hearsOne, hasAbsent := false, false
	for _, m := range c.Members {
		isHeard := isInTouch(&m, &c.Info)
		switch {
		case m.ID == self:
		case registry.Entry(c.View, m.ID, ctl.Leaving) != "":
			hearsOne = hearsOne || isHeard
		case isHeard:
			return false
		default:
			hasAbsent = true
		}
	}
	return hearsOne || !hasAbsent
}

// isWholeCluster reports whether this node has its cluster's only slot, no other registered node is
// linked, and recovery is off. It also returns true if ctx or the node has ended.
func (k *Keeper) isWholeCluster(ctx context.Context) bool {
	c, ok := k.Node.Cluster(ctx)
	v := k.Store.View()
	// c.Followers lacks a node that has only just registered.
	followed := slices.ContainsFunc(c.Linked, func(id consensus.ID) bool { return registry.Addr(v, id) != "" })
	return !ok || !recovery.IsOn(v) && len(registry.Slots(v)) <= 1 && c.Member && !followed
}

// handOverSlot returns when this node is no longer a member, and the others can continue without it. If
// they cannot, it returns an error. It returns errKeepsSlot if the node is to end as a member.
func (k *Keeper) handOverSlot(ctx context.Context, d *departure) error {
	waits := waitLog{log: k.Log, longest: k.Drain}
	for ctx.Err() == nil {
		o, c, ok := k.observe(ctx)
		if !ok && k.Now()-d.begun < int64(d.drain-d.spent) {
			continue // the node's loop was too busy to answer
		}
		if !ok {
			break
		}

		next := d.next(o)
		switch next.do {
		case handedOver:
			return nil
		case keepSlot:
			return errKeepsSlot
		case endAlone:
			return errNoQuorum
		case noTakeover:
			// Refuse new snapshots, and then observe once more, in case a copy has just begun. Refuse
			// returns true on that second pass.
			if k.Copies.Refuse() {
				return errLastCopy
			}
			continue
		case keepWaiting, promoteSpare, endChange:
			k.changeGroups(ctx, c, o, next.do)
			waits.note(o.now, next.why)
			wait.ForChange(ctx, k.Changed, leavePollInterval)
		default:
			if err := k.takeLeaveStep(ctx, c.View, o, next); err != nil {
				waits.note(o.now, "no quorum of the members answers")
				k.Log.Debug("leaving: trying again", "err", err)
				wait.ForChange(ctx, k.Changed, leavePollInterval)
			}
		}
		k.Copies.Allow()
	}
	return context.Cause(ctx)
}

// waitLog logs why a leaving node waits, if that takes longer than a moment.
type waitLog struct {
	log     *slog.Logger
	longest time.Duration
	why     string
	since   int64
	logged  bool
}

func (w *waitLog) note(now int64, why string) {
	if why != w.why {
		w.why, w.since, w.logged = why, now, false
	}
	if !w.logged && now-w.since > int64(leaveMoment) {
		w.logged = true
		w.log.Info("graceful shutdown is waiting; a second signal exits at once", "why", why, "drain", w.longest)
	}
}

// awaitStop waits until Run has ended, but no longer than Drain, which must not be 0. After that this
// node takes no slot.
func (k *Keeper) awaitStop(ctx context.Context) { wait.ForChange(ctx, k.stopped, k.Drain) }

// observe returns the state of the cluster, and what it was derived from.
func (k *Keeper) observe(ctx context.Context) (*observation, *Cluster, bool) {
	ctx, cancel := context.WithTimeout(ctx, handoverStepTime)
	defer cancel()
	c, ok := k.Node.Cluster(ctx)
	if !ok {
		return nil, nil, false
	}
	o := observe(c.View, k.Me.ID, &c.Info, k.Me.Alpha)
	o.copied, o.pending = k.Copies.Last(o.now), len(c.Configs) > 1
	o.settled = !o.pending && departureApplied(&c.Info, c.Configs[0].From)
	o.plan = planSpares(&c, k.Me.ID)
	return o, &c, true
}

// changeGroups carries out the actions promoteSpare and endChange, and ignores all others. An error is
// only logged, since the caller observes the cluster again.
func (k *Keeper) changeGroups(ctx context.Context, c *Cluster, o *observation, do handoverAction) {
	ctx, cancel := context.WithTimeout(ctx, spareTimeout)
	defer cancel()
	var err error
	switch do {
	case promoteSpare:
		err = k.advanceChange(ctx, c.View, o.plan.change)
	case endChange:
		err = k.takeGroupsStep(ctx, c.View, endOfChange(c), "")
	}
	if err != nil {
		k.Log.Debug("leaving: trying again", "err", err)
	}
}

// takeLeaveStep carries out a step that writes.
func (k *Keeper) takeLeaveStep(ctx context.Context, v store.View, o *observation, s handoverStep) error {
	ctx, cancel := context.WithTimeout(ctx, handoverStepTime)
	defer cancel()
	if s.do == announceLeaving { // from now on no other node relies on this one
		return k.writeLeaving(ctx)
	}

	_, registered := v.Get(ctl.NodeFile(s.to, ctl.Addr))
	steps := o.slotChanges(k.Me.ID, s, registered)
	for _, x := range o.slots { // a silent member that loses its slot takes no writes
		path := ctl.NodeFile(x.ID, ctl.Writable)
		if _, rev := v.Get(path); s.strip && rev > 0 && !o.healthy[x.ID] {
			steps = append(steps, store.Step{Kind: store.Del, Path: path, Rev: store.Clobber})
		}
	}

	if err := k.writeSteps(ctx, steps); err != nil {
		return err
	}
	if s.to == "" {
		k.Log.Info("left its slot free")
	} else {
		k.Log.Info("gave its slot to a spare node", "node", s.to, "addr", registry.Addr(v, s.to))
	}
	return nil
}

// unregisterSelf deletes this node's files in /ctl/node, which tells its clients to move to other nodes.
// If that fails, the members delete the files later.
func (k *Keeper) unregisterSelf(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, unregisterTime)
	defer cancel()
	for ctx.Err() == nil {
		steps := deletionOf(k.Store.View(), k.Me.ID)
		if len(steps) == 0 {
			return
		}
		if err := k.writeSteps(ctx, steps); err != nil {
			k.Log.Debug("not unregistered yet", "err", err)
			wait.Sleep(ctx, leavePollInterval)
		}
	}
}
