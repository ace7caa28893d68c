package consensus

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus/internal/detector"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// letter is a message on its way.
type letter struct {
	at       int64
	from, to ID
	msg      Message
}

// passApart lets time pass, in steps of 1 ms. Messages arrive at the time that arrival returns, and
// those of one node at another one in order.
func (c *cluster) passApart(d time.Duration, arrival func(from, to ID) int64, each func()) {
	c.drop = func(from, to ID, msg *Message) bool {
		c.coming = append(c.coming, letter{arrival(from, to), from, to, *msg})
		return true
	}

	for end := c.now + int64(d); c.now < end; {
		c.now += ms
		for _, id := range c.ids {
			if m := c.ms[id]; c.now >= m.Due() && arrival(id, id) <= c.now {
				m.Tick(c.now)
			}
		}

		for arrived := true; arrived; {
			arrived = false
			rest := c.coming[:0] // only c.run adds letters
			for _, l := range c.coming {
				if l.at > c.now {
					rest = append(rest, l)
					continue
				}
				c.ms[l.to].Step(c.now, l.from, []Message{l.msg})
				arrived = true
			}
			c.coming = rest
			c.run()
		}
		each()
	}
	c.drop = nil
}

// measureWrites writes at a node for a while, one mutation after the other, and returns the median
// and the longest time that they took.
func (c *cluster) measureWrites(id ID, d time.Duration, arrival func(from, to ID) int64) (median, longest int64) {
	var took []int64
	key, begun := uint64(len(c.done[id]))+1_000_000, int64(0)
	c.passApart(d, arrival, func() {
		if begun > 0 && c.ended(id, key) != nil {
			took = append(took, c.now-begun)
			begun = 0
		}
		if begun == 0 {
			key++
			begun = c.now
			c.propose(id, key)
			c.run()
		}
	})
	slices.Sort(took)
	return took[len(took)/2], took[len(took)-1]
}

// stutter returns the arrival of messages at a cluster on one machine, in which a node runs only
// for 1 of every 10 ms.
func (c *cluster) stutter(node ID) func(from, to ID) int64 {
	return func(_, to ID) int64 {
		if to == node {
			return (c.now + 10*ms - 1) / (10 * ms) * 10 * ms
		}
		return c.now
	}
}

// TestSlowMemberSlowsNobody: soon after a member became slow, a write at another one does not wait
// for it, and reads there need no message. When it is quick again, it gets a read lease, and
// nominates its writes itself.
func TestSlowMemberSlowsNobody(t *testing.T) {
	testenv.SkipIfRace(t)
	for _, member := range []ID{"a", "b", "c"} {
		c := newCluster(t, 4096, "a", "b", "c")
		at := ID("a")
		if member == at {
			at = "b"
		}
		slowly := c.stutter(member)
		c.measureWrites(at, time.Second, slowly)
		assert.Equal(t, detector.Slow, c.ms[at].byID[member].Pace())
		median, longest := c.measureWrites(at, 3*time.Second, slowly)
		assert.T(t, median <= ms && longest <= 2*ms, member, median, longest)
		c.passApart(5*time.Millisecond, slowly, func() {}) // for the last write
		assert.T(t, c.mayRead(at), member)
		assert.T(t, !c.mayRead(member), member)

		c.propose(member, 1)
		c.passApart(time.Second/10, slowly, func() {})
		c.mustEnd(member, 1, OK)
		assert.T(t, c.ms[member].forwards.writesTo != c.ms[member].self, member)

		c.pass(30 * time.Second) // it was sick
		assert.T(t, c.mayRead(member), member)
		assert.Equal(t, detector.Quick, c.ms[at].byID[member].Pace())
		c.propose(member, 2)
		c.run()
		c.mustEnd(member, 2, OK)
		assert.T(t, c.ms[member].forwards.writesTo == c.ms[member].self, member)
	}
}

