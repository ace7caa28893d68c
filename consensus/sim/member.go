package sim

import (
	"fmt"
	"math/bits"

	"github.com/ha/doozer/consensus"
)

// tryKill kills a node, and may start another one. If the cluster could not continue then, it does
// so only rarely.
func (c *Cluster) tryKill(n *node) {
	if (c.moves > 0 || !c.isViable(1<<n.index)) && !chance(c.rand, 0.03) {
		return
	}
	c.killNode(n, chance(c.rand, 0.7))
	if chance(c.rand, 0.8) {
		c.between(0, 30*ms, func() { c.spawnNode(true) })
	}
}

// killNode ends a process. If noticed, the other nodes know it at once, as by a reset connection.
func (c *Cluster) killNode(n *node, noticed bool) {
	c.tracef("%s dies", n.id)
	n.dead = true
	n.inbox = nil
	c.endOpsOf(n)
	if !noticed {
		return
	}
	for i := range c.nodes {
		c.after(c.resetDelay(n.index, i), func() { c.linkDown(n.index, i) })
	}
}

// resetDelay returns how long a node takes to notice that another one died.
func (c *Cluster) resetDelay(dead, other int) int64 {
	if c.hardware != nil {
		return c.hardware.Send(dead, other, nil) - c.now
	}
	return span(c.rand, 0, 2*ms)
}

// spawnNode starts a process with a new id, unless there are too many. It copies a snapshot,
// registers, and may become a member.
func (c *Cluster) spawnNode(member bool) {
	live := 0
	for _, n := range c.nodes {
		if !n.dead {
			live++
		}
	}
	if live >= c.p.mostMembers()+maxFollowers || len(c.nodes) == maxNodes {
		return
	}
	n := c.addNode(c.newID(len(c.nodes)))
	c.tracef("%s starts", n.id)
	c.attachNode(n, member)
}

// newID returns an id whose place in the order of ids is random.
func (c *Cluster) newID(index int) consensus.ID {
	return fmt.Sprintf("%c%d", 'a'+c.rand.IntN(26), index)
}

func (c *Cluster) attachNode(n *node, member bool) {
	live := c.liveNodes()
	if len(live) == 0 {
		return
	}

	from := pick(c.rand, live...)
	c.transferSnapshot(from.index, n.index, func(snap *snapshot) {
		if snap == nil {
			c.attachNode(n, member)
			return
		}
		c.tracef("%s attaches by a snapshot of %s at %d", n.id, from.id, snap.state.Applied)
		c.startNode(n, snap)
		for i := range c.nodes {
			c.connect(n.index, i)
		}
		c.registerNode(n, member, 5)
	})
}

// proposeMove is propose for a change of the membership, which counts in moves until it has a
// result.
func (c *Cluster) proposeMove(n *node, mut mutation, then func(*op)) {
	c.moves++
	c.propose(n, mut, func(o *op) {
		c.moves--
		then(o)
	})
}

// registerNode lets the node write its own address.
func (c *Cluster) registerNode(n *node, member bool, tries int) {
	if c.err != nil || n.dead || tries == 0 {
		return
	}
	c.proposeMove(n, mutation{op: opAddr, arg: uint8(n.index), node: -1, rev: clobber}, func(o *op) {
		if o.status != consensus.OK {
			c.after(10*ms, func() { c.registerNode(n, member, tries-1) })
		} else if member {
			c.takeSlot(n, tries)
		}
	})
}

// takeSlot lets a node that is no member take a free slot of the membership.
func (c *Cluster) takeSlot(n *node, tries int) {
	if own, _ := n.slotOf(c, n.index); n.dead || tries == 0 || own >= 0 || !c.hasRoom(n) {
		return
	}
	if n.store.addrs>>n.index&1 == 0 {
		c.registerNode(n, true, tries)
		return
	}

	slot, rev := n.slotOf(c, -1)
	if slot < 0 {
		return
	}

	mut := mutation{op: opSlot, arg: uint8(slot), node: int8(n.index), rev: rev}
	c.proposeMove(n, mut, func(o *op) {
		if o.status != consensus.OK || o.code != codeOK {
			c.after(10*ms, func() { c.takeSlot(n, tries-1) })
		}
	})
}

// hasRoom reports whether alpha allows one more member.
func (c *Cluster) hasRoom(n *node) bool {
	voters := bits.OnesCount64(n.store.voters)
	return int64(2*(voters+1)+1) <= c.p.Alpha && voters < c.p.mostMembers()
}

