package sim

import (
	"math/rand/v2"
	"slices"

	"github.com/ha/doozer/consensus"
)

// The fault in this file gives a member a snapshot that ends below its votes, which matter later. Other faults rarely do that: a
// member that needs a snapshot has seldom voted above it, and then other members seldom ask for its votes.

// drawSnapshotsBelowVotes draws how often the fault occurs. It is the last draw, so the schedules without the fault are the same
// as before it was added.
func (p *Params) drawSnapshotsBelowVotes(r *rand.Rand) {
	if !chance(r, 0.05) {
		return
	}
	p.SnapshotsBelowVotes = 2 + r.IntN(4)
	p.Burst, p.Transfer, p.MaxInflight = 1, 10*ms, 0 // so that writes are nominated at once
	p.thinFaults()                                   // other faults often keep the members from voting
}

// scheduleSnapshotsBelowVotes starts the fault at random times.
func (c *Cluster) scheduleSnapshotsBelowVotes() {
	for range c.p.SnapshotsBelowVotes {
		c.after(span(c.rand, 0, c.p.FaultTime), c.snapshotBelowVotes)
	}
}

// snapshotBelowVotes lets a member vote, but learn nothing. Another member writes, and its last writes reach only the voter. Then the
// voter gets a snapshot from a third member. This one does not know the last writes, and asks the voter for its votes later.
func (c *Cluster) snapshotBelowVotes() {
	awake := slices.DeleteFunc(c.liveNodes(), func(n *node) bool { return n.asleep > 0 || c.check.newestConfig().set>>n.index&1 == 0 })
	if !c.faulty || len(awake) < 3 {
		return
	}
	order := c.rand.Perm(len(awake))
	voter, writer := awake[order[0]], awake[order[1]]
	held := kindsOf(consensus.Learn, consensus.Skip, consensus.Value, consensus.Invite)
	trip := 2 * c.p.longestDelay()
	c.faultFor(4*trip+c.p.Transfer, c.withholdFrom(voter, held)...)
	c.visitNode(writer, false)
	c.after(2*trip, func() {
		if !c.faulty {
			return
		}
		var ends []func()
		for _, x := range c.liveNodes() {
			if x != writer && x != voter {
				ends = append(ends, c.cutLink(writer, x))
			}
		}
		c.faultFor(4*trip+c.p.Transfer+4*c.p.Fill, ends...)
		c.visitNode(writer, false)
		source := voter
		for _, x := range awake {
			if x != writer && !x.dead && x.applied > source.applied {
				source = x
			}
		}
		if source != voter && !voter.dead && !voter.loading {
			c.fetchSnapshot(voter, source.id)
		}
	})
}
