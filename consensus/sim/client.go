package sim

import "github.com/ha/doozer/consensus"

// op is a proposal or a read of a client.
type op struct {
	key   uint64 // its index in Cluster.ops
	node  *node
	read  bool
	mut   mutation
	bytes []byte // the encoded mutation
	floor int64  // the highest seqn that a client may have seen when it began

	start, end int64 // numbers from nextStamp; end is 0 until there is an answer
	begun      bool  // its machine has received it
	sending          // of a write
	status     consensus.Status
	seqn       int64
	code       int32
	got        [maxKeys]register
	then       func(*op) // called with the answer

	loggedAt   int64 // the seqn of its mutation in the checker's log, or 0
	loggedCode int32 // its result there
}

// propose sends a mutation to a node, and calls then with the outcome. then may be nil.
func (c *Cluster) propose(n *node, mut mutation, then func(*op)) *op {
	o := c.newOp(n, then)
	mut.id = uint32(o.key) + 1
	o.mut, o.bytes = mut, c.encodeMutation(mut)
	if c.trace != nil {
		c.tracef("%s <- client %d: %v", n.id, o.key, o.mut)
	}
	c.addInput(n, input{op: o})
	return o
}

// read asks a node for all registers. With a read lease the driver may answer at once, even while
// the loop is busy.
func (c *Cluster) read(n *node, then func(*op)) *op {
	o := c.newOp(n, then)
	o.read = true
	if c.trace != nil {
		c.tracef("%s <- client %d: read, floor %d", n.id, o.key, o.floor)
	}
	if n.asleep == 0 && n.clock(c.now) < n.until && chance(c.rand, c.p.PDirect) {
		c.tally.Leased++
		n.hasRead = true
		c.endOp(n, consensus.Done{Key: o.key, Read: true, Status: consensus.OK, Seqn: n.applied})
		return o
	}
	c.addInput(n, input{op: o})
	return o
}

func (c *Cluster) newOp(n *node, then func(*op)) *op {
	o := &op{key: uint64(len(c.ops)), node: n, floor: c.shown, start: c.nextStamp(), then: then}
	c.ops = append(c.ops, o)
	c.open++
	return o
}

func (c *Cluster) nextStamp() int64 { c.stamps++; return c.stamps }

// startOp passes an operation to its node's machine.
func (c *Cluster) startOp(n *node, now int64, o *op) {
	o.begun = true
	if o.read {
		n.m.Read(now, o.key)
		return
	}

	n.writes++
	o.turn, o.received = n.writes, c.now
	n.m.Propose(now, o.key, o.bytes)
}

// endOp handles an answer of a node's machine.
func (c *Cluster) endOp(n *node, d consensus.Done) {
	if d.Key >= uint64(len(c.ops)) || c.ops[d.Key].node != n || c.ops[d.Key].read != d.Read {
		c.fail("%s: an answer to no question: %+v", n.id, d)
		return
	}

	o := c.ops[d.Key]
	if o.end != 0 {
		c.fail("%s: a second answer to operation %d: %+v", n.id, o.key, d)
		return
	}

	o.end, o.status, o.seqn, o.code = c.nextStamp(), d.Status, d.Seqn, d.Code
	o.answered = c.now
	c.open--
	c.mixHash(d.Key<<8 | uint64(d.Status))
	if c.trace != nil {
		c.tracef("%s -> client %d: %s", n.id, o.key, describeOp(o))
	}
	c.check.checkAnswer(n, o)
	c.notifyClient(o)
}

// notifyClient calls o.then, after the present run of the node's loop.
func (c *Cluster) notifyClient(o *op) {
	if o.then != nil {
		c.after(0, func() { o.then(o) })
	}
}

// endOpsOf ends the operations of a node that died. Their outcome is unknown.
func (c *Cluster) endOpsOf(n *node) {
	for _, o := range c.ops {
		if o.node == n && o.end == 0 {
			o.end, o.status = c.nextStamp(), lost
			c.open--
			c.notifyClient(o)
		}
	}
}

// lost is the status of an operation whose node died.
const lost consensus.Status = 255

// recordAnswer records what an answer shows to its client.
func (c *Cluster) recordAnswer(o *op) {
	switch {
	case o.status != consensus.OK:
	case o.read:
		c.tally.Reads++
		o.got = o.node.readRegisters()
		c.known = o.got
		if chance(c.rand, 0.05) {
			c.check.checkPastTree(o.node, span(c.rand, o.node.store.FirstKept(), o.node.applied))
		}
	case !o.mut.changesMembers() && o.code == codeOK:
		c.tally.Writes++
		for key := range uint8(maxKeys) {
			if part, ok := o.mut.partFor(key); ok {
				c.known[key] = part.registerAfter(o.seqn)
			}
		}
	}
}

// registerAfter returns the state of the register after m succeeded at seqn.
func (m mutation) registerAfter(seqn int64) register {
	if m.op == opDel {
		return register{}
	}
	return register{m.id, seqn}
}

// scheduleOps starts random operations until there are enough.
func (c *Cluster) scheduleOps() {
	if !c.faulty || len(c.ops) >= c.p.Ops {
		return
	}
	c.between(0, 2*c.p.OpEvery, c.scheduleOps)
	n := c.anyNode()
	if n == nil {
		return
	}

	for range 1 + c.rand.IntN(c.p.Burst) {
		if chance(c.rand, c.p.PRead) {
			c.read(n, nil)
		} else {
			c.writeRegister(n)
		}
	}
}

// writeRegister sets or deletes a register, in some cases only if its revision is what clients
// know. A read at another node may follow the answer.
func (c *Cluster) writeRegister(n *node) {
	mut := mutation{op: opSet, arg: uint8(c.rand.IntN(c.p.Keys)), rev: clobber}
	if chance(c.rand, c.p.PDel) {
		mut.op = opDel
	}
	if chance(c.rand, c.p.PCAS) {
		mut.rev = c.known[mut.arg].rev
	}
	if c.p.Pad > 0 {
		mut.pad = c.rand.IntN(c.p.Pad)
	}
	if mut.op == opSet && chance(c.rand, c.p.PSteps) {
		c.drawLink(&mut)
	}
	if chance(c.rand, c.p.PSteps) {
		mut.more = append(mut.more, c.drawStep(mut.arg))
	}
	c.propose(n, mut, c.readAfterWrite)
}

// readAfterWrite reads at another node immediately after an acknowledged write.
func (c *Cluster) readAfterWrite(o *op) {
	if !c.faulty || o.status != consensus.OK || !chance(c.rand, c.p.PChase) {
		return
	}
	if n := c.anyNode(); n != nil {
		c.read(n, nil)
	}
}

// anyNode returns a running node. It may prefer those that are affected by a fault.
func (c *Cluster) anyNode() *node {
	live := c.liveNodes()
	var back []*node
	for _, n := range live {
		if n.faults > 0 || n.asleep > 0 {
			back = append(back, n)
		}
	}

	if len(back) > 0 && chance(c.rand, c.p.PHeldBack) {
		live = back
	}
	if len(live) == 0 {
		return nil
	}
	return pick(c.rand, live...)
}