// removeMember lets the node by remove n from its slot, and sometimes delete its address, as
// package peer does with silent members. It does nothing if the others could not continue without
// n. Later n may take a slot again.
func (c *Cluster) removeMember(by, n *node) {
	slot, rev := by.slotOf(c, n.index)
	rest := by.store.voters &^ (1 << n.index)
	if slot < 0 || bits.OnesCount64(rest&c.liveSet()) <= bits.OnesCount64(rest)/2 {
		return
	}
	mut := mutation{op: opSlot, arg: uint8(slot), node: -1, rev: rev}
	c.proposeMove(by, mut, func(o *op) {
		if o.status == consensus.OK && o.code == codeOK && chance(c.rand, 0.5) {
			c.deleteAddress(by, n)
		}
		if chance(c.rand, 0.5) {
			c.between(0, 50*ms, func() { c.takeSlot(n, 3) })
		}
	})
}

// deleteAddress lets the node by delete the address of n. The others accept no values from n until
// it registers again.
func (c *Cluster) deleteAddress(by, n *node) {
	c.proposeMove(by, mutation{op: opGone, arg: uint8(n.index), node: -1, rev: clobber}, func(*op) {
		if !n.dead {
			c.between(0, 50*ms, func() { c.registerNode(n, false, 3) })
		}
	})
}

// reattachNodes fetches a snapshot for each node that is behind, and that knows no live node which
// is ahead. All nodes that were ahead of it have been replaced while it was away, and it accepts no
// values from the new ones. In the product this is the task of package peer: after some seconds
// without a majority, a node asks the addresses with which it was started, and those of the nodes
// that it knows.
func (c *Cluster) reattachNodes() {
	for _, n := range c.liveNodes() {
		known := n.store.addrs | c.check.membersBetween(n.applied+1, n.applied+c.p.Alpha)
		var best *node
		for _, x := range c.liveNodes() {
			if x.applied <= n.applied {
				continue
			}
			if known>>x.index&1 != 0 {
				best = nil
				break
			}
			if best == nil || x.applied > best.applied {
				best = x
			}
		}
		if best != nil && !n.loading {
			c.fetchSnapshot(n, best.id)
		}
	}
}

// replaceMany kills nodes one after the other, and starts another one for each at about the same
// time. It stops early if too few would remain.
func (c *Cluster) replaceMany(left int) {
	a, _ := c.pickPair()
	if left == 0 || !c.faulty || a == nil {
		return
	}
	if c.isViable(1 << a.index) {
		c.killNode(a, chance(c.rand, 0.7))
		c.spawnNode(chance(c.rand, 0.8))
	}
	c.between(0, 20*ms, func() { c.replaceMany(left - 1) })
}

// addMembers starts nodes that become members, and then calls next.
func (c *Cluster) addMembers(more int, next func()) {
	if !c.faulty {
		return
	}
	for range more {
		c.spawnNode(true)
	}
	c.between(10*ms, 100*ms, next)
}

// removeMembers removes random members, but leaves three.
func (c *Cluster) removeMembers(fewer int) {
	a, b := c.pickPair()
	if fewer == 0 || !c.faulty || a == nil {
		return
	}
	if bits.OnesCount64(b.store.voters) > 3 {
		c.removeMember(b, a)
	}
	c.between(5*ms, 50*ms, func() { c.removeMembers(fewer - 1) })
}

// replaceMembers replaces the members in old one by one. Each is removed before or after its
// successor was added. Then it is killed, or continues as a follower.
func (c *Cluster) replaceMembers(old uint64, first bool) {
	by, _ := c.pickPair()
	if old == 0 || !c.faulty || by == nil {
		return
	}

	n := c.nodes[bits.TrailingZeros64(old)]
	rest := old &^ (1 << n.index)
	leave := func() {
		if by, _ := c.pickPair(); by != nil && !n.dead {
			c.removeMember(by, n)
		}
		c.between(5*ms, 60*ms, func() {
			if c.faulty && !n.dead && chance(c.rand, 0.5) && c.isViable(1<<n.index) {
				c.killNode(n, chance(c.rand, 0.7))
			}
			c.replaceMembers(rest, first)
		})
	}
	if first {
		leave()
		c.addMembers(1, func() {})
	} else {
		c.addMembers(1, leave)
	}
}
