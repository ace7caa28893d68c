package consensus

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// newRegions returns a cluster whose members know that c is far from a and b, and nearer to b. Its
// function lets time pass.
func newRegions(t *testing.T) (*cluster, func(time.Duration)) {
	c := newCluster(t, 4096, "a", "b", "c")
	pass := func(d time.Duration) { c.passApart(d, c.acrossRegions, func() {}) }
	pass(3 * time.Second)
	return c, pass
}

func (c *cluster) acrossRegions(from, to ID) int64 {
	trips := map[ID]int64{"ab": 20, "ac": 80, "bc": 70}
	return c.now + trips[min(from, to)+max(from, to)]*ms/2
}

// TestBriefHighRTTIsNoDistance: a member that was near is distant only if its RTTs stay high.
func TestBriefHighRTTIsNoDistance(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.pass(time.Second)
	apart := func(from, to ID) int64 {
		if from == to {
			return c.now
		}
		return c.now + 10*ms
	}
	c.passApart(time.Second, apart, func() {})
	assert.T(t, c.ms["a"].detector.Network().Nearest.Base >= 20*ms && !c.ms["a"].detector.IsDistant())
	c.passApart(2*time.Second, apart, func() {})
	assert.T(t, c.ms["a"].detector.IsDistant())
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

	c.ms["b"].retirement.begun = true // without the announcement, so that c has only the refusal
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
	c, pass := newRegions(t)
	pass(2 * time.Second) // until the silence limit has fallen, after the move to the regions
	m := c.ms["c"]
	b := m.byID["b"]
	assert.T(t, m.chooseNominator() == b)
	c.passApart(2*DefaultFill, func(from, to ID) int64 {
		if from == "b" && to == "c" {
			return c.now + int64(time.Second)
		}
		return c.acrossRegions(from, to)
	}, func() {})
	assert.T(t, !b.IsHeard() && m.chooseNominator() == b)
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

// TestRemoteMemberThatNominatesDoesNotLeap: a node can forward to any member.
func TestRemoteMemberThatNominatesDoesNotLeap(t *testing.T) {
	c, pass := newRegions(t)
	m := c.ms["c"]
	assert.T(t, m.chooseNominator() != m.self)
	forward := func(from, to int64) {
		for num := from; num < to; num++ {
			m.Step(c.now, "a", []Message{{Kind: Forward, Num: num, Round: 1, Value: []byte{1}}})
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

// TestOmittedBeats: a message stands in for a heartbeat only on a long link without read leases,
// and only for a while.
func TestOmittedBeats(t *testing.T) {
	c, pass := newRegions(t)
	for key := range uint64(20) {
		c.propose("a", key+1)
		pass(30 * time.Millisecond)
	}
	fill := int64(DefaultFill)
	for _, tt := range []struct {
		from, to   ID
		sent, beat int64 // so long ago
		omitted    bool
	}{
		{"a", "c", ms, fill / 2, true},
		{"c", "a", ms, fill / 2, true},
		{"a", "b", ms, fill / 2, false}, // both are near
		{"b", "c", ms, fill / 2, false}, // neither writes
		{"a", "c", fill / 3, fill / 2, false},
		{"a", "c", ms, 2 * fill, false},
	} {
		m := c.ms[tt.from]
		x := m.byID[tt.to]
		x.sentAt, x.beatAt = m.now-tt.sent, m.now-tt.beat
		assert.Equal(t, tt.omitted, m.mayOmitBeat(x), tt)
	}
}

// TestMembersThatForwardToEachOther: each one nominates what it receives, so no mutation circles.
func TestMembersThatForwardToEachOther(t *testing.T) {
	c, pass := newRegions(t)
	b, far := c.ms["b"], c.ms["c"]
	c.calledSlow = "b"
	pass(3 * time.Second)
	b.forwards.via = b.byID["c"]
	c.propose("b", 1)
	c.propose("c", 2)
	pass(time.Millisecond)
	assert.T(t, b.forwards.writesTo.id == "c" && far.forwards.writesTo.id == "b")
	pass(400 * time.Millisecond)
	c.mustEnd("b", 1, OK)
	c.mustEnd("c", 2, OK)
	assert.T(t, b.forwards.lastNum == 1 && far.forwards.lastNum == 1)
}

// TestMainWriterChangesRarely: a share of the writes between the two limits changes nothing.
func TestMainWriterChangesRarely(t *testing.T) {
	var d distance
	for _, step := range []struct {
		percent int64
		main    bool
	}{{70, false}, {80, true}, {70, true}, {55, false}, {70, false}} {
		for range 10 * fadingBeats {
			d.all, d.own = d.all+4*weightOfWrite, d.own+4*weightOfWrite*step.percent/100
			d.judgeWriters()
		}
		assert.Equal(t, step.main, d.mainWriter, step)
	}
}

// TestCutOffMemberKeepsItsForwards: a member that hears nobody cannot tell that its target is dead,
// and its mutations may still succeed.
func TestCutOffMemberKeepsItsForwards(t *testing.T) {
	c, pass := newRegions(t)
	c.propose("c", 1)
	pass(time.Millisecond)
	back := c.now + int64(time.Second)
	c.passApart(time.Second, func(from, to ID) int64 {
		if from != to && (from == "c" || to == "c") {
			return back
		}
		return c.now
	}, func() {})
	pass(time.Second)
	c.mustEnd("c", 1, OK)
}

// TestHighLoadSharesNoVotes: under a high load the processors count for more than the ways.
func TestHighLoadSharesNoVotes(t *testing.T) {
	for _, writes := range []int64{lowLoad, lowLoad + 1} {
		c, _ := newRegions(t)
		m := c.ms["b"]
		m.writes[1] = writes
		s := m.win.hi - m.win.hi%3 // of a
		m.Step(c.now, "a", []Message{{Kind: Nominate, Lo: s, Hi: s + 1, Round: 1, Value: []byte{1}, Flag: true}})
		shared := slices.ContainsFunc(m.byID["c"].out, func(msg Message) bool { return msg.Kind == Vote })
		assert.Equal(t, writes <= lowLoad, shared, writes)
	}
}

// TestFarMemberHoldsNoReadLease: all members read, and none writes. The near ones read from memory,
// and no vote names the far one.
func TestFarMemberHoldsNoReadLease(t *testing.T) {
	c, pass := newRegions(t)
	for range 20 {
		for _, id := range c.ids {
			c.ms[id].NoteReads(c.now)
		}
		pass(50 * time.Millisecond)
	}
	for _, id := range []ID{"a", "b"} {
		assert.T(t, c.mayRead(id), id)
		assert.T(t, c.ms[id].byID["c"].held.until <= c.now, id)
	}
}
