package sim

import (
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
)

// In these schedules the faults never end. A seed picks a majority that stays up and connected, on
// a network that may become slow. The other members die, or lose links in one direction or both.
// The nodes have the default times, and the clients of all nodes keep sending requests.

const (
	maxLastingDelay = 500 * ms // of a message
	linkTimeout     = 3000 * ms
	onsetSpan       = 2000 * ms

	// From settleTime after the last fault began, each node of the majority has to complete a read
	// and a write within promisedTime. Its client may retry. All but one in some thousand schedules
	// need at most serveTime: in those, rounds compete next to broken links at the longest delay.
	settleTime   = 10_000 * ms
	serveTime    = 10_000 * ms
	promisedTime = 20_000 * ms
)

// RunLasting runs the schedule of a seed with faults that never end, and checks that a connected
// majority serves. If trace is not nil, it receives a line for each event.
func RunLasting(seed uint64, trace io.Writer) Result {
	return runLastingWithin(promisedTime, seed, trace)
}

func runLastingWithin(limit int64, seed uint64, trace io.Writer) Result {
	return drawLasting(seed).runSchedule(trace, func(c *Cluster) (live bool) {
		serving := c.beginLastingFaults()
		c.run(c.now+onsetSpan+settleTime, nil)
		c.checkServing(serving, limit)
		return c.err == nil
	})
}

// drawLasting returns the parameters of a cluster on a quiet network.
func drawLasting(seed uint64) Params {
	r := rand.New(rand.NewPCG(seed, 3))
	return Params{
		Seed: seed, Members: 3 + r.IntN(5), Extra: pick(r, 0, 0, 1), Alpha: pick[int64](r, 2048, 4096),
		Fill: int64(consensus.DefaultFill), Timeout: int64(consensus.DefaultTimeout),
		ReadLease: pick[int64](r, 0, 0, 0, 0, -1), PreferReads: chance(r, 0.1),
		TickLo: 4 * ms, TickHi: 5 * ms, Skew: pick(r, 0, consensus.ClockError/5),
		DelayLo: 100 * us, DelayHi: 400 * us, Ordered: true,
		Keys: maxKeys, Changes: 200, PRead: 0.5, PDirect: 0.9,
		OpEvery: pick(r, 30*ms, 200*ms, int64(time.Second)),
	}
}

// beginLastingFaults starts the load, and within onsetSpan the faults. It returns the nodes that
// have to serve: a majority of the members, and the followers, which keep their links to it.
func (c *Cluster) beginLastingFaults() (serving []*node) {
	c.keepClientsBusy()
	c.run(pick(c.rand, 0, 1000*ms, 1000*ms), nil)

	var minority []*node
	size := pick(c.rand, (c.p.Members-1)/2, c.rand.IntN((c.p.Members+1)/2))
	for _, i := range c.rand.Perm(len(c.nodes)) {
		if n := c.nodes[i]; len(minority) < size && n.isVoter() {
			minority = append(minority, n)
		} else {
			serving = append(serving, n)
		}
	}

	if chance(c.rand, 0.2) { // the quorum may need a member that is still remembered as sick
		cure := c.stallNode(serving[0])
		c.run(c.now+5000*ms, nil)
		cure()
	}

	c.between(0, pick(c.rand, 0, onsetSpan), c.slowNetwork)
	for _, n := range minority {
		c.between(0, pick(c.rand, 0, onsetSpan), func() {
			c.breakNode(n)
			c.after(linkTimeout, c.closeOneWayLinksOfFollowers)
		})
	}
	return serving
}

// keepClientsBusy starts reads and writes at random nodes, without end.
func (c *Cluster) keepClientsBusy() {
	c.between(0, 2*c.p.OpEvery, c.keepClientsBusy)
	if n := c.anyNode(); chance(c.rand, c.p.PRead) {
		c.read(n, nil)
	} else {
		c.writeRegister(n)
	}
}

// lag is the range of a delay that a path adds to each packet.
type lag struct{ lo, hi int64 }

func drawLag(r *rand.Rand) lag {
	hi := pick(r, 0, span(r, 0, 100*ms), span(r, 0, maxLastingDelay), span(r, 0, maxLastingDelay), maxLastingDelay)
	return lag{pick(r, 0, span(r, 0, hi), hi), hi}
}

// slowNetwork gives the same delay and jitter to all links or to those of one node, or to each link
// its own.
func (c *Cluster) slowNetwork() {
	l, kind, one := drawLag(c.rand), c.rand.IntN(3), c.rand.IntN(len(c.nodes))
	for a := range c.nodes {
		for b := range a {
			switch {
			case kind == 0:
				c.slowLink(a, b, drawLag(c.rand))
			case kind == 1, a == one, b == one:
				c.slowLink(a, b, l)
			}
		}
	}
}

func (c *Cluster) slowLink(a, b int, l lag) {
	c.tracef("lag: %s - %s: %s to %s", c.nodes[a].id, c.nodes[b].id, formatTime(l.lo), formatTime(l.hi))
	c.net.paths[a][b].lag, c.net.paths[b][a].lag = l, l
}

// breakNode kills n, makes it sick, isolates it in one direction or both, or cuts some of its paths.
// The rest of those can make it a bridge, or leave it a quorum of its own.
func (c *Cluster) breakNode(n *node) {
	switch kind := c.rand.IntN(9); {
	case kind == 8:
		c.stallNode(n)
	case kind < 2:
		c.killNode(n, kind == 0)
	case kind < 5:
		c.isolateNode(n, kind != 2, kind != 3)
	default:
		for _, x := range slices.DeleteFunc(slices.Clone(c.nodes), func(x *node) bool { return x == n }) {
			switch c.rand.IntN(8) {
			case 0:
				c.cutPath(n, x)
			case 1:
				c.cutPath(x, n)
			case 2:
				c.cutLink(n, x)
			case 3:
				c.cutLink(n, x)
				c.disconnect(n.index, x.index, ms)
			}
		}
	}
}

// closeOneWayLinksOfFollowers ends the connections on which a follower is not heard, as package peer
// does. Heartbeats do not show that to a follower. Members have to do without this help.
func (c *Cluster) closeOneWayLinksOfFollowers() {
	for from, n := range c.nodes {
		for to := range c.nodes {
			if !n.isVoter() && c.net.paths[from][to].cut > 0 {
				c.disconnect(from, to, ms)
			}
		}
	}
}

func (n *node) isVoter() bool { return n.store.voters>>n.index&1 != 0 }

// checkServing checks that each of the nodes completes a read and a write within a time.
func (c *Cluster) checkServing(serving []*node, limit int64) {
	open := make([]int, len(serving))
	for i, n := range serving {
		open[i] = 2
		c.probeNode(n, false, quickProbes, &open[i])
		c.probeNode(n, true, quickProbes, &open[i])
	}

	c.run(c.now+limit, func() bool { return slices.Max(open) == 0 })
	for i, n := range serving {
		if open[i] > 0 {
			c.fail("liveness: %s reaches a connected majority, and %d of its 2 probes failed for %s",
				n.id, open[i], formatTime(limit))
		}
	}
}
