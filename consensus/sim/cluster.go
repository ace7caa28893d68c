package sim

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sort"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Cluster is a set of nodes in virtual time. It belongs to one goroutine.
type Cluster struct {
	p      Params
	rand   *rand.Rand
	all    store.Glob // matches all files
	now    int64
	events []event // the next one is the last
	net    network
	nodes  []*node
	cutAt  int64    // when a node last lacked a connection
	faulty bool     // packets may be lost, duplicated and delayed for long
	undos  []func() // end the present faults

	hardware Hardware // nil: work takes no time, and delays are random

	ops   []*op
	open  int // operations without an answer
	moves int // membership changes without a result
	// the highest seqn with a mutation that any node applied, so that local reads and watches show
	// it
	shown  int64
	stamps int64             // grows with each start and end of an operation
	known  [maxKeys]register // the latest state of each key that a client read or wrote

	watchers []*watcher
	check    *checker

	tally Tally
	steps int    // inputs that machines handled
	ticks int    // ticks among them
	hash  uint64 // of everything that happened
	err   error  // the first error
	trace io.Writer
}

// newCluster returns a cluster without nodes.
func newCluster(p Params) *Cluster {
	return &Cluster{
		p:    p,
		rand: rand.New(rand.NewPCG(p.Seed, 2)),
		all:  store.MustCompileGlob("/**"),
		net:  newNetwork(max(maxNodes, p.Members+p.Extra)),
	}
}

// bootNodes starts nodes at revision base. seats are the nodes in the membership's slots, and
// configs are the configs of the first alpha seqns after base.
func (c *Cluster) bootNodes(ids []consensus.ID, base int64, seats []int, configs []config) {
	for _, id := range ids {
		c.addNode(id)
	}
	state := consensus.State{Applied: base}
	for i, cfg := range configs {
		configs[i] = c.newConfig(cfg.from, cfg.set)
		state.Configs = append(state.Configs, consensus.Membership{From: cfg.from, Members: c.nodeIDs(cfg.set)})
	}

	files := c.firstFiles(seats)
	c.check = newChecker(c, base, files, configs)
	c.shown = base
	for _, n := range c.nodes {
		c.startNode(n, &snapshot{at: base, rev: files[0].Rev, files: files, state: state})
	}

	for i := range c.nodes {
		for j := range c.nodes[:i] {
			if c.hardware == nil || j < c.p.Members {
				c.connect(i, j)
			}
		}
	}
}

// firstFiles returns the initial files, all with the same revision: the address of each node, and
// the slots, of which those beyond seats are empty.
func (c *Cluster) firstFiles(seats []int) (files []store.File) {
	rev := max(1, c.p.Base)
	for _, n := range c.nodes {
		files = append(files, store.File{Path: n.addrFile, Value: []byte("here"), Rev: rev})
	}

	for slot := range maxSlots {
		f := store.File{Path: slotPath(uint8(slot)), Rev: rev}
		if slot < len(seats) {
			f.Value = []byte(c.nodes[seats[slot]].id)
		}
		files = append(files, f)
	}

	if c.p.PSteps > 0 {
		files = append(files, store.File{Path: ctl.Format, Value: []byte(ctl.FormatText(1, 1)), Rev: rev})
	}
	return files
}

// addNode adds a process that is not running yet.
func (c *Cluster) addNode(id consensus.ID) *node {
	n := &node{id: id, index: len(c.nodes), addrFile: ctl.NodeFile(id, ctl.Addr)}
	c.nodes = append(c.nodes, n)
	return n
}

// indexOf returns the index of the node with that id.
func (c *Cluster) indexOf(id consensus.ID) (int, bool) {
	i := slices.IndexFunc(c.nodes, func(n *node) bool { return n.id == id })
	return i, i >= 0
}

// event is a function that is due at a virtual time.
type event struct {
	at int64
	fn func()
}

// after calls fn when d has passed. Functions of the same time are called in the order in which
// they were added. Most are due soon, so few events have to move.
func (c *Cluster) after(d int64, fn func()) {
	at := c.now + d
	i := sort.Search(len(c.events), func(i int) bool { return c.events[i].at <= at })
	c.events = slices.Insert(c.events, i, event{at, fn})
}

// between calls fn after a random time in [lo, hi].
func (c *Cluster) between(lo, hi int64, fn func()) { c.after(span(c.rand, lo, hi), fn) }

// run handles events until virtual time t, until an error, or until stop returns true. stop may be
// nil.
func (c *Cluster) run(t int64, stop func() bool) {
	for c.err == nil && len(c.events) > 0 && c.events[len(c.events)-1].at <= t {
		e := c.events[len(c.events)-1]
		c.events = c.events[:len(c.events)-1]
		c.now = e.at
		c.mixHash(uint64(e.at))
		e.fn()

		if c.p.MaxSteps > 0 && c.steps-c.ticks > c.p.MaxSteps {
			c.fail("storm: %d steps, where some thousands are usual", c.steps-c.ticks)
		}
		if stop != nil && stop() {
			return
		}
	}
	if c.err == nil {
		c.now = max(c.now, t)
	}
}

// fail records the first error, which ends the schedule.
func (c *Cluster) fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf("at %s: %w", formatTime(c.now), fmt.Errorf(format, args...))
		c.tracef("FAILURE %v", c.err)
	}
}

// mixHash adds x to the hash with which two runs are compared.
func (c *Cluster) mixHash(x uint64) { c.hash = (c.hash ^ x) * 0x100000001b3 }

// liveNodes returns the running nodes, by index.
func (c *Cluster) liveNodes() []*node {
	var out []*node
	for _, n := range c.nodes {
		if n.isLive() {
			out = append(out, n)
		}
	}
	return out
}

// liveSet returns the running nodes, as bits.
func (c *Cluster) liveSet() (set uint64) {
	for _, n := range c.liveNodes() {
		set |= 1 << n.index
	}
	return set
}

// isViable reports whether the live nodes, except those in without, are a majority of every config
// from the highest applied seqn on. Only then can the cluster be expected to continue.
//
// Seqns that only unregistered nodes have applied do not count, since the others do not accept
// values from them. They may have to agree on it again, so the majorities are required from a lower
// seqn on.
func (c *Cluster) isViable(without uint64) bool {
	live, reach := c.liveSet()&^without, int64(0)
	for i, n := range c.nodes {
		if (live&c.check.addrs)>>i&1 != 0 {
			reach = max(reach, n.applied)
		}
	}
	return c.check.hasMajorities(live, reach+1)
}
