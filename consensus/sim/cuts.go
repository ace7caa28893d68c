package sim

import "github.com/ha/doozer/consensus"

// cutPath drops everything that a sends to b, until undo is called.
func (c *Cluster) cutPath(a, b *node) (undo func()) {
	c.tracef("cut: %s -> %s", a.id, b.id)
	path := &c.net.paths[a.index][b.index]
	path.cut++
	a.faults++
	return func() {
		c.tracef("cut ends: %s -> %s", a.id, b.id)
		path.cut--
		a.faults--
		c.connect(a.index, b.index)
	}
}

// cutLink cuts the paths in both directions, until undo is called.
func (c *Cluster) cutLink(a, b *node) (undo func()) {
	ab, ba := c.cutPath(a, b), c.cutPath(b, a)
	return func() {
		ab()
		ba()
	}
}

// isolateNode cuts all paths to a, all paths from it, or both. In some cases the nodes notice it,
// as with a refused connection.
func (c *Cluster) isolateNode(a *node, in, out bool) (undos []func()) {
	noticed := chance(c.rand, 0.3)
	for _, b := range c.nodes {
		if b == a {
			continue
		}
		if in {
			undos = append(undos, c.cutPath(b, a))
		}
		if out {
			undos = append(undos, c.cutPath(a, b))
		}
		if noticed {
			c.disconnect(a.index, b.index, ms)
		}
	}
	return undos
}

// isolateAllBut isolates all members except a.
func (c *Cluster) isolateAllBut(a *node) {
	var undos []func()
	for i, b := range c.nodes {
		if a.store.voters>>i&1 != 0 && b != a && !b.dead {
			undos = append(undos, c.isolateNode(b, true, true)...)
		}
	}
	c.addFault(undos...)
}

// splitNodes cuts all paths between two random groups of nodes.
func (c *Cluster) splitNodes() {
	half := c.rand.Uint64()
	var undos []func()
	for i, a := range c.nodes {
		for j, b := range c.nodes {
			if half>>i&1 != half>>j&1 {
				undos = append(undos, c.cutPath(a, b))
			}
		}
	}
	c.addFault(undos...)
}

// flapLink cuts and restores a link repeatedly.
func (c *Cluster) flapLink(a, b *node, times int) {
	if times == 0 || !c.faulty {
		return
	}
	if chance(c.rand, 0.5) {
		c.disconnect(a.index, b.index, ms)
	}
	c.addFault(c.cutLink(a, b), func() {
		c.between(0, c.p.FaultSpan/2, func() { c.flapLink(a, b, times-1) })
	})
}

// withholdMessages withholds some kinds of messages to a node, from one other node or from all.
func (c *Cluster) withholdMessages(kind faultKind, to, from *node) {
	withheld := kindsOf(consensus.Learn, consensus.Skip, consensus.Value)
	if kind == fWithhold {
		withheld = pick(c.rand, withheld, kindsOf(consensus.Learn), kindsOf(consensus.Skip),
			kindsOf(consensus.Value), kindsOf(consensus.Nominate), kindsOf(consensus.Vote),
			kindsOf(consensus.Beat), kindsOf(consensus.Rsvp), allKinds&^kindsOf(consensus.Beat),
			kindsOf(consensus.Seen), kindsOf(consensus.Forward, consensus.ForwardApplied), kinds(c.rand.Uint32()))
	}

	all := kind == fLate || chance(c.rand, 0.5)
	var undos []func()
	for _, n := range c.nodes {
		if n != to && (all || n == from) {
			undos = append(undos, c.withholdKinds(withheld, n, to))
		}
	}
	c.addFault(undos...)
}

// withholdFrom withholds those kinds of messages from a node, whichever live node sends them.
func (c *Cluster) withholdFrom(to *node, withheld kinds) (undos []func()) {
	for _, from := range c.liveNodes() {
		if from != to {
			undos = append(undos, c.withholdKinds(withheld, from, to))
		}
	}
	return undos
}

// withholdKinds withholds those kinds of messages on one path, until undo is called.
func (c *Cluster) withholdKinds(withheld kinds, from, to *node) (undo func()) {
	c.tracef("withhold: %s -> %s %s", from.id, to.id, withheld)
	c.net.paths[from.index][to.index].withheld |= withheld
	to.faults++
	return func() {
		c.tracef("withhold ends: %s -> %s", from.id, to.id)
		to.faults--
		c.releasePackets(from.index, to.index)
	}
}
