package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/registry"
)

// A member that exits while recovery is on keeps its slot, so the members and their journals stay
// as they are, and its end is as safe as a kill. These steps ensure that clients notice nothing:
//
//  1. It retires, so that no write of the others waits for it: see consensus.Machine.Retire.
//  2. It moves its clients, refuses their further writes, and deletes its entry ctl.Writable.
//  3. If no member stays, it waits until the others have done so, too. They need it for a majority.
//  4. It stops voting, and waits until a majority of the journals has the writes that it voted for.
//     If the others lose their majority with this member, these include all writes that the others
//     acknowledge. The wait ends early after endedMoment without quorum, or when the time to drain is
//     over.
//
// Until it stops voting, it also keeps the quorum if another member fails: see stayWhileNeeded.

// endedMoment is for how long a member has to hear no majority before it concludes that the others
// have ended.
const endedMoment = time.Second

// endInSlot shuts down a member that keeps its slot. It moves the clients away, and then waits until a
// majority of the journals has saved the writes that this node voted for. drain is the timeout.
func (k *Keeper) endInSlot(ctx context.Context, drain time.Duration, moveClients func(context.Context)) {
	begun := time.Now()
	end := begun.Add(max(drain, handoverStepTime))
	retiring, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	retired := begun.Add(k.Node.Retire(retiring))
	k.writeIfHeard(retiring, k.sendClientsAway)

	ctx, cancel = context.WithDeadline(ctx, k.moveClientsBy(ctx, end, k.keepingQuorum(moveClients)))
	defer cancel()
	k.writeIfHeard(ctx, k.deleteWritable)
	wait.Sleep(ctx, time.Until(retired))
	k.awaitCluster(ctx, func(c *Cluster) bool { return !isNeededToLeave(c, k.Me.ID) })
	if k.stayWhileNeeded(ctx) {
		k.Log.Info("others have taken over", "took", time.Since(begun))
		k.unregisterSelf(ctx)
		return
	}

	if rev, saved := k.awaitSaved(ctx); saved {
		k.Log.Info("this node exits and keeps its slot: the journals have the whole tree",
			"rev", rev, "took", time.Since(begun))
	} else {
		k.Log.Warn("this node exits before a quorum of the journals has the whole tree",
			"rev", rev, "after", time.Since(begun))
	}
}

// keepingQuorum returns a function that calls moveClients, and repeats stayWhileNeeded meanwhile. A spare
// cannot wait for the end of the move, since the clients may take nearly all the time.
func (k *Keeper) keepingQuorum(moveClients func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		moving, cancel := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		defer watcher.Wait()
		defer cancel()
		watcher.Go(func() {
			for wait.Sleep(moving, othersCheck) {
				k.stayWhileNeeded(moving)
			}
		})
		moveClients(ctx)
	}
}

// stayWhileNeeded returns when the quorum does not need this member, or when further waiting cannot
// preserve the quorum before the deadline of ctx: see rules 5 to 7 in handover.go. It reports whether this
// node's own slot has gone to another node.
func (k *Keeper) stayWhileNeeded(ctx context.Context) (isReplaced bool) {
	end, _ := ctx.Deadline()
	d := &departure{self: k.Me.ID, drain: k.Drain, begun: k.Now(), again: true, spent: k.Drain - time.Until(end)}
	return k.handOverSlot(ctx, d) == nil
}

// sendClientsAway lets the Go clients of this node move at their turns, also those that write nothing. They
// watch the entries ctl.Addr, and look for ctl.Leaving when their node's address is written. The value
// stays the same: other programs parse it, and without it this node would not be a member.
func (k *Keeper) sendClientsAway(ctx context.Context) error {
	return k.setOwnEntry(ctx, ctl.Addr, []byte(k.Me.Addr))
}

// writeIfHeard calls write with a timeout, unless this node hears no majority.
func (k *Keeper) writeIfHeard(ctx context.Context, write func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, handoverStepTime)
	defer cancel()
	if c, ok := k.Node.Cluster(ctx); !ok || !hearsMajority(&c.Info, k.Me.ID) {
		return
	}
	if err := write(ctx); err != nil {
		k.Log.Debug("leaving: cannot write", "err", err)
	}
}

// awaitSaved ends this node's votes. It reports whether a majority of the journals has the writes
// that it voted for, which are those up to rev.
func (k *Keeper) awaitSaved(ctx context.Context) (rev int64, saved bool) {
	lastVote := k.Node.Abstain(ctx)
	begun := k.Now()
	// If a write is not committed within endedMoment, assume that the cluster has lost quorum.
	k.awaitCluster(ctx, func(c *Cluster) bool { return c.Applied >= lastVote || k.Now()-begun > int64(endedMoment) })

	rev = k.Store.View().Applied()
	heard := k.Now()
	k.awaitCluster(ctx, func(c *Cluster) bool {
		if hearsMajority(&c.Info, k.Me.ID) {
			heard = k.Now()
		}
		return k.Node.IsSaved(rev) || k.Now()-heard > int64(endedMoment)
	})
	return rev, k.Node.IsSaved(rev)
}

// awaitCluster waits until a condition holds, or ctx ends.
func (k *Keeper) awaitCluster(ctx context.Context, holds func(*Cluster) bool) {
	for {
		c, ok := k.Node.Cluster(ctx)
		if !ok || holds(&c) || !wait.ForChange(ctx, k.Changed, leavePollInterval) {
			return
		}
	}
}

// hearsMajority reports whether this node is a member that is in touch with a majority.
func hearsMajority(info *consensus.Info, self consensus.ID) bool {
	return slices.ContainsFunc(info.Members, func(m consensus.MemberInfo) bool {
		return m.ID == self && isInTouch(&m, info)
	})
}

// isNeededToLeave reports whether this node has to stay so that other members have a quorum for their
// own shutdown: all other members that it hears are leaving too, and one of them has not made its last
// write.
func isNeededToLeave(c *Cluster, self consensus.ID) (needed bool) {
	for _, m := range c.Members {
		switch {
		case m.ID == self || !isInTouch(&m, &c.Info):
		case registry.Entry(c.View, m.ID, ctl.Leaving) == "":
			return false
		case !registry.HasStopped(c.View, m.ID):
			needed = true
		}
	}
	return needed
}
