package sim

import (
	"slices"

	"github.com/ha/doozer/consensus"
)

// packet contains messages from one node to another, in order.
type packet struct {
	from, to int
	conn     int // the connection on which it was sent
	msgs     []consensus.Message
}

// path is the state of the network from one node to another.
type path struct {
	cut      int // the number of faults that drop all packets
	withheld kinds
	lag      lag
	// The connection with the sender, as the receiver's driver knows it, or 0.
	conn int
	last int // the highest connection so far

	arrived int64 // when the last packet arrives, with Params.Ordered
}

// kinds is a set of message kinds.
type kinds uint32

func (k kinds) has(kind consensus.Kind) bool { return k>>kind&1 != 0 }

func kindsOf(list ...consensus.Kind) kinds {
	var k kinds
	for _, kind := range list {
		k |= 1 << kind
	}
	return k
}

const allKinds = ^kinds(0)

// newNetwork returns a network with room for that many nodes.
func newNetwork(nodes int) (n network) {
	n.paths = slices.Collect(slices.Chunk(make([]path, nodes*nodes), nodes))
	return n
}

// network carries packets. Its state is a matrix: paths[from][to].
type network struct {
	paths  [][]path
	conns  int       // the number of connections so far
	frames int       // how often a node sent messages to another one
	sent   int       // the messages in them
	parked []*packet // packets of withheld kinds
}

// sendMessages sends messages in one packet, or each in a packet of its own. It copies them, since
// they belong to the machine.
func (c *Cluster) sendMessages(from, to int, msgs []consensus.Message) {
	c.net.frames++
	c.net.sent += len(msgs)
	msgs = slices.Clone(msgs)
	for i := range msgs {
		msgs[i].IDs = slices.Clone(msgs[i].IDs)
	}

	conn, withheld := c.net.paths[to][from].conn, c.net.paths[from][to].withheld
	if withheld == 0 && !chance(c.rand, c.p.Split) {
		c.sendPacket(&packet{from, to, conn, msgs})
		return
	}
	for i := range msgs {
		if p := (&packet{from, to, conn, msgs[i : i+1]}); withheld.has(msgs[i].Kind) {
			c.net.parked = append(c.net.parked, p)
		} else {
			c.sendPacket(p)
		}
	}
}

// sendPacket loses, duplicates or delays a packet.
func (c *Cluster) sendPacket(p *packet) {
	if c.faulty && chance(c.rand, c.p.Double) {
		c.delayPacket(&packet{p.from, p.to, p.conn, slices.Clone(p.msgs)})
	}
	if c.net.paths[p.from][p.to].cut > 0 || c.faulty && chance(c.rand, c.p.Loss) {
		c.tracePacket("lost", p)
		return
	}
	c.delayPacket(p)
}

func (c *Cluster) delayPacket(p *packet) {
	c.after(c.drawArrival(p)-c.now, func() { c.deliverPacket(p) })
}

// drawArrival returns when a packet arrives.
func (c *Cluster) drawArrival(p *packet) int64 {
	if c.hardware != nil {
		return c.hardware.Send(p.from, p.to, p.msgs)
	}

	d := span(c.rand, c.p.DelayLo, c.p.DelayHi) * max(1, c.nodes[p.from].slow, c.nodes[p.to].slow)
	if c.faulty && chance(c.rand, c.p.Far) {
		d += span(c.rand, 0, c.p.FarMax)
	}

	at, path := c.now+d+c.p.wayBetween(p.from, p.to), &c.net.paths[p.from][p.to]
	at += span(c.rand, path.lag.lo, path.lag.hi)
	if c.p.Ordered {
		at = max(at, path.arrived)
		path.arrived = at
	}
	return at
}

// deliverPacket passes a packet to its node. A cut also drops packets that were sent before it.
// Packets of a connection that has ended are dropped. A packet that arrives before its connection
// was reported reports it.
func (c *Cluster) deliverPacket(p *packet) {
	path, n := &c.net.paths[p.from][p.to], c.nodes[p.to]
	if path.cut == 0 {
		c.linkUp(p.from, p.to, p.conn)
	}
	if n.dead || path.cut > 0 || path.conn != p.conn || p.conn == 0 {
		c.tracePacket("lost", p)
		return
	}
	c.addInput(n, input{pkt: p})
}

// releasePackets sends the withheld packets of a path, in any order.
func (c *Cluster) releasePackets(from, to int) {
	c.net.paths[from][to].withheld = 0
	c.net.parked = slices.DeleteFunc(c.net.parked, func(p *packet) bool {
		released := p.from == from && p.to == to
		if released {
			c.delayPacket(p)
		}
		return released
	})
}

// linkUp reports a connection with from to the driver of to. It replaces an older one.
func (c *Cluster) linkUp(from, to, conn int) {
	path, x, n := &c.net.paths[from][to], c.nodes[from], c.nodes[to]
	if n.dead || x.dead || conn <= path.last {
		return
	}

	c.linkDown(from, to)
	path.conn, path.last = conn, conn
	c.addInput(n, input{other: func(now int64) {
		c.tracef("%s link up: %s", n.id, x.id)
		n.m.LinkUp(now, x.id)
		c.vouchForLinks(n)
	}})
}

// linkDown reports to the driver of to that its connection with from ended, and drops the packets
// from it that are still among the inputs.
func (c *Cluster) linkDown(from, to int) {
	path, x, n := &c.net.paths[from][to], c.nodes[from], c.nodes[to]
	if n.dead || path.conn == 0 {
		return
	}

	path.conn = 0
	for i, in := range n.inbox {
		if in.pkt != nil && in.pkt.from == from {
			n.inbox[i] = input{}
		}
	}
	c.addInput(n, input{other: func(now int64) {
		c.tracef("%s link down: %s", n.id, x.id)
		n.m.LinkDown(now, x.id)
	}})
}

// disconnect ends the connection of two nodes. Each notices that after a time of its own, up to
// lag, and connects again some time later.
func (c *Cluster) disconnect(a, b int, lag int64) {
	for _, end := range [2][2]int{{a, b}, {b, a}} {
		conn := c.net.paths[end[0]][end[1]].conn
		c.between(0, lag, func() {
			if c.net.paths[end[0]][end[1]].conn == conn {
				c.linkDown(end[0], end[1])
				c.between(ms, 20*ms, func() { c.connect(a, b) })
			}
		})
	}
}

// connect connects two nodes that have no connection, unless there is a cut between them.
func (c *Cluster) connect(a, b int) {
	ab, ba := &c.net.paths[a][b], &c.net.paths[b][a]
	if ab.cut > 0 || ba.cut > 0 || c.nodes[a].dead || c.nodes[b].dead || ab.conn != 0 && ab.conn == ba.conn {
		return
	}
	c.net.conns++
	conn := c.net.conns
	c.between(0, c.p.DelayHi, func() { c.linkUp(a, b, conn) })
	c.between(0, c.p.DelayHi, func() { c.linkUp(b, a, conn) })
}
