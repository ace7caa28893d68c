package sim

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Promise: slow-member-delays-no-writes
func TestWeakMembersCostNothing(t *testing.T) {
	checkSchedules(t, RunWeak, 1, 4)
}

// narrow is a link of 1 Mbit/s, which carries a quarter of steady.
var (
	narrow = weakness{inbound: minLinkSpeed}
	steady = weakLoad{rate: 400, bytes: 1000, nodes: 1}
)

func startWeak(p Params, load weakLoad, weak ...weakness) *weakCluster {
	w := weakSchedule{Params: p, load: load}.start()
	w.weak = weak
	return w
}

func (w *weakCluster) viewOf(member int) consensus.MemberInfo {
	return w.nodes[w.p.Members-1].m.Info().Members[member]
}

// Promise: slow-member-keeps-its-vote
func TestWeakMemberIsNamedAndCatchesUp(t *testing.T) {
	w := startWeak(Params{Members: 3}, steady, narrow)
	w.measure(15_000 * ms)
	for range 10 {
		w.measure(1000 * ms)
		lacks := (w.nodes[2].applied - w.nodes[0].applied) / 3 * 1000 * ms / steady.rate
		m := w.viewOf(0)
		assert.T(t, m.Behind && m.Slow && m.Lag > lacks*7/10 && m.Lag < lacks*11/10, m, lacks)
		assert.T(t, w.nodes[0].m.Info().Members[0].Slow, "its clients have to leave")
		assert.T(t, w.inFree[0]-w.now < 3500*ms, "its link has a long queue", w.inFree[0]-w.now)
		assert.T(t, !w.viewOf(1).Behind && w.viewOf(1).Lag < 100*ms, w.viewOf(1))
	}

	backlog := (w.nodes[2].applied - w.nodes[0].applied) / 3
	w.setLoad(weakLoad{rate: 10, bytes: 100, nodes: 1})
	w.awaitCatchUp(timeFor(int(backlog)*1000, narrow.inbound) * 3 / 2)
	w.measure(10_000 * ms)
	assert.Equal(t, nil, w.err)
	assert.T(t, !w.viewOf(0).Behind && !w.viewOf(0).Suspect && w.viewOf(0).Lag < 100*ms, w.viewOf(0))
	assert.Equal(t, []int{0, 0}, []int{w.failed, w.tally.Snapshots})
}

func TestFarMemberIsNotBehind(t *testing.T) {
	h := newAiling(t, Params{Members: 3}, regions([][]int64{{}, {1000}}, 1, 0, 0))
	for range 15 {
		h.pass(1)
		for _, n := range h.c.nodes {
			assert.T(t, !slices.ContainsFunc(n.m.Info().Members, func(m consensus.MemberInfo) bool { return m.Behind }))
		}
	}
}

// Promise: writes-wait-for-needed-member
func TestQuorumWaitsForWeakMember(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, c := range []struct {
		members  int
		logBytes int64
		weak     weakness
		load     weakLoad
		capacity int64
	}{
		{3, 0, narrow, weakLoad{rate: 400, writers: 64, bytes: 1000, nodes: 1}, 90},
		{3, 1 << 20, narrow, weakLoad{rate: 400, writers: 64, bytes: 1000, nodes: 1}, 90},
		{3, 0, narrow, weakLoad{rate: 40, writers: 128, bytes: 10_000, nodes: 1}, 10},
		{3, 0, narrow, steady, 90},
		{5, 0, narrow, weakLoad{rate: 400, writers: 64, bytes: 1000, nodes: 2}, 60},
		{5, 0, narrow, steady, 60},
		{3, 0, weakness{writes: 200}, weakLoad{rate: 800, writers: 64, bytes: 100, nodes: 1}, 200},
	} {
		w := startWeak(Params{Members: c.members, LogBytes: c.logBytes}, c.load, c.weak)
		for !w.viewOf(0).Behind {
			w.measure(500 * ms)
			assert.T(t, w.now < 30_000*ms, c)
		}
		for i := range c.members / 2 {
			w.Kill(1+i, true)
		}
		w.awaitCatchUp(40_000 * ms)
		if first := w.measure(4000 * ms); first.rate == 0 {
			t.Errorf("%+v: no write follows when the member has caught up", c)
		}
		w.measure(6000 * ms)
		w.failed = 0
		got := w.measure(15_000 * ms)
		if w.err != nil || got.rate < c.capacity*7/10 || c.load.writers > 0 && c.load.bytes <= 1000 && w.failed > 0 {
			t.Errorf("%+v: %v, %d failed: %v", c, got, w.failed, w.err)
		}
	}
}

