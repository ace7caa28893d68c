package peer

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/ha/doozer/internal/api/balance"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/wire"
)

// crowd holds what this node knows about the node at the other end of a link, for balancing clients
// among the members.
type crowd struct {
	clients int   // the other node's number of clients
	toldAt  int64 // when that number of clients arrived; 0 if never
	// quickest is the lowest typical round-trip time seen so far, or 0. The minimum reflects distance
	// rather than load.
	quickest int64
}

// balanceClients periodically evens out the members' numbers of clients, until ctx ends: see package
// balance. A round visits each client, so it runs outside the loop.
func (in *instance) balanceClients(ctx context.Context) {
	balancer, others := &in.node.limits.Balancer, make(chan []balance.Member, 1)
	for wait.Sleep(ctx, balance.Round) {
		own := balancer.BeginRound()
		in.node.inbox.call(func(l *loop) { others <- l.exchangeCrowds(own) })
		select {
		case members := <-others:
			balancer.AskClients(members)
		case <-ctx.Done():
		}
	}
}

// exchangeCrowds sends this node's number of clients to the other members, and returns theirs. A
// node that clients should avoid takes no part, and neither does a follower.
func (l *loop) exchangeCrowds(own int) (others []balance.Member) {
	info := l.machine.Info()
	if !info.Member || l.sick.Load() || l.life.reached(phaseLeaving) {
		return nil
	}
	for _, m := range info.Members {
		k := l.linkTo(m.ID)
		if k == nil {
			continue
		}
		k.sendNews(l.now, wire.News{Clients: int64(own) + 1})
		if k.crowd.toldAt == 0 || m.Answer == 0 {
			continue
		}
		k.crowd.quickest = min(cmp.Or(k.crowd.quickest, m.Answer), m.Answer)
		others = append(others, balance.Member{
			ID: m.ID, Clients: k.crowd.clients, Age: time.Duration(l.now - k.crowd.toldAt),
			RoundTrip: time.Duration(k.crowd.quickest), IsHealthy: !m.Suspect && !l.machine.IsWeak(m.ID),
		})
	}
	return others
}

// takeCrowd notes the other node's number of clients. The reader of the link calls it.
func (k *link) takeCrowd(clients int64) {
	k.node.inbox.addLinkEvent(k, func(l *loop, k *link) {
		k.crowd.clients, k.crowd.toldAt = int(min(clients, math.MaxInt32)), l.now
	})
}
