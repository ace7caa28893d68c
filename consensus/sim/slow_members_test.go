package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The tests in this file measure what a slow or distant member costs the others. Their clusters
// have the times of the product.

// unevenHardware is a network whose members are at different distances, and run only part of the
// time.
type unevenHardware struct {
	c    *Cluster
	step int64
	ways func(from, to int) int64
	slow int // stopped for 9 of every 10 ms; -1: none
}

// stopPeriod and stopTime say how a slow member runs.
const (
	stopPeriod = 10 * ms
	stopTime   = 9 * ms
)

// awakeAt returns the first time from t on at which the node runs.
func (h *unevenHardware) awakeAt(node int, t int64) int64 {
	if into := t % stopPeriod; node == h.slow && into < stopTime {
		return t - into + stopTime
	}
	return t
}

func (h *unevenHardware) Run(node int, step func() Work, done func()) {
	h.c.After(h.awakeAt(node, h.c.Now())-h.c.Now(), func() {
		step()
		h.c.After(h.awakeAt(node, h.c.Now()+h.step)-h.c.Now(), done)
	})
}

func (h *unevenHardware) Applied(int, int64) {}

func (h *unevenHardware) Send(from, to int, _ []consensus.Message) int64 {
	return h.c.Now() + h.ways(from, to)
}

// newUneven starts a cluster, and lets it run until its members know each other's pace.
func newUneven(t *testing.T, members int, ways func(from, to int) int64) *unevenHardware {
	t.Helper()
	return newUnevenWith(t, Params{Seed: 1, Members: members}, ways)
}

func newUnevenWith(t *testing.T, p Params, ways func(from, to int) int64) *unevenHardware {
	t.Helper()
	h := &unevenHardware{step: 10 * us, ways: ways, slow: -1}
	var err error
	h.c, err = NewMeasured(p, h)
	assert.Equal(t, nil, err)
	h.advance(t, 3*time.Second)
	return h
}

func (h *unevenHardware) advance(t *testing.T, d time.Duration) {
	t.Helper()
	assert.Equal(t, nil, h.c.Advance(d))
}

// nextDoor is the distance of all members on one machine.
func nextDoor(int, int) int64 { return 100 * us }

// writeOften keeps that many writes open at a node for a time, and returns how long each took, in
// ascending order. A write rests for a while before the next one.
func (h *unevenHardware) writeOften(t *testing.T, node, open int, rest int64, span time.Duration) []int64 {
	t.Helper()
	var took []int64
	over := h.c.Now() + int64(span)
	var next func()
	next = func() {
		if h.c.Now() >= over {
			return
		}
		begun := h.c.Now()
		h.c.Write(node, 100, func(seqn int64) {
			if seqn > 0 {
				took = append(took, h.c.Now()-begun)
			}
			h.c.After(rest, next)
		})
	}

	for range open {
		next()
	}
	h.advance(t, span+time.Second)
	slices.Sort(took)
	return took
}

// quantileOf returns a quantile of ascending values.
func quantileOf(values []int64, q float64) int64 { return values[int(q*float64(len(values)-1))] }

