package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// outage is the first part of each period.
type outage struct{ lasts, period int64 }

func (o outage) end(t int64) int64 {
	if o.period == 0 {
		return t
	}
	return t + max(0, o.lasts-t%o.period)
}

type ailment struct {
	name        string
	stops, cuts outage
	loss        float64
	jitter      int64
}

var (
	stalls   = ailment{name: "stalls", stops: outage{300 * ms, 1500 * ms}}
	ailments = []ailment{
		stalls,
		{name: "throttled", stops: outage{80 * ms, 100 * ms}},
		{name: "stutters", stops: outage{50 * ms, 250 * ms}},
		{name: "flaps", cuts: outage{1400 * ms, 3000 * ms}},
		{name: "loss-2", loss: 0.02},
		{name: "loss-10", loss: 0.1},
		{name: "jitter", jitter: 60 * ms},
	}
)

// ailingHardware delivers in order, as TCP does, so a lost packet holds up the later ones.
type ailingHardware struct {
	*testing.T
	c       *Cluster
	rand    *rand.Rand
	ways    func(from, to int) int64
	ails    [8]ailment
	arrived [8][8]int64

	took    [8][]int64 // by node
	wasSick map[int]bool
}

func (h *ailingHardware) Run(node int, step func() Work, done func()) {
	local := h.c.now + int64(node)*37*ms // nodes do not stop together
	h.c.After(h.ails[node].stops.end(local)-local, func() {
		step()
		h.c.After(10*us, done)
	})
}

func (h *ailingHardware) Applied(int, int64) {}

func (h *ailingHardware) Send(from, to int, _ []consensus.Message) int64 {
	at := h.c.now + h.ways(from, to)
	for _, a := range []ailment{h.ails[from], h.ails[to]} {
		at = a.cuts.end(at) + span(h.rand, 0, a.jitter)
		if chance(h.rand, a.loss) {
			at += 2*h.ways(from, to) + pick(h.rand, 5*ms, 5*ms, 10*ms, 20*ms, 200*ms)
		}
	}
	h.arrived[from][to] = max(at, h.arrived[from][to])
	return h.arrived[from][to]
}

// newAiling starts a healthy cluster with 100 writes and 100 reads a second, at random nodes.
func newAiling(t *testing.T, p Params, ways func(from, to int) int64) *ailingHardware {
	h := &ailingHardware{T: t, rand: rand.New(rand.NewPCG(1, 1)), ways: ways}
	var err error
	h.c, err = NewMeasured(p, h)
	assert.Equal(t, nil, err)
	h.c.After(500*ms, h.keepRequesting)
	h.pass(2)
	return h
}

func (h *ailingHardware) keepRequesting() {
	h.c.After(span(h.rand, 0, 10*ms), h.keepRequesting)
	node, begun := h.rand.IntN(len(h.c.nodes)), h.c.now
	done := func() { h.took[node] = append(h.took[node], h.c.now-begun) }
	switch {
	case h.c.nodes[node].dead:
	case chance(h.rand, 0.5):
		h.c.Read(node, done)
	default:
		h.c.Write(node, 100, func(int64) { done() })
	}
}

// pass records the latencies of so many seconds, and the members that any node called sick.
func (h *ailingHardware) pass(seconds int) {
	h.took, h.wasSick = [8][]int64{}, map[int]bool{}
	for range 2 * seconds {
		assert.Equal(h.T, nil, h.c.Advance(time.Second/2))
		for node := range h.c.nodes {
			for _, member := range h.sickAt(node) {
				h.wasSick[member] = true
			}
		}
	}
}

func (h *ailingHardware) sickAt(node int) (sick []int) {
	if h.c.nodes[node].dead {
		return nil
	}
	for i, m := range h.c.nodes[node].m.Info().Members {
		if m.Slow {
			sick = append(sick, i)
		}
	}
	return sick
}

// latency returns a quantile at the nodes from the first one on.
func (h *ailingHardware) latency(first int, q float64) int64 {
	all := slices.Concat(h.took[first:]...)
	slices.Sort(all)
	return quantileOf(all, q)
}

