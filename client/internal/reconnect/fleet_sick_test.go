//go:build !race

package reconnect

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	smallFleet  = 300 // for runs of many minutes
	farApart    = 20 * time.Millisecond
	sickAtLeast = 20 * time.Second // members remember a sickness so long, and twice as long after each relapse
	lateWindow  = 9 * time.Second  // before that, they still count its late answers
)

// Slow answers alone move no client, in one region or in three.
func TestSlowClusterMovesNoClient(t *testing.T) {
	for _, apart := range []time.Duration{0, farApart} {
		f := newFleet(t, smallFleet, apart)
		for _, latency := range []time.Duration{0, 100 * time.Millisecond, time.Second} {
			f.eachNode(func(n *modelNode) { n.latency = latency })
			f.runFor(30 * time.Second)
		}
		assert.Equal(t, []int{0, 0}, []int{f.moves, f.computed}, apart)
	}
}

// A flapping member costs each of its clients one handshake, and none if the others are far.
func TestFlappingMemberCostsOneHandshake(t *testing.T) {
	for apart, each := range map[time.Duration]int{0: 1, farApart: 0} {
		f := newFleet(t, smallFleet, apart)
		flapping, want := f.nodes[0], each*f.nodes[0].clients
		for _, lasts := range slices.Repeat([]time.Duration{sickAtLeast, time.Second, 3 * time.Second}, 6) {
			flapping.sick = !flapping.sick
			f.runFor(lasts)
		}
		assert.Equal(t, []int{want, want}, []int{f.moves, f.computed}, apart)
	}
}

// If all near nodes are sick, clients stay. Their pauses double from at least half a second, so four
// minutes have up to nine searches.
func TestSearchesWithoutHealthyNodeBackOff(t *testing.T) {
	testenv.SkipIfShort(t)
	f := newFleet(t, smallFleet, 0)
	f.eachNode(func(n *modelNode) { n.sick = true })
	f.runFor(4 * time.Minute)
	most, _ := f.resetCounts()
	assert.Equal(t, 0, f.moves)
	assert.T(t, most <= 9*2, most)
}

// overloadInTurn makes the first node sick once. From then on one node at a time is sick because it
// has more clients than it can bear. It returns the number of episodes, up to a limit.
func overloadInTurn(f *fleet, limit int, afterEpisode func()) (episodes int) {
	percent := map[string]int{"a": 50, "b": 38, "c": 60} // of the fleet, that a node can bear
	copes := func(n *modelNode) bool { return 100*n.clients <= percent[n.name]*len(f.clients) }
	relapses := make(map[*modelNode]int)
	for late := f.nodes[:1]; len(late) > 0 && episodes < limit; episodes++ {
		late[0].sick = true
		for !copes(late[0]) {
			f.runFor(time.Second)
		}
		relapses[late[0]]++
		f.runFor(lateWindow + Backoff(relapses[late[0]], sickAtLeast, 16*sickAtLeast))
		late[0].sick = false
		f.runFor(5 * time.Second)
		afterEpisode()
		late = slices.DeleteFunc(slices.Clone(f.nodes), copes)
	}
	return episodes
}

// The clients of a sick node overload the next one. Their moves die down. The planted bug, clients
// that forget their moves, passes the sickness on without end.
func TestMovesDoNotCascade(t *testing.T) {
	testenv.SkipIfShort(t)
	const size, endless = 2 * smallFleet, 8
	f := newFleet(t, size, 0)
	episodes := overloadInTurn(f, endless, func() {})
	t.Logf("%d episodes, %d moves of %d clients", episodes, f.moves, size)
	require.Less(t, episodes, endless)
	require.Less(t, f.moves, 2*size)

	f = newFleet(t, size, 0)
	assert.Equal(t, endless, overloadInTurn(f, endless, func() {
		for _, c := range f.clients {
			c.machine.sickMoves, c.machine.current.sickSearches = moveHistory{}, limiter{}
		}
	}))
}
