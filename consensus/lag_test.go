package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// starved is a cluster whose member c exchanges heartbeats, and gets no entries.
type starved struct {
	*cluster
	keys uint64
	lost map[Kind]int // on the way to c
	fed  bool
}

func newStarved(t *testing.T, cfg Config) *starved {
	c := &starved{cluster: newClusterWith(t, cfg, "a", "b", "c"), lost: map[Kind]int{}}
	c.write(100 * time.Millisecond)
	c.drop = func(_, to ID, msg *Message) bool {
		isLost := to == "c" && msg.Kind.ranged() && !c.fed
		if isLost {
			c.lost[msg.Kind]++
		}
		return isLost
	}
	return c
}

// write makes 100 writes a second at a.
func (c *starved) write(d time.Duration) {
	for end := c.now + int64(d); c.now < end; c.pass(10 * time.Millisecond) {
		c.keys++
		c.ms["a"].Propose(c.now, c.keys, fmt.Appendf(nil, "%500d", c.keys))
	}
}

func TestLaggingMemberGetsOnlyWhatItRequests(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192, LeaseIdle: always})
	c.write(3 * time.Second)
	clear(c.lost)
	c.write(time.Second)
	delete(c.lost, Value)
	assert.Equal(t, map[Kind]int{}, c.lost)
	assert.Equal(t, int64(0), c.ms["a"].byID["c"].held.until, "it has a read lease")

	c.propose("a", 1<<20)
	c.run()
	c.mustEnd("a", 1<<20, OK) // without a tick, so its slots were filled ahead

	c.fed = true
	c.pass(time.Second)
	assert.Equal(t, c.logs["a"], c.logs["c"])
	assert.T(t, !c.ms["a"].byID["c"].IsLagging() && !c.ms["c"].self.IsLagging())
}

// c's log is stuck, so c starts rounds, even before it finds itself lagging. It gets no answers, so a round
// on an open entry would delay a's write until another member fills that entry.
func TestLaggingMemberLeavesOpenEntriesAlone(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192})
	starve, nominated, invitesToOpenEntries := c.drop, map[int64]bool{}, 0
	c.drop = func(from, to ID, msg *Message) bool {
		if from == "c" && msg.Kind == Invite && msg.Hi-1 > c.ms["a"].applied {
			invitesToOpenEntries++
		}
		if to == "b" && msg.Kind == Nominate && !nominated[msg.Lo] {
			nominated[msg.Lo] = true
			return true // the entry stays open until the NOMINATE is repeated
		}
		return starve(from, to, msg)
	}

	c.write(3 * time.Second)
	m := c.ms["c"]
	coordinated := m.filling.coordinated
	assert.T(t, m.self.IsLagging())
	c.write(5 * time.Second)
	assert.T(t, m.filling.coordinated > coordinated, "c starts no rounds")
	assert.Equal(t, 0, invitesToOpenEntries)
}

func TestWritesWaitForNeededMember(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192})
	c.write(3 * time.Second)
	c.kill("b")
	c.propose("a", 1<<20)
	c.pass(DefaultTimeout + time.Second)
	c.mustEnd("a", 1<<20, Readonly)

	c.propose("a", 1<<21)
	c.pass(time.Second)
	c.fed = true
	c.pass(time.Second)
	c.mustEnd("a", 1<<21, OK)
}

func TestMemberThatFellBehindCopiesWhenLoadDrops(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192, LogSeqns: 1200})
	asks := func() bool {
		m := c.ms["c"]
		m.Step(c.now, "a", []Message{{Kind: Behind, Lo: m.learnedIndex + 1, Num: c.ms["a"].recentLoad()}})
		return m.out.Snapshot != ""
	}
	c.write(3 * time.Second)
	c.ms["c"].progressAt = c.now // it still gets some entries
	for range 10 {
		assert.T(t, !asks())
		c.write(time.Second)
	}
	c.pass(time.Second)
	assert.T(t, asks())
}