func TestSickMemberFillsLast(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c")
	c.measureWrites("b", 6*time.Second, c.stutter("a"))
	sick, last := c.ms["a"], c.ms["c"]
	assert.T(t, sick.self.IsSick())

	s := c.ms["b"].nextSlot()
	assert.Equal(t, int64(DefaultFill), last.fillTimeout(s))
	assert.T(t, sick.fillTimeout(s) > int64(2*time.Second), sick.fillTimeout(s))
}

// TestDistantMembers: a write needs the way to the nearest majority and back, at each of three
// regions, and reads from memory continue where writes do not wait for them.
func TestDistantMembers(t *testing.T) {
	trips := map[ID]int64{"ab": 30, "ac": 70, "bc": 90}
	for _, preferReads := range []bool{false, true} {
		c := newClusterWith(t, Config{Alpha: 4096, LeaseIdle: always, PreferReads: preferReads}, "a", "b", "c")

		apart := func(from, to ID) int64 { return c.now + trips[min(from, to)+max(from, to)]*ms/2 }
		c.passApart(2*time.Second, apart, func() {})
		for _, id := range c.ids {
			assert.Equal(t, preferReads || id != "c", c.mayRead(id), id)
		}

		for id, exp := range map[ID][2]int64{"a": {30, 70}, "b": {30, 90}, "c": {70, 90}} {
			c.measureWrites(id, 3*time.Second, apart)
			median, _ := c.measureWrites(id, 3*time.Second, apart)
			if preferReads {
				assert.Equal(t, exp[1]*ms, median, id)
			} else {
				assert.T(t, median <= exp[0]*ms+2*ms, id, median)
			}
		}
	}
}

// TestWritesOfOneClientStayInOrder: a follower's mutations enter the log in order, although the
// member to which it forwards them refuses them at first.
func TestWritesOfOneClientStayInOrder(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c")
	c.join("f", 4096, State{Applied: c.ms["a"].applied, Configs: c.ms["a"].Configs()})
	f, refusals := c.ms["f"], 20
	c.drop = func(from, to ID, msg *Message) bool {
		if msg.Kind != Forward || refusals == 0 {
			return false
		}
		refusals--
		f.Step(c.now, to, []Message{{Kind: ForwardRefused, Num: msg.Num}})
		return true
	}

	for key := range uint64(20) {
		c.propose("f", 1+key)
	}
	c.pass(time.Second)
	last := int64(0)
	for key := range uint64(20) {
		seqn := c.mustEnd("f", 1+key, OK).Seqn
		assert.T(t, seqn > last, key)
		last = seqn
	}
}

// TestPassesOnAfterTheEarlierWrites: a member that became slow passes a write on only when
// everything up to its last own slot is learned. Before that, the other member could nominate it
// below an earlier write.
func TestPassesOnAfterTheEarlierWrites(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.calledSlow = "c"
	m := c.ms["c"]
	c.pass(time.Second / 10)
	c.pass(time.Duration(m.detector.LastingTime()))
	m.byID["a"].refusesUntil, m.byID["b"].refusesUntil = c.now+1, c.now+1 // so c nominates the first write
	c.drop = func(from, _ ID, msg *Message) bool { return from == "b" && msg.Kind != Vote }
	c.propose("c", 1)
	c.run()
	assert.T(t, m.proposals.inflight == 0 && m.learnedIndex < m.lastNominated, m.proposals.inflight, m.learnedIndex)
	m.byID["a"].refusesUntil = 0
	assert.T(t, m.chooseNominator() == nil)
	c.drop = nil
	c.pass(DefaultFill)
	assert.T(t, m.learnedIndex >= m.lastNominated)
	to := m.chooseNominator()
	assert.T(t, to != nil && to != m.self)
}