// TestSlowMemberDelaysNobody: lone writes, many writes and reads at a healthy member are nearly as
// fast beside a slow member as without one.
func TestSlowMemberDelaysNobody(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, members := range []int{3, 5} {
		h := newUneven(t, members, nextDoor)
		alone := h.writeOften(t, 1, 1, ms, time.Second)
		many := len(h.writeOften(t, 1, 64, ms, time.Second/5))
		for slow := range members {
			if slow != 0 && slow != members-1 {
				continue
			}
			t.Run(fmt.Sprintf("%d of %d", slow, members), func(t *testing.T) {
				h := newUneven(t, members, nextDoor)
				h.slow = slow
				h.advance(t, time.Second)
				h.writeOften(t, 1, 1, ms, time.Second/4)
				beside := h.writeOften(t, 1, 1, ms, time.Second)
				for _, q := range []struct{ at, most float64 }{{0.5, 1.2}, {0.99, 3}} {
					was, is := quantileOf(alone, q.at), quantileOf(beside, q.at)
					t.Logf("a lone write, quantile %.2f: %s, alone %s", q.at, formatTime(is), formatTime(was))
					if float64(is) > q.most*float64(was) {
						t.Errorf("a lone write takes %s beside a slow member, and %s without it",
							formatTime(is), formatTime(was))
					}
				}

				h.writeOften(t, 1, 64, ms, time.Second/10)
				rate := len(h.writeOften(t, 1, 64, ms, time.Second/5))
				t.Logf("64 at a time: %d writes, without the slow member %d", rate, many)
				if float64(rate) < 0.8*float64(many) {
					t.Errorf("%d writes beside a slow member, and %d without it", rate, many)
				}
				h.checkReadLease(t, 1)
			})
		}
	}
}

// regions returns the distances of members at sites, from the round trips between these in
// milliseconds.
func regions(trips [][]int64, sites ...int) func(from, to int) int64 {
	return func(from, to int) int64 {
		a, b := sites[from], sites[to]
		if a == b {
			return ms / 2
		}
		return trips[max(a, b)][min(a, b)] * ms / 2
	}
}

// TestNearestMajorityIsEnough: while one site writes, a write takes the way to the nearest majority
// and back.
func TestNearestMajorityIsEnough(t *testing.T) {
	trips := [][]int64{{}, {30}, {70, 90}}
	tests := []struct {
		sites []int
		least []int64 // for each member, the way to the nearest majority and back, in milliseconds
	}{
		{[]int{0, 1, 2}, []int64{30, 30, 70}},
		{[]int{0, 0, 1, 1, 2}, []int64{30, 30, 30, 30, 70}},
	}

	for _, tt := range tests {
		for member, least := range tt.least {
			t.Run(fmt.Sprintf("%d of %d", member, len(tt.sites)), func(t *testing.T) {
				h := newUneven(t, len(tt.sites), regions(trips, tt.sites...))
				h.writeOften(t, member, 1, ms, time.Second)
				is := quantileOf(h.writeOften(t, member, 1, ms, 5*time.Second), 0.5)
				t.Logf("a write takes %s, the nearest majority answers after %d ms", formatTime(is), least)
				if float64(is) > 1.2*float64(least*ms) {
					t.Errorf("a write takes %s, and the nearest majority answers after %d ms", formatTime(is), least)
				}
			})
		}
	}
}

// TestSlowMembersClients: the writes of the clients of a slow member succeed, in their order, and
// do not delay those of others. When it is quick again, it reads and writes by itself, and
// revisions do not jump. The checker compares the order.
func TestSlowMembersClients(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, slow := range []int{0, 2} {
		h := newUneven(t, 3, nextDoor)
		other := (slow + 1) % 3
		alone := quantileOf(h.writeOften(t, other, 1, ms, time.Second), 0.9)
		done, lost := 0, 0
		var next func()
		busy := true
		next = func() {
			if busy {
				h.c.Write(slow, 100, func(seqn int64) {
					done++
					if seqn == 0 {
						lost++
					}
					h.c.After(ms, next)
				})
			}
		}

		for range 16 {
			next()
		}
		for range 2 {
			h.slow = slow
			h.advance(t, 3*time.Second)
			beside := quantileOf(h.writeOften(t, other, 1, ms, time.Second/2), 0.9)
			t.Logf("member %d is slow, and has 16 writers: a lone write elsewhere takes %s, before %s",
				slow, formatTime(beside), formatTime(alone))
			assert.T(t, beside < 3*alone, beside, alone)
			h.slow = -1
			h.advance(t, 2*time.Second)
		}

		busy = false
		h.advance(t, 30*time.Second) // it was sick
		t.Logf("%d writes at member %d", done, slow)
		assert.Equal(t, 0, lost)
		h.checkQuick(t, slow, alone)
	}
}

