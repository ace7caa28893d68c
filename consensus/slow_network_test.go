package consensus

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// congestion returns the arrival of messages that take 50 to 350 ms, and stay in order.
func (c *cluster) congestion(seed uint64) func(from, to ID) int64 {
	r, last := rand.New(rand.NewPCG(seed, 1)), map[[2]ID]int64{}
	return func(from, to ID) int64 {
		if from == to {
			return c.now
		}
		path := [2]ID{from, to}
		last[path] = max(last[path], c.now+50*ms+r.Int64N(300*ms))
		return last[path]
	}
}

// A network that becomes slow for all costs no round of Paxos, and soon makes no member suspect.
func TestOnsetOfCongestionFillsNothing(t *testing.T) {
	for seed := range uint64(4) {
		c := newCluster(t, 4096, []ID{"a", "b", "c", "d", "e"}[:3+seed/3*2]...)
		c.pass(time.Second)
		slowly, key := c.congestion(seed), uint64(0)
		c.passApart(2*time.Second, slowly, func() {
			if key++; key%20 == 1 {
				c.propose(c.ids[key%3], key)
			}
			invites := slices.ContainsFunc(c.coming, func(l letter) bool { return l.msg.Kind == Invite })
			assert.T(t, !invites, seed, key)
		})
		c.passApart(2*time.Second, slowly, func() {
			for _, x := range c.ms["a"].nodes {
				assert.T(t, x.IsHealthy() && x.AwaitedBy() == 0, seed, x.id)
			}
		})
		assert.Equal(t, 100, c.okay, seed)
		assert.T(t, c.ms["a"].Info().SlowNetwork, seed)
	}
}

// The rounds of a deaf member can never win, and would make those of the others lose.
func TestMemberWithoutQuorumOpensNoRound(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(from, to ID, msg *Message) bool {
		assert.T(t, from != "a" || msg.Kind != Invite, *msg)
		return to == "a"
	}
	c.propose("a", 1) // before a has noticed
	c.propose("a", 2)
	c.pass(10 * time.Second)
	c.mustEnd("a", 2, Unknown)
}

// Only b hears a, which is first in the order of those that fill.
func TestMemberWithoutQuorumHasNoTurn(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c", "d", "e")
	c.drop = func(from, to ID, _ *Message) bool { return min(from, to) == "a" && max(from, to) != "b" }
	c.pass(time.Second)
	assert.Equal(t, int64(DefaultFill), c.ms["b"].fillTimeout(4))
}

func TestLostRoundsLengthenTheWait(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	for lost := range 10 {
		m.backOff()
		m.backOff() // a second member rejects the same round
		assert.Equal(t, min(int64(DefaultFill)/4<<lost, 2240*ms), m.filling.delay)
		c.pass(time.Duration(m.filling.next - c.now))
	}
	m.backOff()
	c.propose("a", 1)
	c.run()
	assert.T(t, m.filling.delay == 0 && m.filling.next <= c.now+int64(DefaultFill), m.filling)
}

func TestFollowerLeavesMemberWithoutQuorum(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.join("f", 64, State{Configs: c.ms["a"].Configs()})
	cut := c.ms["f"].forwardTarget().id
	c.drop = func(from, to ID, _ *Message) bool { return max(from, to) != "f" && (from == cut || to == cut) }
	c.pass(3 * DefaultFill)
	c.propose("f", 1)
	c.pass(3 * DefaultFill)
	c.mustEnd("f", 1, OK)
}

// A node that catches up repeats its request many times before the first values can arrive.
func TestSlowNetworkRepeatsNoStream(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.propose("a", 1)
	slowly := c.congestion(1)
	c.passApart(2*time.Second, slowly, func() {})
	m, sent := c.ms["a"], map[ID]int{}
	follower := m.nodeByID("f") // it answers no heartbeats
	c.passApart(time.Second/2, slowly, func() {
		for _, x := range []*node{m.byID["b"], follower} {
			if c.now/ms%100 == 0 {
				m.onFollow(x, &Message{Kind: Follow, Lo: 1})
			}
			if x.sub.pos == 1 {
				sent[x.id]++
				x.sub.pos, x.sub.moved = m.applied+1, c.now
			}
		}
	})
	assert.Equal(t, map[ID]int{"b": 1, "f": 1}, sent)
}

// The last that a has from c is that c hears b. Only b knows that this is no longer so.
func TestOutdatedReportHidesNoPartition(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(from, to ID, _ *Message) bool { return to == "c" || from+to == "ca" }
	c.pass(4 * DefaultFill)
	assert.T(t, c.ms["a"].byID["c"].IsPartitioned())
	c.propose("a", 1)
	c.run()
	c.mustEnd("a", 1, OK)
}

// The first answer to the follower names an entry of which the quorum knows nothing.
func TestFollowerReadsNextToCutOffMember(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.join("f", 64, State{Configs: c.ms["a"].Configs()})
	c.ms["b"].Vouch("f", true)
	c.drop = func(from, to ID, _ *Message) bool { return min(from, to) == "a" && max(from, to) != "f" }
	c.propose("a", 1)
	c.pass(time.Second)
	c.ms["f"].Read(c.now, 2)
	c.pass(4 * DefaultFill)
	c.mustEnd("f", 2, OK)
}

func TestSlowMemberLeavesDeafTarget(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.calledSlow = "c"
	c.pass(3 * time.Second)
	deaf := c.ms["c"].chooseNominator().id
	c.drop = func(from, to ID, _ *Message) bool { return from == "c" && to == deaf }
	c.pass(2 * time.Second)
	c.propose("c", 1)
	c.pass(time.Second)
	c.mustEnd("c", 1, OK)
}

func TestPastGapDelaysNoFailover(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(from, to ID, _ *Message) bool { return from != "c" && to != "c" }
	c.pass(time.Second)
	c.drop = nil
	c.pass(time.Second)
	c.dead["c"] = true
	c.propose("a", 1)
	c.pass(DefaultFill * 5 / 4)
	c.mustEnd("a", 1, OK)
}