func TestWeakMemberCopiesRarely(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, weak := range []weakness{narrow, {writes: 100}} {
		w := startWeak(Params{Members: 3, LogBytes: 1 << 20}, steady, weak)
		w.measure(20_000 * ms)
		first := w.tally.Snapshots
		w.measure(60_000 * ms) // the log has the writes of 2.5 s
		assert.T(t, first <= 3 && w.tally.Snapshots-first <= 2, first, w.tally.Snapshots, weak)

		w.weak = nil // the load goes on
		w.awaitCatchUp(100_000 * ms)
		assert.Equal(t, nil, w.err)
		assert.Equal(t, 0, w.failed)
	}
}

// The other weak member applies nothing, which is no sign that the load has ended.
func TestWeakMemberCopiesNoStuckMember(t *testing.T) {
	testenv.SkipIfShort(t)
	s := weakSchedule{
		Params{Seed: 1798711738907415616, Members: 6, Alpha: 2048, LogBytes: 1 << 20},
		weakLoad{rate: 1071, bytes: 4000, nodes: 4}, []weakness{{outbound: minLinkSpeed}, {writes: 370}},
	}
	assert.Equal(t, nil, s.check(nil).Err)
}

// The member lacks more writes than the log has, and the log has less than an eighth of a window.
func TestWeakMemberBeyondTheLog(t *testing.T) {
	testenv.SkipIfShort(t)
	load := weakLoad{rate: 1144, writers: 32, bytes: 4000, nodes: 1}
	w := startWeak(Params{Seed: 1798686311205743573, Members: 3, LogBytes: 1 << 20}, load, weakness{inbound: 895_528})
	w.measure(weakSettle)
	got := w.measure(weakMeasured)
	assert.T(t, got.p99 < weakSlack, got)
}

// The member's skips keep arriving, each one later than the one before.
func TestOnsetOfWeaknessCostsOnePause(t *testing.T) {
	for _, members := range []int{3, 5} {
		for _, load := range []weakLoad{steady, {rate: 100, bytes: 4000, nodes: 1}} {
			got := startWeak(Params{Members: members}, load, narrow).measure(4000 * ms)
			assert.T(t, got.worst < weakPause, members, load, got)
		}
	}
}

// The member is a fraction of a second behind when its window is full.
func TestWeakMemberSetsNoPace(t *testing.T) {
	testenv.SkipIfShort(t)
	load := weakLoad{rate: 8000, writers: 32, bytes: 100, nodes: 1}
	w := startWeak(Params{Members: 3, Alpha: 2048}, load, weakness{inbound: 1_200_000})
	w.measure(3000 * ms)
	got := w.measure(1000 * ms)
	assert.T(t, got.rate > load.rate*85/100, got)
}

// The member's queue is so short that it counts as quick, at least at times.
func TestMemberNearItsCapacity(t *testing.T) {
	testenv.SkipIfShort(t)
	for name, s := range map[string]weakSchedule{
		"its own skips would overload its link": {
			Params{Seed: 1798698647479578685, Members: 5},
			weakLoad{rate: 683, bytes: 100, nodes: 1}, []weakness{{outbound: minLinkSpeed}},
		},
		"a few writers would slow down to its speed": {
			Params{Members: 3},
			weakLoad{rate: 1200, writers: 4, bytes: 1000, nodes: 2}, []weakness{{inbound: 1_160_000}},
		},
	} {
		if err := s.check(nil).Err; err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Each value takes longer on the link than a member may be silent.
func TestWeakMemberGetsLargeValuesOnce(t *testing.T) {
	testenv.SkipIfShort(t)
	load := weakLoad{rate: 3, bytes: 200_000, nodes: 1}
	w := startWeak(Params{Members: 3}, load, narrow)
	w.measure(20_000 * ms)
	before := w.applies[0]
	w.measure(40_000 * ms)
	got := (w.applies[0] - before) * int64(load.bytes) / 40
	assert.T(t, got > narrow.inbound*6/10 && w.failed == 0, got, w.failed)
}

func TestNeededMemberCopiesSmallTree(t *testing.T) {
	testenv.SkipIfShort(t)
	w := startWeak(Params{Members: 3}, steady, narrow)
	w.nodes[1].m.NoteTreeBytes(100_000)
	w.nodes[2].m.NoteTreeBytes(100_000)
	w.measure(25_000 * ms) // its backlog takes a minute
	assert.Equal(t, 0, w.tally.Snapshots)
	w.Kill(1, true)
	w.awaitCatchUp(10_000 * ms)
	assert.Equal(t, nil, w.err)
}

// Members repeat their skips to one that reports no progress.
func TestRepeatedSkipsFloodNoLink(t *testing.T) {
	both := weakness{inbound: minLinkSpeed, outbound: minLinkSpeed}
	w := startWeak(Params{Members: 7}, weakLoad{rate: 800, bytes: 100, nodes: 1}, both, both)
	w.measure(5000 * ms)
	assert.T(t, w.inFree[0]-w.now < 15_000*ms, w.inFree[0]-w.now)
}
