package sim

import "github.com/ha/doozer/consensus"

// forgeMessage sends a message that only a member may send, from a node that is no member at that
// seqn. It must have no effect. It arrives at once, while the receiver has the same configs as the
// checker.
func (c *Cluster) forgeMessage(from, to *node) {
	if from == to || to.asleep > 0 || c.now < to.busy || c.net.paths[from.index][to.index].conn == 0 {
		return
	}
	s := to.applied + 1 + c.rand.Int64N(min(c.p.Alpha, 8))
	if c.check.configOf(s).set>>from.index&1 != 0 {
		return
	}

	msg := consensus.Message{
		Kind: pick(c.rand, consensus.Invite, consensus.Nominate, consensus.Rsvp,
			consensus.Vote, consensus.Reject, consensus.Learn, consensus.Skip),
		Lo: s, Hi: s + 1,
		Round: 1 + c.rand.Int64N(4),
	}

	switch msg.Kind {
	case consensus.Nominate:
		msg.Value = forgedMutation()
	case consensus.Rsvp, consensus.Reject:
		msg.VRound = c.rand.Int64N(msg.Round)
	}
	c.deliverForged(from, to, msg)
}

// deliverForged delivers a forged message at once.
func (c *Cluster) deliverForged(from, to *node, msg consensus.Message) {
	c.tracef("%s forges", from.id)
	c.addInput(to, input{pkt: &packet{from: from.index, to: to.index, msgs: []consensus.Message{msg}}})
}

// forgeAnswer lets a node that is no member answer a message that n sent to the members, before
// they do.
func (c *Cluster) forgeAnswer(n *node, sent []consensus.Message) {
	ask := sent[c.rand.IntN(len(sent))]
	answer := consensus.Message{Kind: consensus.Vote, Lo: ask.Lo, Hi: ask.Lo + 1, Round: ask.Round}
	switch ask.Kind {
	case consensus.Nominate:
	case consensus.Invite:
		answer.Kind = consensus.Rsvp
	default:
		return
	}

	cfg := c.check.configOf(ask.Lo)
	c.after(0, func() {
		from, _ := c.pickPair()
		if n.asleep > 0 || n.dead || from == nil || cfg.set>>from.index&1 != 0 ||
			c.net.paths[from.index][n.index].conn == 0 {
			return
		}
		c.deliverForged(from, n, answer)
	})
}

// addStranger connects a process to all nodes that never becomes one of them.
func (c *Cluster) addStranger() {
	x := c.addNode("stranger")
	x.stranger = true
	for i := range c.nodes[:x.index] {
		c.connect(x.index, i)
	}
	c.sendRandom(x)
}

// sendRandom sends random messages from x to random nodes, repeatedly.
func (c *Cluster) sendRandom(x *node) {
	if x.dead {
		return
	}
	c.between(0, 5*ms, func() { c.sendRandom(x) })
	to, _ := c.pickPair()
	if to == nil || c.net.paths[to.index][x.index].conn == 0 {
		return
	}
	var msgs []consensus.Message
	for range 1 + c.rand.IntN(4) {
		msgs = append(msgs, c.randomMessage(to))
	}
	c.sendMessages(x.index, to.index, msgs)
}

// randomMessage returns a message of any kind except Forward: members may propose a mutation from
// any node.
func (c *Cluster) randomMessage(to *node) consensus.Message {
	r := c.rand
	number := func() int64 {
		return pick(r, to.applied+r.Int64N(2*c.p.Alpha)-c.p.Alpha, to.applied+1, r.Int64N(8), -1, 1<<40, 1<<62)
	}
	msg := consensus.Message{
		Kind: consensus.Kind(r.IntN(int(consensus.Grant) + 2)),
		Lo:   number(), Hi: number(), Num: number(), Flag: chance(r, 0.5),
		Round: pick(r, r.Int64N(5), number()), VRound: pick(r, r.Int64N(5), number()),
		IDs: []consensus.ID{to.id, c.nodes[r.IntN(len(c.nodes))].id},
	}
	if msg.Kind == consensus.Forward {
		msg.Kind = consensus.Beat
	}

	if chance(r, 0.5) {
		msg.Hi = msg.Lo + 1 + r.Int64N(3)
	}
	if chance(r, 0.5) {
		msg.Value = forgedMutation()
	}
	return msg
}