func TestSickMemberDelaysNobody(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, members := range []int{3, 5} {
		for _, a := range ailments {
			t.Run(fmt.Sprint(a.name, " of ", members), func(t *testing.T) {
				h := newAiling(t, Params{Members: members}, nextDoor)
				healthy := h.latency(1, 0.99)
				assert.T(t, !h.c.nodes[1].m.Info().Strained)
				h.ails[0] = a
				h.pass(8)
				for node := range members {
					assert.Equal(t, []int{0}, h.sickAt(node), node)
					info := h.c.nodes[node].m.Info()
					assert.T(t, info.Strained, node)
					assert.Equal(t, node == 0, info.Forwarded > 0, node)
				}

				use := h.c.nodes[1].m.Info().Use
				h.pass(8)
				assert.Equal(t, map[int]bool{0: true}, h.wasSick)
				assert.Tf(t, h.latency(1, 1) <= 3*healthy, "p99 %d, worst %d, healthy %d", h.latency(1, 0.99), h.latency(1, 1), healthy)
				used := h.c.nodes[1].m.Info().Use - use
				assert.Tf(t, used < int64(2*800*members), "800 writes used %d revisions", used)
			})
		}
	}
}

// The stops are too short for the others to fill, and the sick member cannot foresee the burst.
func TestBurstDuringStopOfSickMember(t *testing.T) {
	const period = 250 * ms
	h := newAiling(t, Params{Members: 3}, nextDoor)
	h.ails[0] = ailment{stops: outage{50 * ms, period}}
	h.pass(8)
	assert.Equal(t, []int{0}, h.sickAt(1))

	assert.Equal(t, nil, h.c.Advance(time.Duration(period-h.c.now%period+ms)))
	done := 0
	for range 200 {
		h.c.Write(1, 100, func(int64) { done++ })
	}
	assert.Equal(t, nil, h.c.Advance(10*time.Millisecond))
	assert.Equal(t, 200, done)
}

func TestFollowerLeavesSickMember(t *testing.T) {
	for patient := range 3 {
		h := newAiling(t, Params{Members: 3, Extra: 1}, nextDoor)
		h.ails[patient] = ailment{stops: outage{50 * ms, 250 * ms}}
		h.pass(6)
		h.pass(2)
		assert.T(t, h.latency(3, 0.99) < 5*ms, patient, h.latency(3, 0.99))
	}
}

func TestNoneIsSickIfAllAil(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, a := range ailments {
		h := newAiling(t, Params{Members: 3}, nextDoor)
		h.ails = [8]ailment{a, a, a}
		h.pass(15)
		assert.Equal(t, map[int]bool{}, h.wasSick, a.name)
	}
}

func TestDistanceIsNoSickness(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, sites := range [][]int{{0, 0, 2}, {0, 1, 2}, {0, 0, 1, 1, 2}} {
		h := newAiling(t, Params{Members: len(sites)}, regions([][]int64{{}, {20}, {140, 200}}, sites...))
		h.ails[len(sites)-1] = ailment{loss: 0.002, jitter: 2 * ms}
		h.pass(30)
		assert.Equal(t, map[int]bool{}, h.wasSick, sites)
	}
}

func TestSickMemberServesInQuorum(t *testing.T) {
	h := newAiling(t, Params{Members: 3}, nextDoor)
	h.ails[0] = stalls
	h.pass(8)
	assert.Equal(t, []int{0}, h.sickAt(2))

	h.ails[0] = ailment{}
	h.c.Kill(1, true)
	h.pass(1)
	assert.T(t, h.latency(2, 1) < 500*ms, h.latency(2, 1))
	h.pass(1)
	assert.T(t, len(h.took[0]) > 40 && len(h.took[2]) > 40 && h.latency(0, 0.9) < 2*ms, h.latency(0, 0.9))
}

func TestFarMemberForwardsNextToSickOne(t *testing.T) {
	h := newAiling(t, Params{Members: 3}, regions([][]int64{{}, {70}}, 0, 1, 0))
	for range 8 {
		h.c.nodes[0].m.NoteSyncs(1, 900*ms)
		h.pass(1)
	}
	assert.Equal(t, []int{0}, h.sickAt(2))
	assert.T(t, h.latency(2, 0.9) < 5*ms, h.latency(2, 0.9))
}
