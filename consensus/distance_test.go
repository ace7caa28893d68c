package consensus

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// newRegions returns a cluster whose members know that c is far from a and b, and nearer to b. Its
// function lets time pass.
func newRegions(t *testing.T) (*cluster, func(time.Duration)) {
	trips := map[ID]int64{"ab": 20, "ac": 80, "bc": 70}
	c := newCluster(t, 4096, "a", "b", "c")
	pass := func(d time.Duration) {
		c.passApart(d, func(from, to ID) int64 { return c.now + trips[min(from, to)+max(from, to)]*ms/2 }, func() {})
	}
	pass(3 * time.Second)
	return c, pass
}

// TestLongWaysOfAMomentAreNoDistance: a member that was near is distant only if its ways stay long.
func TestLongWaysOfAMomentAreNoDistance(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.pass(time.Second)
	apart := func(from, to ID) int64 {
		if from == to {
			return c.now
		}
		return c.now + 10*ms
	}
	c.passApart(time.Second, apart, func() {})
	assert.T(t, c.ms["a"].health.nearest.way >= 20*ms && !c.ms["a"].distance.distant)
	c.passApart(2*time.Second, apart, func() {})
	assert.T(t, c.ms["a"].distance.distant)
}

// TestRemoteMemberForwardsToTheNearest: it also stays away from a member that refuses, as one does
// before its end.
func TestRemoteMemberForwardsToTheNearest(t *testing.T) {
	c, pass := newRegions(t)
	m := c.ms["c"]
	c.propose("c", 1)
	pass(200 * time.Millisecond)
	c.mustEnd("c", 1, OK)
	assert.Equal(t, "b", m.forwards.writesTo.id)

	c.ms["b"].Retire()
	for key := range uint64(3) {
		c.propose("c", 2+key)
		pass(300 * time.Millisecond)
		c.mustEnd("c", 2+key, OK)
	}
	assert.Equal(t, "a", m.forwards.writesTo.id)
	assert.Equal(t, int64(2), m.byID["b"].refusalHeard)
}

// TestRemoteMemberOutlastsASilence: while the others hear its target, a short silence changes
// nothing, so the next write does not have to wait for those under way.
func TestRemoteMemberOutlastsASilence(t *testing.T) {
	c, _ := newRegions(t)
	m := c.ms["c"]
	b := m.byID["b"]
	assert.T(t, m.chooseNominator() == b)
	b.heard -= 2 * int64(DefaultFill)
	m.sendDueBeats()
	assert.T(t, !m.hearsFrom(b) && m.chooseNominator() == b)
}

// TestFollowersAvoidOutlyingMembers: otherwise all writes would wait for the entries of that member.
func TestFollowersAvoidOutlyingMembers(t *testing.T) {
	c, pass := newRegions(t)
	c.join("f", 4096, State{Applied: c.ms["a"].applied, Configs: c.ms["a"].Configs()})
	pass(2 * time.Second)
	f, chosen := c.ms["f"], map[ID]bool{}
	for range 30 {
		f.forwards.via = nil
		chosen[f.forwardTarget().id] = true
	}
	assert.Equal(t, map[ID]bool{"a": true, "b": true}, chosen)

	f.forwards.via = f.byID["c"]
	pass(DefaultFill)
	assert.NotEqual(t, "c", f.forwardTarget().id)
}

// TestRemoteMemberThatNominatesDoesNotLeap: released followers forward to any member.
func TestRemoteMemberThatNominatesDoesNotLeap(t *testing.T) {
	c, pass := newRegions(t)
	m := c.ms["c"]
	assert.T(t, m.chooseNominator() != m.self)
	forward := func(from, to int64) {
		for num := from; num < to; num++ {
			m.Step(c.now, "a", []Message{{Kind: Forward, Num: num, Value: []byte{1}}})
			pass(20 * time.Millisecond)
		}
	}
	forward(1, 5)
	before := m.lastNominated
	forward(5, 15)
	assert.Equal(t, before+30, m.lastNominated)
}

// TestWaitsForNews: between regions a member gets news at once from those that it needs for a
// majority. Other nodes get them at once if they ask.
func TestWaitsForNews(t *testing.T) {
	c, _ := newRegions(t)
	zone := newCluster(t, 64, "a", "b", "c")
	for _, asked := range []bool{false, true} {
		assert.T(t, c.ms["a"].WaitsForNews("b", asked) && c.ms["b"].WaitsForNews("c", asked), asked)
		assert.T(t, !c.ms["c"].WaitsForNews("a", asked), asked)
		assert.Equal(t, asked, c.ms["a"].WaitsForNews("stranger", asked))
		assert.Equal(t, asked, zone.ms["a"].WaitsForNews("b", asked))
	}
}

// TestLateAnswersDelayNoRead: the far member's read waits for what the nearest member had seen.
// Repeated answers, and those beyond a majority, may name newer writes.
func TestLateAnswersDelayNoRead(t *testing.T) {
	c, _ := newRegions(t)
	m := c.ms["c"]
	c.drop = func(ID, ID, *Message) bool { return true }
	m.Read(c.now, 1)
	c.run()
	q, first := m.reading.questions[0], m.applied+1
	for i, from := range []ID{"b", "b", "a"} {
		m.Step(c.now, from, []Message{{Kind: Seen, Num: q.num, Lo: first + int64(i)}})
	}
	assert.Equal(t, first, q.point)
}
