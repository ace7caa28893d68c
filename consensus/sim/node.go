package sim

import (
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/store"
)

// input is an input to a node's loop. One of its fields is set, or none if it was withdrawn.
type input struct {
	pkt   *packet
	op    *op
	other func(now int64) // handles a tick, a snapshot, or a change of a link
}

// node is a process: a machine, its driver and its store.
type node struct {
	id       consensus.ID
	index    int
	addrFile string // the path of its address
	m        *consensus.Machine
	out      consensus.Output
	dests    []int // the nodes to which out.Messages go
	store    replica

	applied  int64
	settled  int64 // applied before the present run of the loop
	writes   int64 // of its clients
	latest   *op   // the latest of these that is in the log
	dead     bool
	stranger bool  // not a node of the cluster: see forge.go
	asleep   int   // the number of faults that stop its loop
	faults   int   // the number of other faults that affect it
	busy     int64 // its loop collects inputs until then
	waking   bool  // there is an event for the end of that
	turning  bool  // with Hardware: a turn of its loop waits, or is under way
	tickAt   int64 // with Hardware: there is an event for the tick that is due then, by its own clock
	ticked   bool  // there is a tick among the inputs
	hasRead  bool  // reads were answered with a read lease since the last tick
	inbox    []input
	loading  bool // it is fetching a snapshot

	retirement retirement

	slow    int64   // its packets take this many times as long; 0: no such fault
	lazy    int64   // its loop collects inputs for this long after each run
	rate    float64 // of its clock
	offset  int64
	until   int64 // the last result of ReadUntil
	codes   []int32
	changes []consensus.Membership
}

// isLive reports whether the node has started, and has not died.
func (n *node) isLive() bool { return !n.dead && n.m != nil }

// clock returns the node's own monotonic time.
func (n *node) clock(now int64) int64 { return n.offset + int64(float64(now)*n.rate) }

// startNode starts a node with the state of a snapshot.
func (c *Cluster) startNode(n *node, snap *snapshot) {
	n.rate = c.p.drawRate(c.rand)
	n.offset = span(c.rand, 0, int64(time.Hour))
	c.restoreTree(n, snap)
	n.settled = n.applied
	fill, readLease := c.p.drawTimes(c.rand)
	m, err := consensus.New(consensus.Config{
		Self:        n.id,
		Alpha:       c.p.Alpha,
		Seed:        c.rand.Uint64(),
		Fill:        time.Duration(fill),
		Timeout:     time.Duration(c.p.Timeout),
		LogBytes:    c.p.LogBytes,
		LogSeqns:    c.p.LogSeqns,
		ReadLease:   time.Duration(readLease),
		MaxInflight: c.p.MaxInflight,
		PreferReads: c.p.PreferReads,
		LagTime:     c.p.lagTime(),
		LeaseIdle:   time.Duration(c.p.LeaseIdle),
	}, snap.state)
	if err != nil {
		c.fail("%s: New: %v", n.id, err)
		return
	}
	n.m = m
	m.AllowRest(c.p.Rests)
	c.between(0, c.p.TickHi, func() { c.tickNode(n) })
}

// tickNode adds a tick to the node's inputs if the machine says that one is due. At most one tick
// waits there.
func (c *Cluster) tickNode(n *node) {
	switch {
	case n.dead:
		return
	case c.hardware != nil:
		c.startTurn(n)
		return
	}
	c.between(c.p.TickLo, c.p.TickHi, func() { c.tickNode(n) })
	if !n.ticked && n.clock(c.now) >= n.m.Due()-2*ms {
		n.ticked = true
		c.addInput(n, input{other: func(now int64) {
			n.ticked = false
			c.ticks++
			n.tick(now)
		}})
	}
}

// tick does what is due in the node's machine.
func (n *node) tick(now int64) {
	if n.hasRead {
		n.hasRead = false
		n.m.NoteReads(now)
	}
	n.m.Tick(now)
}

// addInput adds an input for the node's loop, which handles it at once unless it is busy or paused.
func (c *Cluster) addInput(n *node, in input) {
	if n.stranger {
		return
	}
	n.inbox = append(n.inbox, in)
	switch {
	case n.asleep > 0:
	case c.hardware != nil:
		c.startTurn(n)
	case c.now >= n.busy:
		c.runLoop(n)
	case !n.waking:
		n.waking = true
		c.after(n.busy-c.now, func() { c.runLoop(n) })
	}
}