func TestStuckMemberStartsCopyOnlyWhenNoneIsAhead(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192, LogSeqns: 1200})
	m := c.ms["c"]
	asks := func(source ID) bool {
		m.Step(c.now, source, []Message{{Kind: Behind, Lo: m.learnedIndex + 1, Num: c.ms[source].recentLoad()}})
		return m.out.Snapshot != ""
	}
	c.write(3 * time.Second)
	m.progressAt = c.now
	assert.T(t, !asks("a"))

	starve := c.drop
	c.drop = func(from, to ID, msg *Message) bool {
		if from == "a" && to == "c" && msg.Kind == Beat {
			msg.Lo += 10 // entries that b lacks
		}
		return msg.Kind == Behind || starve(from, to, msg)
	}
	c.pass(time.Second)
	assert.T(t, !asks("b"))

	c.dead["a"] = true
	c.pass(time.Second)
	assert.T(t, asks("b"), "all writes wait for c")
}

// Promise: write-is-held-without-quorum
func TestMemberWithoutQuorumHoldsWrites(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(from, to ID, _ *Message) bool { return from == "a" || to == "a" }
	c.pass(2500 * time.Millisecond)
	c.propose("a", 1)
	c.pass(2 * time.Second)
	c.propose("a", 2)
	c.pass(DefaultTimeout - 2*time.Second - 100*time.Millisecond)
	assert.Equal(t, (*Done)(nil), c.ended("a", 1))
	c.pass(time.Second)
	c.mustEnd("a", 1, Readonly)

	c.drop = nil
	c.pass(2 * DefaultFill)
	c.mustEnd("a", 2, OK)
	assert.Equal(t, 1, len(c.logs["b"]))
}

func TestPacingEndsWhenItIsNotNeeded(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.ms["a"].beginPacing()
	for key := range uint64(10) {
		c.propose("a", key)
		c.pass(time.Second)
	}
	assert.T(t, !c.ms["a"].isPaced())
}

// a reaches only b and the lagging e, and b has a quick quorum.
func TestBridgeAvoidsLaggingMember(t *testing.T) {
	c := newCluster(t, 8192, "a", "b", "c", "d", "e")
	c.drop = func(from, to ID, msg *Message) bool {
		link := min(from, to) + max(from, to)
		return link == "ac" || link == "ad" || to == "e" && msg.Kind.ranged() && msg.Hi > 20
	}
	for key := range uint64(100) {
		c.propose("b", key)
		c.pass(40 * time.Millisecond)
	}
	assert.T(t, c.ms["a"].awaitsLaggingMember())
	c.propose("a", 1)
	c.pass(time.Second)
	c.mustEnd("a", 1, OK)
}

func TestRoundsResumeWhenMemberHasCaughtUp(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192})
	c.write(3 * time.Second)
	c.dead["b"] = true
	c.propose("a", 1<<20) // it is nominated, and repeated ever more rarely
	c.pass(2 * time.Second)
	c.fed = true
	for c.ms["a"].byID["c"].IsLagging() {
		c.pass(time.Millisecond)
	}
	c.pass(10 * time.Millisecond)
	c.mustEnd("a", 1<<20, OK)
}

func TestLaggingMemberLeavesDeafSource(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192})
	c.write(3 * time.Second)
	deaf := c.ms["c"].catchUp.source.id
	c.drop = func(from, to ID, _ *Message) bool { return from == "c" && to == deaf }
	c.pass(6 * DefaultFill)
	assert.Equal(t, len(c.logs["a"]), len(c.logs["c"]))
}

// b sends c no values, so only c's lag shows b the queue from a. A lagging member sets no pace.
func TestRoundTripsShowLagBehindAnotherLink(t *testing.T) {
	c := newStarved(t, Config{Alpha: 8192})
	c.drop = func(_, to ID, msg *Message) bool { return to == "c" && (msg.Kind.ranged() || msg.Kind == Value) }
	c.write(time.Second)
	_, slowest, lag := c.ms["b"].RoundTrips()
	assert.T(t, slowest < 100*time.Millisecond && lag > 500*time.Millisecond, slowest, lag)

	c.write(2 * time.Second)
	_, _, lag = c.ms["b"].RoundTrips()
	assert.T(t, lag < 500*time.Millisecond, lag)
}
