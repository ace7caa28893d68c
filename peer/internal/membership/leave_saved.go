package membership

import (
	"context"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// How a member ends for which no other one stays, while recovery is on. All members may be stopping
// at the same moment. Then none of them can wait for all others, because the last ones have no
// majority. So each member goes through these steps:
//
//  1. It deletes its entry ctl.Writable, moves its clients, and refuses further writes of clients.
//  2. It waits until the other members that leave have done so, too. After that the tree has all
//     writes of clients.
//  3. It writes to the tree once more. A majority of the journals has to have that change on disk.
//  4. If the other members have ended before that, they were at this point already, so the journals
//     have everything.

// endedMoment is for how long a member has to hear no majority before it concludes that the others
// have ended.
const endedMoment = time.Second

// endInSlot returns when a majority of the journals has all writes on disk, but at the latest after
// the time drain.
func (k *Keeper) endInSlot(ctx context.Context, drain time.Duration, moveClients func(context.Context)) {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, max(drain, handoverStepTime))
	defer cancel()
	k.tryWrite(ctx, k.deleteWritable)
	moveClients(ctx)
	last, saved := int64(0), false
	alone := int64(0) // since when this node has heard no majority

	for !saved {
		c, ok := k.Node.Cluster(ctx)
		if !ok {
			break
		}

		healthy := healthyMembers(&c.Info)
		switch {
		case !healthy[k.Me.ID]:
			if alone == 0 {
				alone = c.Now
			}
			saved = c.Now-alone > int64(endedMoment) && othersHaveStopped(c.View, k.Me.ID, nil)
		case last > 0:
			alone, saved = 0, recovery.Durable(c.View) >= last
		case othersHaveStopped(c.View, k.Me.ID, healthy):
			alone = 0
			if k.tryWrite(ctx, k.writeLeaving) {
				_, last = k.Store.View().Get(ctl.NodeFile(k.Me.ID, ctl.Leaving))
			}
		}
		if !saved && !wait.ForChange(ctx, k.Changed, leaveLook) {
			break
		}
	}

	if saved {
		k.Log.Info("this node ends and keeps its slot: the journals have the whole tree",
			"rev", max(last, recovery.Durable(k.Store.View())), "took", time.Since(begun))
		return
	}
	v := k.Store.View()
	k.Log.Warn("this node ends before a majority of the journals has the whole tree",
		"rev", v.Rev(), "on disk", recovery.Durable(v), "after", time.Since(begun))
}

// tryWrite calls write with a limit for its time, and reports whether it has succeeded.
func (k *Keeper) tryWrite(ctx context.Context, write func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(ctx, handoverStepTime)
	defer cancel()
	err := write(ctx)
	if err != nil {
		k.Log.Debug("leaving: cannot write", "err", err)
	}
	return err == nil
}

// healthyMembers returns the members that are in touch with a majority.
func healthyMembers(info *consensus.Info) map[consensus.ID]bool {
	healthy := make(map[consensus.ID]bool)
	for _, m := range info.Members {
		healthy[m.ID] = isInTouch(&m, info)
	}
	return healthy
}

// othersHaveStopped reports whether the other members have announced that they leave, and take no
// writes of clients. If healthy is not nil, only those in it count that leave.
func othersHaveStopped(v store.View, self consensus.ID, healthy map[consensus.ID]bool) bool {
	for _, id := range registry.Members(v) {
		_, leaving := v.Get(ctl.NodeFile(id, ctl.Leaving))
		_, writable := v.Get(ctl.NodeFile(id, ctl.Writable))
		switch {
		case id == self || healthy != nil && (!healthy[id] || leaving <= 0):
		case leaving <= 0 || writable > 0:
			return false
		}
	}
	return true
}
