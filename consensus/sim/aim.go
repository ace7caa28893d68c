package sim

import (
	"math/rand/v2"
	"slices"

	"github.com/ha/doozer/consensus"
)

// The faults in this file aim at one rule each. The first ones test read leases: they affect a node
// with a read lease while others write, and read there when a mistake would be visible.

// readLeaseLength returns the usual length of a read lease. Between regions it is longer.
func (p *Params) readLeaseLength() int64 {
	if p.ReadLease > 0 {
		return min(p.ReadLease, p.Fill)
	}
	return p.Fill / 4 * 3
}

// faultFor lets faults last for d, and at most until endFaults.
func (c *Cluster) faultFor(d int64, undos ...func()) { c.after(d, c.undoOnce(undos)) }

// lastMoment isolates the node whose read lease lasts longest, because of its length or a slow
// clock. w writes just before the read lease ends, and the node receives reads until it does.
func (c *Cluster) lastMoment(w *node) {
	h := w
	for _, x := range c.liveNodes() {
		if float64(x.until-x.clock(c.now))/x.rate > float64(h.until-h.clock(c.now))/h.rate {
			h = x
		}
	}

	length := max(c.p.readLeaseLength(), h.until-h.clock(c.now)+c.p.wayBetween(w.index, h.index))
	c.faultFor(2*length, c.isolateNode(h, true, true)...)
	c.after(c.p.DelayHi, func() {
		left := int64(float64(h.until-1-h.clock(c.now)) / h.rate)
		if left <= 0 {
			return
		}
		c.after(left-min(left, span(c.rand, 0, c.p.readLeaseLength()/32)), func() { c.visitNode(w, false) })
		for _, early := range []int64{0, 5 * us, 50 * us, 500 * us} {
			if early <= left {
				c.after(left-early, func() { c.visitNode(h, true) })
			}
		}
	})
}

// delayReadLeaseRequests delays h's requests for read leases until its previous read leases have
// ended at their grantors. Meanwhile w writes much, which h does not receive.
func (c *Cluster) delayReadLeaseRequests(h, w *node) {
	length := c.p.readLeaseLength()
	late := span(c.rand, length, length*8/5)
	var asks, rest []func()
	for _, x := range c.liveNodes() {
		if x != h {
			asks = append(asks, c.withholdKinds(kindsOf(consensus.Beat), h, x))
			rest = append(rest, c.withholdKinds(allKinds&^kindsOf(consensus.Grant), x, h))
		}
	}

	c.faultFor(late, asks...)
	c.faultFor(3*length, rest...)
	for range 4 {
		c.between(length/2, late, func() { c.visitNode(w, false) })
	}
	for range 6 {
		c.after(late+span(c.rand, 0, 4*c.p.DelayHi), func() { c.visitNode(h, true) })
	}
}

// writeBurst lets w write several times, and then isolates it. The others receive only the last of
// these writes, so they fill the entries of w with both nops and mutations. Meanwhile h, which does
// not receive the results, is asked repeatedly.
func (c *Cluster) writeBurst(h, w *node) {
	withheld := pick(c.rand, kindsOf(consensus.Learn, consensus.Skip, consensus.Value),
		kindsOf(consensus.Learn, consensus.Skip, consensus.Value, consensus.Nominate))
	c.faultFor(5*c.p.Fill, c.withholdFrom(h, withheld)...)
	mute := c.undoOnce(c.isolateNode(w, false, true))
	for range c.rand.IntN(5) {
		c.visitNode(w, false)
	}

	mute()
	for range 1 + c.rand.IntN(4) {
		c.visitNode(w, false)
	}

	c.between(0, 2*c.p.DelayHi, func() {
		if !w.dead {
			c.disconnectAll(w)
			c.faultFor(4*c.p.Fill, c.isolateNode(w, true, true)...)
		}
	})
	for range 8 {
		c.between(0, 3*c.p.Fill, func() { c.visitNode(h, true) })
	}
}

// disconnectAll lets all nodes notice that their connections with n ended, as after the end of its
// process.
func (c *Cluster) disconnectAll(n *node) {
	for _, x := range c.nodes {
		if x != n {
			c.disconnect(n.index, x.index, 0)
		}
	}
}

// visitNode reads or writes at a node if it is not paused, while there are faults.
func (c *Cluster) visitNode(n *node, read bool) {
	switch {
	case !c.faulty || !n.isLive() || n.asleep > 0:
	case read:
		c.read(n, nil)
	default:
		c.writeRegister(n)
	}
}

// The fault below gives a member a snapshot that ends below its votes, which matter later. Other
// faults rarely do that: a member that needs a snapshot has seldom voted above it, and then other
// members seldom ask for its votes.

// drawSnapshotsBelowVotes draws how often the fault occurs.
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
		c.between(0, c.p.FaultTime, c.snapshotBelowVotes)
	}
}

// snapshotBelowVotes lets a member vote, but learn nothing. Another member writes, and its last
// writes reach only the voter. Then the voter gets a snapshot from a third member. This one does
// not know the last writes, and asks the voter for its votes later.
func (c *Cluster) snapshotBelowVotes() {
	awake := slices.DeleteFunc(c.liveNodes(), func(n *node) bool {
		return n.asleep > 0 || c.check.newestConfig().set>>n.index&1 == 0
	})
	if !c.faulty || len(awake) < 3 {
		return
	}

	order := c.rand.Perm(len(awake))
	voter, writer := awake[order[0]], awake[order[1]]
	withheld := kindsOf(consensus.Learn, consensus.Skip, consensus.Value, consensus.Invite)
	trip := 2 * c.p.longestDelay()
	c.faultFor(4*trip+c.p.Transfer, c.withholdFrom(voter, withheld)...)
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