// TestRefusalsCoverWhatIsOnItsWay: a member that refuses a mutation refuses all that left its
// sender before the refusal arrived, for however long they were on their way. It accepts later ones
// at once.
func TestRefusalsCoverWhatIsOnItsWay(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c")
	c.join("f", 4096, State{Applied: c.ms["a"].applied, Configs: c.ms["a"].Configs()})
	m := c.ms["a"]
	f := m.byID["f"]
	f.refusalSent = 7
	for _, tt := range []struct {
		num, heard int64 // its number, and the last refusal that had arrived at the sender
		exp        bool
	}{{8, 0, true}, {9, 7, true}, {10, 8, true}, {11, 10, false}, {12, 10, false}} {
		c.now += 10 * int64(DefaultFill)
		m.Step(c.now, "f", []Message{{Kind: Forward, Num: tt.num, Round: tt.heard + 1, Value: []byte{1}}})
		assert.Equal(t, tt.exp, f.refusalSent == tt.num, tt.num)
	}
}

// TestExpiredForwardRefusesLaterOnes: a member that lets a forwarded mutation expire refuses the
// later ones of the same sender, which may forward the first one again.
func TestExpiredForwardRefusesLaterOnes(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	b := m.byID["b"]
	first, last := &proposal{value: []byte{1}, from: b, num: 1}, &proposal{value: []byte{2}, from: b, num: 2}
	b.openForwards = 2
	m.queueProposal(m.now, first)
	m.queueProposal(m.now+1, last)
	m.now = first.deadline
	m.expireProposals()
	assert.Equal(t, []bool{true, true}, []bool{first.ended, last.ended})
	assert.Equal(t, int64(2), b.refusalSent)
	assert.Equal(t, 0, b.openForwards)
}

// TestRefusesAllThatWait: a member that leaves its slot refuses all mutations that another node
// forwarded and that it has not nominated yet. Otherwise it could nominate the later ones when it
// is a member again.
func TestRefusesAllThatWait(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	b := m.byID["b"]
	first, last := &proposal{value: []byte{1}, from: b, num: 1}, &proposal{value: []byte{3}, from: b, num: 3}
	b.openForwards = 2
	m.queueProposal(m.now, first)
	m.queueProposal(m.now, &proposal{value: []byte{2}})
	m.queueProposal(m.now, last)
	m.configs[0].self = -1

	for _, x := range m.nodes {
		x.refusesUntil = 1 << 62 // so that the client's mutation waits
	}
	m.nominateQueued()
	assert.Equal(t, []bool{true, true}, []bool{first.ended, last.ended})
	assert.Equal(t, int64(3), b.refusalSent)
}

// overload lets a write 4,000 times a second, until it judges b as slow.
func (c *cluster) overload(t *testing.T, arrival func(from, to ID) int64) {
	key := uint64(0)
	c.passApart(time.Second/2, arrival, func() {
		for range 4 {
			key++
			c.propose("a", key)
		}
	})
	assert.Equal(t, detector.Slow, c.ms["a"].byID["b"].Pace())
	assert.T(t, !c.mayRead("b"), "a slow member has a read lease")
}

// A member that was slow only under a load has a read lease from 0.2 s after that on.
func TestReadLeaseReturnsAfterLoad(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c")
	atOnce := func(_, _ ID) int64 { return c.now }
	for range 9 { // more often than the detector retests a member that stays slow
		c.overload(t, c.stutter("b"))
		c.passApart(200*time.Millisecond, atOnce, func() {})
		c.passApart(time.Second, atOnce, func() { assert.T(t, c.mayRead("b"), "no read lease at", c.now) })
		c.pass(8 * time.Second) // more frequent episodes would make it sick
	}
}

// Neither the end of a load nor prompt answers alone make a slow member quick.
func TestSlowMemberStaysSlowAfterLoad(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c")
	atOnce := func(_, _ ID) int64 { return c.now }
	late := func(_, to ID) int64 {
		if to == "b" {
			return c.stutter("b")("", to) + 3*ms
		}
		return c.now
	}
	staysSlow := func() { assert.Equal(t, detector.Slow, c.ms["a"].self.PaceOf(c.ms["a"].byID["b"].Peer)) }
	c.overload(t, c.stutter("b"))
	c.passApart(time.Second/5, atOnce, func() {
		c.propose("a", uint64(c.now))
		staysSlow()
	})

	c.overload(t, c.stutter("b"))
	c.passApart(time.Second/2, late, staysSlow)
}
