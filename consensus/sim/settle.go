package sim

import "github.com/ha/doozer/consensus"

// checkLiveness checks that the cluster continues once the faults have ended. New requests to every
// live node must soon succeed, and all nodes must apply the same log. Earlier requests may have
// lost their answers, and may take until their timeout. It reports whether the cluster was able to
// continue, and did.
func (c *Cluster) checkLiveness() bool {
	p := &c.p
	probes := 0
	for _, n := range c.liveNodes() {
		probes += 2
		c.probeNode(n, false, quickProbes, &probes)
		c.probeNode(n, true, quickProbes, &probes)
	}

	soon := maxBackoffs*p.Fill + maxDelays*p.longestDelay()
	well := func() bool { return probes == 0 && c.hasConverged() }
	c.run(c.now+soon/2, well)
	if !well() {
		if !c.isViable(0) {
			return false
		}
		c.reattachNodes()
		c.run(c.now+soon/2, well) // their members change first, and each change can outdate the snapshots of others
	}

	c.run(c.now+soon/2, well)
	over := func() bool { return c.open == 0 && c.moves == 0 && well() }
	if well() {
		c.run(c.now+p.Timeout+p.Timeout/50+soon, over)
	}

	switch {
	case c.err != nil || over():
		return c.err == nil
	case c.isViable(0):
		c.fail("liveness: %s after all faults ended: %d probes unanswered, %d operations open, %d changes of membership under way, converged: %v",
			formatTime(c.now-p.FaultTime), probes, c.open, c.moves, c.hasConverged())
	}
	return false
}

// The limits for the time until the cluster continues. Half of the schedules need less than one
// fill, and one in a thousand needs 30: its nodes have backed off, for up to six fills at a time,
// or wait for half of the limit until they fetch a snapshot from new nodes.
const (
	maxBackoffs = 80  // fills
	maxDelays   = 100 // packet delays
)

// quickProbes is how many times an operation is repeated at once. Then there are pauses. A distant
// follower with a small window catches up slowly, and the repeated writes of several ones would let
// the log grow as fast.
const quickProbes = 4

// probeNode repeats an operation at n until it succeeds.
func (c *Cluster) probeNode(n *node, read bool, quick int, left *int) {
	then := func(o *op) {
		switch {
		case o.status == consensus.OK:
			*left--
		case quick > 0:
			c.probeNode(n, read, quick-1, left)
		default:
			c.after(c.p.Timeout, func() { c.probeNode(n, read, 0, left) })
		}
	}
	if read {
		c.read(n, then)
	} else {
		c.propose(n, mutation{op: opSet, arg: uint8(c.rand.IntN(c.p.Keys)), rev: clobber}, then)
	}
}

// hasConverged reports whether all live nodes applied the same mutations.
func (c *Cluster) hasConverged() bool {
	for _, n := range c.nodes {
		if !n.dead && !n.stranger && (n.m == nil || n.store.View().Rev() != c.check.rev) {
			return false
		}
	}
	return true
}

// checkStandstill checks that the log does not grow without load, and that the nodes then send
// little more than heartbeats. First they fill what the faults left unlearned, and may back off for
// up to six fills at a time. So there are several windows, each longer than that. One in which the
// log does not grow is sufficient, since only load would move it again. The log may grow for longer
// than its entries are used: while members change their pace, they skip further ahead of use.
func (c *Cluster) checkStandstill() {
	span := 8*c.p.Fill + 2*c.p.longestDelay()
	for try := range quietWindows {
		end, use, sent := c.check.logEnd(), c.highestUse(), c.net.sent
		c.run(c.now+span, nil)
		if try+1 >= unusedWindows && c.highestUse() > use {
			c.fail("liveness: with no load entries are still used after %s", formatTime(int64(try+1)*span))
		}
		if c.check.logEnd() > end || try == 0 {
			continue
		}

		pairs := len(c.liveNodes()) * (len(c.liveNodes()) - 1)
		c.inForce()
		fills := int(span/c.p.Fill + 1)
		if c.p.Uneven {
			fills *= 2
		}
		if said := c.net.sent - sent; said > pairs*fills*maxPulse {
			c.fail("storm: with no load %d messages in %s among %d pairs of nodes", said, formatTime(span), pairs)
		}
		return
	}
	c.fail("liveness: with no load the log still grows after %s", formatTime(quietWindows*span))
}

// inForce checks that the log reached the newest config, because a membership change counts as use
// of its first seqn. (The initial configs do not come from a change.)
func (c *Cluster) inForce() {
	cfg, end := c.check.newestConfig(), c.check.logEnd()
	if cfg.from > max(end, c.check.base+c.p.Alpha) && len(cfg.members) > 1 && c.isViable(0) {
		c.fail("liveness: with no load the config from %d on is not in force; the log ends at %d", cfg.from, end)
	}
}

// highestUse returns the highest seqn in use that a live node knows.
func (c *Cluster) highestUse() int64 {
	use := int64(0)
	for _, n := range c.liveNodes() {
		use = max(use, n.m.Info().Use)
	}
	return use
}

const (
	unusedWindows = 4  // after them, no entry is used any more
	quietWindows  = 12 // after them, the log does not grow any more
)

// maxPulse limits the messages from one node to another in a fill: four heartbeats, a GRANT for
// each, and half as many for followers.
const maxPulse = 10

// checkConsistency checks the final trees of all nodes, and that all watchers saw everything.
func (c *Cluster) checkConsistency() {
	c.watchToEnd()
	for _, n := range c.liveNodes() {
		c.check.checkTree(n, n.store.View())
		if k := n.m.Info().Contradictions; k > 0 {
			c.fail("%s: was told %d values that differ from what it had learned", n.id, k)
		}
	}
}
