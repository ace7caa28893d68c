package peer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/peer/internal/registry"
)

// moveTime is the grace period for clients to move to other nodes. It is granted twice: after the last
// client's turn, and after the node begins to refuse writes.
const moveTime = 500 * time.Millisecond

// moveClients sends the clients to other nodes, a few at a time, and waits until they have moved: see
// api.HandOver. Clients that take no turn move when the node refuses a write, which they may repeat. No
// client loses an answer. Afterwards the node always refuses writes: those of the web UI need no
// connection, and the journals might not get them before this node ends. ctx must have a deadline.
func (in *instance) moveClients(ctx context.Context) {
	defer in.node.life.advance(phaseRefusing)
	in.server.StopAccepting() // A load balancer would send some of the clients back to this node.
	var spread time.Duration
	if handOver := &in.node.limits.HandOver; in.node.hasOtherMembers() {
		end, _ := ctx.Deadline()
		spread = in.node.Spread()
		in.giveTurns(ctx, handOver, timeForTurns(time.Until(end)))
		// A Go client that has just arrived waits for up to the earlier spread after its turn.
		spread = min(spread, timeForTurns(time.Until(end)))
	} else {
		handOver.Skip()
	}

	for _, limit := range []time.Duration{spread + moveTime, moveTime} {
		moving, cancel := context.WithTimeout(ctx, limit)
		err := in.server.Retire(moving)
		cancel()
		if err == nil {
			return
		}
		in.node.life.advance(phaseRefusing)
	}
}

// giveTurns runs the handover within the time limit. It skips the remaining turns as soon as the other
// members shut down too: the clients have no node to move to, and the members wait for this one's last
// writes only as long as their own Drain allows.
func (in *instance) giveTurns(ctx context.Context, handOver *api.HandOver, limit time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		in.node.members.AwaitOthersLeaving(ctx)
		cancel()
	})

	begun := time.Now()
	turns := handOver.Run(ctx, limit)
	if ctx.Err() != nil {
		handOver.Skip()
	} else if turns > 0 {
		in.node.cfg.Log.Info("sent the clients to other nodes", "connections", turns, "took", time.Since(begun))
	}
}

// saveTime is the part of -drain that is reserved for the journals to save the node's last writes, after
// the clients have moved.
const saveTime = 3 * time.Second

// timeForTurns returns the time within which the node has to send all clients away. left is the time until
// the node has to exit.
func timeForTurns(left time.Duration) time.Duration { return max(0, left-2*moveTime-saveTime) }

// hasOtherMembers reports whether the clients of this node have another node to move to.
func (n *node) hasOtherMembers() bool {
	return slices.ContainsFunc(registry.Members(n.st.View()), func(id consensus.ID) bool { return id != n.me.ID })
}

// noteSickness publishes whether this node is sick, stays behind, or is isolated. Its answers then say
// so, and each client decides whether to move, since only the client knows how far away the other nodes
// are. Answering with an error instead would end the watches of clients that cannot move, such as those
// of 2011.
func (l *loop) noteSickness() {
	isIsolated := l.isolation.check(l.now, l.st.View().Applied(), l.machine.HearsQuorum())
	l.node.sick.Store(isIsolated || l.machine.IsWeak(l.me.ID))
}

// isolatedAfter is how long a node is without quorum and without changes before it is isolated. The time
// that all its clients would need to move is added, because moving many clients costs more than a short
// lapse.
const isolatedAfter = time.Second

// isolation finds out whether the watches at a node may be missing changes. A node without quorum
// that still learns the changes through another member is not isolated.
type isolation struct {
	spread func() time.Duration // returns the time over which clients spread their moves to other nodes

	applied   int64
	isStalled bool
	// since is the time of the first check that found the stall, so an earlier pause of this process does
	// not count.
	since int64
}

// check notes the node's state, and reports whether the node is isolated.
func (i *isolation) check(now, applied int64, hearsQuorum bool) bool {
	if !i.isStalled {
		i.since = now
	}
	i.isStalled, i.applied = !hearsQuorum && applied == i.applied, applied
	return i.isStalled && now-i.since >= int64(isolatedAfter+i.spread())
}

// IsSick implements api.Node.
func (n *node) IsSick() bool { return n.sick.Load() }

// Spread implements api.Node.
func (n *node) Spread() time.Duration { return n.limits.Spread(n.cfg.Keys != nil) }