// checkReadLease checks that a member reads without a message soon after its first read.
func (h *unevenHardware) checkReadLease(t *testing.T, member int) {
	t.Helper()
	h.c.Read(member, func() {})
	h.advance(t, 5*time.Millisecond)
	leased := h.c.tally.Leased
	h.c.Read(member, func() {})
	assert.Equal(t, leased+1, h.c.tally.Leased)
}

// checkQuick checks that a member reads without a message, and writes as fast as the others,
// without a jump of the revision.
func (h *unevenHardware) checkQuick(t *testing.T, member int, usual int64) {
	t.Helper()
	h.checkReadLease(t, member)
	h.writeOften(t, member, 1, ms, 100*time.Millisecond)
	before, writes := h.c.check.logEnd(), 0
	for range 10 {
		took := h.writeOften(t, member, 1, ms, time.Millisecond)
		writes += len(took)
		assert.T(t, quantileOf(took, 1) <= 2*usual, took, usual)
	}
	assert.T(t, writes >= 10, writes)
	assert.T(t, h.c.check.logEnd()-before <= int64(3*writes), h.c.check.logEnd()-before, writes)
}

// TestPulsesDoNotLeap: members in several regions, or slow ones, skip their slots ahead of use. In
// a cluster without load the log then stands still, and grows little by the pulse.
func TestPulsesDoNotLeap(t *testing.T) {
	testenv.SkipIfShort(t)
	three := regions([][]int64{{}, {30}, {70, 90}}, 0, 1, 2)
	ring := func(from, to int) int64 {
		return []int64{0, 30, 50, 50, 30}[(from-to+5)%5] * ms
	}
	tests := []struct {
		name    string
		members int
		ways    func(from, to int) int64
		slow    int
	}{
		{"one zone", 3, nextDoor, -1},
		{"a slow member", 3, nextDoor, 2},
		{"a slow member of two", 2, nextDoor, 1},
		{"three regions", 3, three, -1},
		{"three regions, and a slow member", 3, three, 0},
		{"five regions in a ring", 5, ring, -1},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newUneven(t, tt.members, tt.ways)
			h.slow = tt.slow
			for member := range tt.members {
				h.writeOften(t, member, 8, ms, time.Second)
			}

			h.advance(t, 3*time.Second)
			end := h.c.check.logEnd()
			h.advance(t, 10*time.Second)
			assert.Equal(t, end, h.c.check.logEnd())
			const pulses = 100
			for i := range pulses {
				h.c.Write(i%tt.members, 100, func(seqn int64) { assert.T(t, seqn > 0) })
				h.advance(t, time.Second)
			}
			each := float64(h.c.check.logEnd()-end) / pulses
			t.Logf("%.1f revisions for each pulse", each)
			assert.T(t, each < 100, each)
		})
	}
}

// TestSlowOnlyUnderLoad: a member that is slow while there are many writes reads from its memory
// again soon after them.
func TestSlowOnlyUnderLoad(t *testing.T) {
	for _, members := range []int{3, 5} {
		h := newUneven(t, members, nextDoor)
		n := h.c.nodes[0]
		readsAtOnce := func() bool {
			h.c.read(n, nil) // so it requests read leases
			return n.m.EachUnappliedIs(n.clock(h.c.Now()), func([]byte) bool { return true })
		}

		h.slow = 0
		for range 500 {
			for range 4 {
				h.c.Write(1, 100, func(int64) {})
			}
			readsAtOnce()
			h.advance(t, time.Millisecond)
		}
		assert.T(t, !readsAtOnce(), "a slow member has a read lease", members)

		h.slow = -1
		h.advance(t, 200*time.Millisecond)
		assert.T(t, readsAtOnce(), "no read lease after the load", members)
	}
}
