package sim

import (
	"io"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
)

// TestSimRests runs schedules in which faults and requests meet a cluster at rest.
func TestSimRests(t *testing.T) {
	checkSchedules(t, func(seed uint64, trace io.Writer) Result { return drawRests(seed).Run(trace) }, 20, 200)
}

// atRest returns a cluster that has been idle for three seconds.
func atRest(members, followers int, rests bool) *Cluster {
	p := healthy(members, followers)
	p.Rests, p.TickLo, p.TickHi = rests, ms/2, ms
	c := newScript(p)
	c.run(c.now+3000*ms, nil)
	return c
}

// packetsWithin returns how many packets a cluster sends within a time. No node may suspect a member
// meanwhile.
func packetsWithin(t *testing.T, c *Cluster, d int64) int {
	before := c.net.sent
	for end := c.now + d; c.now < end; {
		c.run(c.now+ms, nil)
		for _, n := range c.liveNodes() {
			assert.T(t, !suspectsAny(n), n.id)
		}
	}
	assert.Equal(t, nil, c.err)
	return int(c.net.sent - before)
}

func suspectsAny(n *node) bool {
	return slices.ContainsFunc(n.m.Info().Members, func(m consensus.MemberInfo) bool { return m.Suspect })
}

// timeOf returns how long a write or a read at a node takes.
func timeOf(t *testing.T, c *Cluster, n *node, read bool) int64 {
	begun := c.now
	var o *op
	if read {
		o = c.read(n, nil)
	} else {
		o = c.propose(n, mutation{op: opSet, rev: clobber}, nil)
	}
	c.run(c.now+5000*ms, func() bool { return o.end != 0 })
	assert.Equal(t, consensus.OK, o.status)
	return c.now - begun
}

func TestRestSavesHeartbeats(t *testing.T) {
	for _, size := range [][2]int{{3, 0}, {5, 0}, {3, 2}} {
		awake := packetsWithin(t, atRest(size[0], size[1], false), 3000*ms)
		c := atRest(size[0], size[1], true)
		for range 3 { // each write has to be followed by a rest again
			timeOf(t, c, c.nodes[len(c.nodes)-1], false)
			resting := packetsWithin(t, c, 3000*ms)
			assert.T(t, resting < awake/4, size, resting, awake)
		}
	}
}

// A node that never rests gets all heartbeats in time.
func TestRestKeepsPaceWithOthers(t *testing.T) {
	awake := packetsWithin(t, atRest(3, 1, false), 3000*ms)
	for i := range 4 {
		c := atRest(3, 1, true)
		c.nodes[i].m.AllowRest(false)
		mixed := packetsWithin(t, c, 3000*ms)
		assert.T(t, mixed > awake*7/8 && mixed < awake*9/8, i, mixed, awake)
	}
}

func TestRestKeepsReadLeases(t *testing.T) {
	c := atRest(3, 0, true)
	n := c.nodes[1]
	timeOf(t, c, n, true)
	c.run(c.now+5*ms, nil)
	for range 1000 { // less than LeaseIdle
		c.run(c.now+ms, nil)
		assert.T(t, n.clock(c.now) < n.until)
	}
}

// The first request after a rest takes no longer than it would have without one, in each phase of
// the rest. With a frozen member it takes no longer than just after the freeze.
func TestFirstRequestAfterRest(t *testing.T) {
	slowest := func(rests, read, freezes bool, at int) (worst int64) {
		for phase := int64(0); phase < 220*ms; phase += 11 * ms {
			c := atRest(3, 1, rests)
			c.run(c.now+phase, nil)
			if freezes {
				c.pauseNode(c.nodes[1])
			}
			worst = max(worst, timeOf(t, c, c.nodes[at], read))
		}
		return worst
	}
	for _, at := range []int{0, 2, 3} {
		for _, kind := range [][2]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
			read, freezes := kind[0], kind[1]
			awake, rested := slowest(false, read, freezes, at), slowest(true, read, freezes, at)
			assert.T(t, rested <= awake+awake/8+ms, at, kind, rested, awake)
		}
	}
}

func TestRestingClusterFindsFrozenMember(t *testing.T) {
	for phase := int64(0); phase < 220*ms; phase += 11 * ms {
		c := atRest(3, 1, true)
		c.run(c.now+phase, nil)
		c.pauseNode(c.nodes[1])
		c.run(c.now+8*c.p.Fill, nil)
		for _, i := range []int{0, 2, 3} {
			assert.T(t, suspectsAny(c.nodes[i]), phase, i)
		}
	}
}

// A late answer ends the rests for some seconds, so that a member that stalls is measured as often
// as without them.
func TestLateAnswerPreventsRests(t *testing.T) {
	awake := packetsWithin(t, atRest(3, 0, false), 1000*ms)
	c := atRest(3, 0, true)
	resume := c.pauseNode(c.nodes[1])
	c.run(c.now+300*ms, nil)
	resume()
	c.run(c.now+2000*ms, nil)
	assert.T(t, packetsWithin(t, c, 1000*ms) > awake*3/4)
	c.run(c.now+10_000*ms, nil)
	assert.T(t, packetsWithin(t, c, 1000*ms) < awake/4)
}
