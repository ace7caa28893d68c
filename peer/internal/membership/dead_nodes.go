package membership

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// RemoveDeadNodes removes members that were cut off for the time Timeout, so that a spare can take their
// slots. While recovery is on, it removes a member only by giving its slot to a spare. It also deletes
// the registrations of spares that have ended. It continues until ctx ends.
//
// A removal is a write, so it needs a majority, and one broken link is not enough. A node that was
// removed while it was paused can return as a member under its id: its memory as an acceptor is
// complete.
func (k *Keeper) RemoveDeadNodes(ctx context.Context) {
	every := min(max(k.Timeout/20, 20*time.Millisecond), time.Second)
	detector := newDeadNodeDetector(k.Me.ID, k.Timeout, every)
	k.watchCluster(ctx, every, func(c *Cluster) {
		if !recovery.IsServing(c.View) {
			return // a recovered cluster keeps its members until it serves clients
		}
		next := k.Now() + int64(every)
		for _, id := range detector.membersToRemove(&c.Info) {
			if !recovery.IsOn(c.View) {
				k.removeMember(ctx, id)
			} else if !k.replaceMember(ctx, id) {
				detector.keepDue(id)
			}
		}
		at, ok := TurnOf(k.Me.ID, &c.Info)
		if !ok {
			return
		}
		for _, id := range detector.sparesToForget(c.Now, at, silentSpares(c)) {
			k.forgetSpare(ctx, c.View, id)
		}
		k.watchForReturns(ctx, detector, next)
	})
}

// watchForReturns checks often whether members that are cut off have returned, until the time of
// the next regular check. A member counts as heard for the time Fill after a message. The regular
// checks are further apart, so they can miss every return of a member that runs only for moments.
func (k *Keeper) watchForReturns(ctx context.Context, detector *deadNodeDetector, next int64) {
	pause := cmp.Or(k.Fill, consensus.DefaultFill) / 2
	for detector.hasCutOff() && k.Now()+int64(pause) < next && wait.Sleep(ctx, pause) {
		c, ok := k.Node.Cluster(ctx)
		if !ok {
			return
		}
		detector.noteReturns(&c.Info)
	}
}

// calmCheck is the time between two checks while all members are healthy. It replaces a shorter
// interval, unless the detectors would mistake the longer gap for a pause of this node: see
// maxMissedChecks.
const calmCheck = time.Second

// watchCluster calls f with the state of the cluster at regular times until ctx ends.
func (k *Keeper) watchCluster(ctx context.Context, every time.Duration, f func(*Cluster)) {
	calm := every
	if calmCheck < (maxMissedChecks-1)*every {
		calm = max(every, calmCheck)
	}
	isUnwell := func(m consensus.MemberInfo) bool { return m.Suspect || m.Late || m.Slow }

	for pause := every; wait.Sleep(ctx, pause); {
		begun := time.Now()
		c, ok := k.Node.Cluster(ctx)
		if !ok {
			return
		}
		f(&c)
		// Use the longer interval (calm) only if all members are well and f was quick. A slow f was
		// watching for members to return, and a longer pause would leave a gap in that watch.
		if pause = every - time.Since(begun); pause > every/2 && !slices.ContainsFunc(c.Members, isUnwell) {
			pause = wait.UntilTick(time.Now(), calm)
		}
	}
}

// removeMember removes a silent member.
func (k *Keeper) removeMember(ctx context.Context, id consensus.ID) {
	v := k.Store.View()
	slot, has := registry.SlotOf(v, id)
	switch err := k.removeNode(ctx, v, id); {
	case err == nil && has:
		k.Log.Warn("removed an unreachable member", "node", id, "slot", slot.Path, "addr", registry.Addr(v, id))
	case ignoreRace(err) != nil && ctx.Err() == nil:
		k.Log.Warn("cannot remove an unreachable member", "node", id, "err", err)
	}
}

// forgetSpare deletes the registration of a spare that has ended, unless its files have changed since v.
func (k *Keeper) forgetSpare(ctx context.Context, v store.View, id consensus.ID) {
	switch err := k.removeNode(ctx, v, id); {
	case err == nil:
		k.Log.Info("forgot a node that is gone", "node", id, "addr", registry.Addr(v, id))
	case ignoreRace(err) != nil && ctx.Err() == nil:
		k.Log.Warn("cannot forget a node that is gone", "node", id, "err", err)
	}
}

// silentSpares returns the nodes that are not members and have no link to this node, with the highest
// revision of their files. It also returns nodes that have a slot and are not registered, with the
// revision of the slot. A client can write the id of such a node into a slot.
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

	for _, slot := range registry.Slots(c.View) {
		if registry.Addr(c.View, slot.ID) == "" {
			revs[slot.ID] = slot.Rev
		}
	}

	maps.DeleteFunc(revs, func(id consensus.ID, _ int64) bool {
		return !handshake.ValidID(id) ||
			slices.ContainsFunc(c.Members, func(m consensus.MemberInfo) bool { return m.ID == id })
	})
	return revs
}

// ReattachWhenLost calls reattach when this node has heard no majority of the members for the time
// after, and then less and less often, until ctx ends. All members that it knows may have been
// replaced one by one while it was paused. Then no node that it trusts can name the new members,
// but a node at one of the addresses it knows may do so.
func (k *Keeper) ReattachWhenLost(ctx context.Context, after time.Duration, reattach func(context.Context)) {
	every := after / 8
	d := lostQuorumDetector{self: k.Me.ID, after: int64(after), every: int64(every)}
	k.watchCluster(ctx, every, func(c *Cluster) {
		info := &c.Info
		before := d.lost
		try := d.tryNow(info)
		switch {
		case d.lost && !before:
			k.Log.Warn("lost quorum: writes fail",
				"for", after.String(), redact.RenameInJSON("members", "size", len(info.Members)))
		case before && !d.lost:
			k.Log.Info("regained quorum")
		}
		if try {
			reattach(ctx)
		}
	})
}

// checkSlow is how often this node looks for slow members.
const checkSlow = 500 * time.Millisecond

// quickFor is how long a slow member must answer quickly before its recovery is logged. So a member that
// alternates between slow and quick causes at most two log lines in this time.
const quickFor = 10 * time.Second

// LogSlowMembers logs when a member becomes slow, and when it is quick again, until ctx ends. The
// other members do not wait for a slow one, so its clients alone would notice it.
func (k *Keeper) LogSlowMembers(ctx context.Context) {
	d := slowMemberDetector{quickFor: int64(quickFor)}
	k.watchCluster(ctx, checkSlow, func(c *Cluster) {
		becameSlow, becameQuick := d.changes(&c.Info)
		v := c.View
		for _, m := range becameSlow {
			k.Log.Warn("a member is slow: its own clients wait longer, and the others do not wait for it",
				"node", m.ID, "addr", registry.Addr(v, m.ID), "usually_answers_in", time.Duration(m.Answer),
				"self", m.ID == k.Me.ID)
		}
		for _, id := range becameQuick {
			k.Log.Info("a slow member has recovered", "node", id, "addr", registry.Addr(v, id))
		}
	})
}
