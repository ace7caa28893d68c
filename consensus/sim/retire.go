package sim

import (
	"math/rand/v2"

	"github.com/ha/doozer/consensus"
)

// The fault below ends a member as package peer does while recovery is on: the member retires,
// abstains, and dies. Its clients continue, so they also read with what is left of its read leases.

// retirement is how far a node is on the way to its end.
type retirement struct {
	since    int64 // the number from nextStamp at which it retired; 0: it has not
	clock    int64 // its own time then
	abstains bool
	lastVote int64 // what Abstain has returned
}

// abstainsFrom reports whether the node must not vote for a value at s.
func (r *retirement) abstainsFrom(s int64, value uint32) bool {
	return r.abstains && value != 0 && s > r.lastVote
}

// drawRetirements draws how many nodes retire.
func (p *Params) drawRetirements(r *rand.Rand) {
	if chance(r, 0.15) {
		p.Retirements = 1 + r.IntN(2)
	}
}

// scheduleRetirements starts the fault at random times.
func (c *Cluster) scheduleRetirements() {
	for range c.p.Retirements {
		c.between(0, c.p.FaultTime/2, c.retireNode)
	}
}

// retireNode lets a node retire, if the others can continue without it. It does not always wait
// for the time that Retire returns, since safety must not depend on that.
func (c *Cluster) retireNode() {
	n := c.anyNode()
	if n == nil || !c.faulty || n.retirement.since > 0 || !c.isViable(1<<n.index) {
		return
	}
	c.addInput(n, input{other: func(now int64) {
		c.tracef("%s retires", n.id)
		n.retirement.since, n.retirement.clock = c.nextStamp(), now
		c.between(0, 2*int64(n.m.Retire()), func() { c.abstain(n) })
	}})
	c.faultFor(span(c.rand, c.p.Fill, c.p.FaultTime+c.p.Fill), func() {
		if !n.dead {
			c.killNode(n, chance(c.rand, 0.7))
		}
	})
}

// abstain ends the votes of a node that has retired.
func (c *Cluster) abstain(n *node) {
	c.addInput(n, input{other: func(int64) {
		n.retirement.abstains, n.retirement.lastVote = true, n.m.Abstain()
		c.tracef("%s abstains above %d", n.id, n.retirement.lastVote)
	}})
}

// checkRetired checks that a retired node requests no read lease, and nominates no later write of
// another node in its own slots.
func (k *checker) checkRetired(n *node, msg *consensus.Message) {
	switch r := &n.retirement; {
	case r.since == 0:
	case msg.Kind == consensus.Beat && msg.Num > r.clock:
		k.c.fail("%s: requests a read lease, having retired", n.id)
	case msg.Kind == consensus.Nominate && msg.Round == 1 && msg.Value != nil:
		if o := k.c.ops[idOf(msg.Value)-1]; o.node != n && o.start > r.since {
			k.c.fail("%s: nominates #%d for %s, having retired", n.id, idOf(msg.Value), o.node.id)
		}
	}
}