// runLoop is one run of the node's loop: it handles all inputs, applies what was learned, and sends
// answers and messages.
func (c *Cluster) runLoop(n *node) {
	n.waking = false
	if !n.isLive() || n.asleep > 0 || len(n.inbox) == 0 {
		return
	}

	now := n.clock(c.now)
	c.stepInputs(n, now)
	c.noteCut(n)
	c.applyLearned(n, now)
	c.answerClients(n)
	c.sendOutput(n)
	switch {
	case n.lazy > 0:
		n.busy = c.now + span(c.rand, n.lazy/2, n.lazy)
	case c.faulty && chance(c.rand, c.p.Busy):
		n.busy = c.now + span(c.rand, 0, c.p.BusyMax)
	}
}

func (c *Cluster) stepInputs(n *node, now int64) {
	for _, in := range n.inbox {
		c.steps++
		switch {
		case in.pkt != nil:
			c.tracePacket("", in.pkt)
			n.m.Step(now, c.nodes[in.pkt.from].id, in.pkt.msgs)
		case in.op != nil:
			c.startOp(n, now, in.op)
		case in.other != nil:
			in.other(now)
		}
	}
	clear(n.inbox)
	n.inbox = n.inbox[:0]
	c.check.checkUnapplied(n, now)
}

// applyLearned applies what the machine learned, and then takes its answers and messages.
func (c *Cluster) applyLearned(n *node, now int64) {
	for c.err == nil {
		entries, to, ok := n.m.Entries()
		if !ok {
			break
		}
		c.applyEntries(n, entries, to)
		n.m.Applied(now, n.codes, n.changes)
		c.vouchForLinks(n)
	}
	n.until = n.m.ReadUntil() // before any message is sent
	n.m.Take(&n.out)
	c.check.checkSent(n, n.out.Messages)
}

func (c *Cluster) answerClients(n *node) {
	for _, d := range n.out.Done {
		c.endOp(n, d)
	}
}

// sendOutput sends the machine's messages, and fetches the snapshot that it needs.
func (c *Cluster) sendOutput(n *node) {
	for i, to := range n.dests {
		if c.net.paths[to][n.index].conn == 0 {
			continue
		}
		msgs := n.out.Messages[i].Msgs
		c.sendMessages(n.index, to, msgs)
		if c.faulty && chance(c.rand, c.p.Forge) {
			c.forgeAnswer(n, msgs)
		}
	}

	if n.out.Snapshot != "" && !n.loading {
		c.fetchSnapshot(n, n.out.Snapshot)
	}
	n.settled = n.applied
}

// applyEntries applies a batch to the node's store, and shows every seqn to the checker. The batch
// is split after each mutation that may change the members, because the machine needs the seqn of
// the change.
func (c *Cluster) applyEntries(n *node, entries []consensus.Entry, to int64) {
	n.codes, n.changes = n.codes[:0], n.changes[:0]
	last := n.applied
	for _, e := range entries {
		if e.Seqn <= last || e.Seqn > to {
			c.fail("%s: entry %d of %d..%d is out of order", n.id, e.Seqn, last+1, to)
		}
		c.check.checkApplied(n, last+1, e.Seqn, nil)
		c.check.checkApplied(n, e.Seqn, e.Seqn+1, e.Value)
		if c.err != nil {
			return
		}

		last = e.Seqn
		if c.hardware != nil {
			c.hardware.Applied(n.index, e.Seqn)
		}

		n.store.entries = append(n.store.entries, store.Entry{Seqn: e.Seqn, Mutation: storeMutation(e.Value)})
		mut := c.ops[idOf(e.Value)-1].mut
		if mut.changesMembers() {
			c.flushEntries(n, e.Seqn)
			c.updateVoters(n, e.Seqn)
		}
		if c.trace != nil {
			c.tracef("%s applies %d: %v code %d", n.id, e.Seqn, mut, c.check.at(e.Seqn).code)
		}
	}

	c.check.checkApplied(n, last+1, to+1, nil)
	if c.trace != nil && to > last {
		c.tracef("%s applies nops to %d", n.id, to)
	}
	c.flushEntries(n, to)
}

// vouchForLinks tells the machine which of its links lead to nodes with an address in the store.
func (c *Cluster) vouchForLinks(n *node) {
	for i, x := range c.nodes {
		if c.net.paths[i][n.index].conn != 0 {
			n.m.Vouch(x.id, i >= setBits || n.store.addrs>>i&1 != 0)
		}
	}
}
