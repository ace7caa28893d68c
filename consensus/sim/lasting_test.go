package sim

import (
	"cmp"
	"io"
	"slices"
	"testing"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestQuorumServes runs schedules whose faults never end.
//
// Promise: connected-quorum-serves
func TestQuorumServes(t *testing.T) {
	const lastFixed = 250 // these have to serve in half of the promised time
	run := func(seed uint64, trace io.Writer) Result {
		if seed <= lastFixed {
			return runLastingWithin(serveTime, seed, trace)
		}
		return RunLasting(seed, trace)
	}
	checkSchedules(t, run, 30, lastFixed)
}

// The only member that a follower reaches is cut off for a moment, and refuses its writes meanwhile.
func TestFollowerOnSlowNetworkGetsOverRefusals(t *testing.T) {
	testenv.SkipIfShort(t)
	for seed := range uint64(8) {
		p := drawLasting(seed)
		p.Members, p.Extra, p.OpEvery, p.PRead = 3, 1, 25*ms, 0
		res := p.runSchedule(nil, func(c *Cluster) bool {
			follower := slices.IndexFunc(c.nodes, func(n *node) bool { return !n.isVoter() })
			member := (follower + 1) % 4
			c.slowLink(member, follower, lag{pick(c.rand, maxLastingDelay/2, maxLastingDelay), maxLastingDelay})
			c.keepClientsBusy()
			c.run(onsetSpan, nil)
			for _, other := range []int{(follower + 2) % 4, (follower + 3) % 4} {
				c.cutLink(c.nodes[follower], c.nodes[other])
				c.disconnect(follower, other, ms)
				c.after(onsetSpan, func() {
					c.after(200*ms, c.cutLink(c.nodes[member], c.nodes[other]))
					c.disconnect(member, other, ms)
				})
			}
			c.run(c.now+onsetSpan+settleTime, nil)
			settled := len(c.ops)
			c.run(c.now+serveTime, nil)
			for _, o := range c.ops[settled:] {
				if o.end > 0 && o.status != consensus.OK {
					c.fail("liveness: a write at %s failed: %s", o.node.id, describeOp(o))
				}
			}
			return c.err == nil
		})
		if res.Err != nil {
			t.Error(res.Err)
		}
	}
}

// Members 0 and 1 have no link, and each has a quorum with 2 and 3. If each filled the entries of the
// other before these can be relayed, a write would need many attempts.
func TestBrokenLinkOnSlowNetworkFailsNoWrite(t *testing.T) {
	testenv.SkipIfShort(t)
	for seed := range uint64(8) {
		p := drawLasting(seed)
		p.Members, p.Extra, p.OpEvery, p.PRead = 5, 0, 100*ms, 0
		p.Alpha = consensus.DefaultAlpha
		res := p.runSchedule(nil, func(c *Cluster) bool {
			for a := range c.nodes {
				for b := range a {
					c.slowLink(a, b, lag{0, maxLastingDelay})
				}
			}
			c.killNode(c.nodes[4], true)
			c.cutLink(c.nodes[0], c.nodes[1])
			c.after(linkTimeout, func() { c.disconnect(0, 1, ms) })
			c.run(settleTime, nil)
			c.keepClientsBusy()
			c.run(c.now+3*serveTime, nil)
			for _, o := range c.ops {
				if o.end > 0 && o.status != consensus.OK {
					t.Errorf("seed %d: a write at %s failed: %s", seed, o.node.id, describeOp(o))
				}
			}
			return true
		})
		if res.Err != nil {
			t.Error(res.Err)
		}
	}
}

// The filler has a quick quorum, and no link to a slow member. All members that hear the slow one need it or
// a second slow one for their quorums, so none finds it far. The filler fills its slots ahead of use when
// the faults begin, and then keeps writing. The slow member has to learn from the others which slots it
// has lost.
func TestSlowMemberBehindBrokenLinkWrites(t *testing.T) {
	testenv.SkipIfShort(t)
	for seed := range uint64(4) {
		p := drawLasting(seed)
		p.Members, p.Extra, p.Alpha = 7, 0, consensus.DefaultAlpha
		res := p.runSchedule(nil, func(c *Cluster) bool {
			byID := slices.SortedFunc(slices.Values(c.nodes), func(x, y *node) int { return cmp.Compare(x.id, y.id) })
			filler, slow, leaf, dead := byID[0], byID[1:3], byID[3], byID[4]
			part := func(x, y *node) {
				c.cutLink(x, y)
				c.disconnect(x.index, y.index, ms)
			}
			c.killNode(dead, true)
			part(filler, slow[0])
			for _, n := range byID {
				for _, far := range slow {
					if n != far {
						c.slowLink(n.index, far.index, lag{200 * ms, 200 * ms})
					}
				}
				if n != leaf && n != filler {
					part(leaf, n) // so the leaf completes only the filler's quorum
				}
			}

			var keepWriting func()
			keepWriting = func() {
				c.after(30*ms, keepWriting)
				c.writeRegister(filler)
			}
			keepWriting()
			c.run(c.now+settleTime, nil)
			c.checkServing(slow[:1], serveTime)
			return c.err == nil
		})
		if res.Err != nil {
			t.Error(res.Err)
		}
	}
}

// For a round trip, each member looks partitioned to itself.
func TestSuddenDelayFailsNoWrite(t *testing.T) {
	for seed := range uint64(6) {
		p := drawLasting(seed)
		p.Extra, p.OpEvery, p.PRead, p.Alpha = 0, 50*ms, 0, consensus.DefaultAlpha
		res := p.runSchedule(nil, func(c *Cluster) bool {
			c.keepClientsBusy()
			c.run(1000*ms, nil)
			for a := range c.nodes {
				for b := range a {
					c.slowLink(a, b, lag{maxLastingDelay, maxLastingDelay})
				}
			}
			c.run(serveTime, nil)
			for _, o := range c.ops {
				if o.end > 0 && o.status != consensus.OK {
					c.fail("liveness: a write at %s failed: %s", o.node.id, describeOp(o))
				}
			}
			return true
		})
		if res.Err != nil {
			t.Error(res.Err)
		}
	}
}
