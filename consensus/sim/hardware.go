package sim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/store"
)

// Hardware models the machines and the network of a cluster whose speed is measured. Such a cluster
// has no faults except for the nodes that [Cluster.Kill] ends.
type Hardware interface {
	// Run calls step when a core of the node's machine is free. Once the core has done the work
	// that step returns, Run calls done.
	Run(node int, step func() Work, done func())
	// Applied is called in a step for each write that the node applies.
	Applied(node int, seqn int64)
	// Send sends messages, and returns when they arrive. Without messages it sends the end of a
	// connection.
	Send(from, to int, msgs []consensus.Message) (at int64)
}

// Work is what a node does in a step, apart from the writes that it applies.
type Work struct {
	Frames   int // sent or received: all messages from a node to another one at a time
	Messages int // in these frames
	Requests int // of clients
}

// setBits is the number of nodes that fit into a set. Nodes beyond it are followers of a measured
// cluster. They are registered from the start, and never become members.
const setBits = 64

// NewMeasured starts a cluster on hw. Node 0 is the first member, and the followers come after the
// members. Of the parameters, Seed, Members, Extra, Fill, ReadLease, PreferReads, Alpha and LogBytes
// count.
func NewMeasured(p Params, hw Hardware) (*Cluster, error) {
	if p.Members < 1 || p.Members > consensus.MaxMembers || p.Extra < 0 {
		return nil, fmt.Errorf("sim: a cluster has 1 to %d members, and 0 or more followers", consensus.MaxMembers)
	}
	c := newCluster(Params{
		Seed:        p.Seed,
		Members:     p.Members,
		Extra:       p.Extra,
		Fill:        p.Fill,
		ReadLease:   p.ReadLease,
		PreferReads: p.PreferReads,
		Alpha:       cmp.Or(p.Alpha, consensus.DefaultAlpha),
		LogBytes:    p.LogBytes,
		Changes:     1000,
		DelayHi:     10 * ms,
		TickHi:      ms,
		PDirect:     1,
		Ordered:     true,
	})

	c.hardware = hw
	var ids []consensus.ID
	var seats []int
	for i := range p.Members + p.Extra {
		ids = append(ids, fmt.Sprintf("%016d", i)) // as long as in the product
		if i < p.Members {
			seats = append(seats, i)
		}
	}
	c.bootNodes(ids, measuredBase, seats, []config{{from: measuredBase + 1, set: 1<<p.Members - 1}})
	return c, c.err
}

// measuredBase is the first revision. Seqns are as long in messages as in a cluster that has run
// for a while.
const measuredBase = 1 << 20

// Now returns the virtual time, in nanoseconds.
func (c *Cluster) Now() int64 { return c.now }

// After calls fn when d nanoseconds have passed.
func (c *Cluster) After(d int64, fn func()) { c.after(d, fn) }

// Advance lets time pass. It stops at the first error, and returns it.
func (c *Cluster) Advance(d time.Duration) error {
	c.run(c.now+int64(d), nil)
	return c.err
}

// Write writes a mutation of that many bytes as a client of a node. It calls done with the seqn, or
// with 0 if the outcome is unknown.
func (c *Cluster) Write(node, bytes int, done func(seqn int64)) {
	mut := mutation{op: opSet, rev: clobber}
	mut.pad = min(max(0, bytes-len(c.encodeMutation(mut))), store.MaxValue-idBytes)
	c.propose(c.nodes[node], mut, func(o *op) {
		if o.status != consensus.OK {
			o.seqn = 0
		}
		done(o.seqn)
	})
}

// Read reads as a client of a node, and calls done after the answer.
func (c *Cluster) Read(node int, done func()) {
	c.read(c.nodes[node], func(*op) { done() })
}

// Kill ends a node. The others notice it by the end of their connections, or, if silent, by its
// silence.
func (c *Cluster) Kill(node int, silent bool) { c.killNode(c.nodes[node], !silent) }

// startTurn starts a turn of the node's loop, unless there is one. Clients get their answers before
// the messages are written.
func (c *Cluster) startTurn(n *node) {
	if n.turning || n.dead {
		return
	}
	n.turning = true
	c.hardware.Run(n.index, func() Work { return c.stepTurn(n) }, func() {
		if n.dead {
			return
		}
		c.answerClients(n)
		c.hardware.Run(n.index, n.sendingWork, func() {
			n.turning = false
			if !n.dead {
				c.sendOutput(n)
				c.awaitTurn(n)
			}
		})
	})
}

// stepTurn is the part of a turn up to the answers.
func (c *Cluster) stepTurn(n *node) (w Work) {
	if n.dead {
		return w
	}
	for _, in := range n.inbox {
		switch {
		case in.pkt != nil:
			w.Frames++
			w.Messages += len(in.pkt.msgs)
		case in.op != nil:
			w.Requests++
		}
	}

	now := n.clock(c.now)
	c.stepInputs(n, now)
	if n.m.Due() <= now {
		n.tick(now)
	}
	c.applyLearned(n, now)
	return w
}

// sendingWork is the work for the messages that a turn sends.
func (n *node) sendingWork() (w Work) {
	for i := range n.out.Messages {
		w.Frames++
		w.Messages += len(n.out.Messages[i].Msgs)
	}
	return w
}

// awaitTurn starts the next turn, at once if there is input, or else when a tick is due.
func (c *Cluster) awaitTurn(n *node) {
	switch due := n.m.Due(); {
	case len(n.inbox) > 0 || due <= n.clock(c.now):
		c.startTurn(n)
	case due != n.tickAt:
		n.tickAt = due
		c.after(due-n.clock(c.now), func() { c.startTurn(n) })
	}
}
