package sim

import "github.com/ha/doozer/consensus"

// Clients send writes without waiting for the answers to earlier ones. These enter the log in the
// order in which their node received them, unless
//
//   - the log has something else where the earlier one was nominated first, as after a fault;
//   - the earlier one was under way for so long that the node sent the later one to another member;
//   - the earlier one had an answer before the node sent the later one: its outcome was unknown.

// sending is what happened to a write before it entered the log.
type sending struct {
	turn     int64 // how many writes its node had received by then
	received int64 // when that was
	// when its node forwarded it last, or first nominated it; or when it was applied, if a lone
	// member did so without a message
	sent     int64
	answered int64 // when its client got an answer
}

// noteSent records that n nominates or forwards a write of its own clients.
func (k *checker) noteSent(n *node, msg *consensus.Message) {
	id := idOf(msg.Value)
	if id == 0 || int(id) > len(k.c.ops) || k.c.ops[id-1].node != n {
		return
	}
	o := k.c.ops[id-1]
	if o.sent == 0 || msg.Kind == consensus.Forward { // after a refusal it is forwarded again
		o.sent = k.c.now
	}
}

// noteCut records whether n lacks a connection. It may then nominate without a message.
func (c *Cluster) noteCut(n *node) {
	if c.hardware != nil || c.cutAt == c.now {
		return // with Hardware there are no such faults
	}
	for i, x := range c.nodes {
		if x != n && !x.dead && c.net.paths[i][n.index].conn == 0 {
			c.cutAt = c.now
			return
		}
	}
}

// checkOrder checks that the write o, which is at the end of the log, was received after those of
// the same node before it.
func (k *checker) checkOrder(s int64, o *op) {
	if o.sent == 0 {
		o.sent = k.c.now
	}

	last := o.node.latest
	if last == nil || last.turn < o.turn {
		o.node.latest = o
		return
	}

	excused := o.end > 0 && o.answered <= last.sent || last.sent-o.received >= k.c.p.patience()
	if k.c.p.Ordered && !excused && k.c.cutAt < o.received && !k.wasNominatedBelow(s, o.mut.id) {
		k.c.fail("order: %s received #%d before #%d, and they are applied at %d and %d",
			o.node.id, o.mut.id, last.mut.id, s, last.loggedAt)
	}
}

// patience returns how long each node waits at least before it sends writes to another member than
// earlier ones.
func (p *Params) patience() int64 {
	fill := p.Fill
	if p.Uneven {
		fill /= 2
	}
	return int64(2 * float64(fill) / (1 + consensus.ClockError))
}

// wasNominatedBelow reports whether the mutation was nominated at a seqn below s.
func (k *checker) wasNominatedBelow(s int64, id uint32) bool {
	for i := range k.ballots[:s-k.base-1] {
		if nom := k.ballots[i].nominationIn(1); nom != nil && nom.value == id {
			return true
		}
	}
	return false
}
