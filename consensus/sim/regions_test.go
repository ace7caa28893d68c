package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// TestRegions checks how long requests take at members in three regions, if the members prefer
// writes or reads. Writes are the median while one region writes, and reads the 95th percentile
// while none does.
func TestRegions(t *testing.T) {
	ways := regions([][]int64{{}, {30}, {70, 90}}, 0, 1, 2)
	for _, tt := range []struct {
		preferReads   bool
		writes, reads []int64 // at each member, in milliseconds
	}{
		{false, []int64{30, 30, 70}, []int64{0, 0, 70}},
		{true, []int64{70, 90, 90}, []int64{0, 0, 0}},
	} {
		var writes, reads []int64
		for member := range 3 {
			h := newUnevenWith(t, Params{Seed: 1, Members: 3, PreferReads: tt.preferReads}, ways)
			reads = append(reads, inMillis(quantileOf(h.readOften(t, member, 2*time.Second), 0.95)))
			writes = append(writes, inMillis(quantileOf(h.writeOften(t, member, 1, 7*ms, 5*time.Second), 0.5)))
		}
		t.Logf("prefer reads: %t; writes take %v ms, reads %v ms", tt.preferReads, writes, reads)
		assert.Equal(t, tt.writes, writes)
		assert.Equal(t, tt.reads, reads)
	}
}

// TestKillBetweenRegions: when a member in one of the regions is killed, or falls silent, the
// others write again within half a second.
func TestKillBetweenRegions(t *testing.T) {
	for i := range 6 {
		dead, silent := i%3, i >= 3
		h := newUneven(t, 3, regions([][]int64{{}, {30}, {70, 90}}, 0, 1, 2))
		last, longest := make([]int64, 3), int64(0)
		var write func(node int)
		write = func(node int) {
			h.c.Write(node, 100, func(int64) {
				if node != dead && last[dead] > 0 {
					longest = max(longest, h.c.Now()-max(last[node], last[dead]))
				}
				if node != dead {
					last[node] = h.c.Now()
					write(node)
				}
			})
		}

		for node := range 3 {
			write(node)
		}
		h.advance(t, time.Second)
		last[dead] = h.c.Now() // the time of its death
		h.c.Kill(dead, silent)
		h.advance(t, 3*time.Second)
		t.Logf("member %d dies, silently %t: writes pause for %s", dead, silent, formatTime(longest))
		for node := range 3 {
			assert.T(t, node == dead || h.c.Now()-last[node] < 500*ms, node)
		}
		assert.T(t, longest > 0 && longest < 500*ms, longest)
	}
}

// inMillis rounds a time to milliseconds. The work of the nodes takes less than one.
func inMillis(t int64) int64 { return (t + ms/2) / ms }

// readOften reads at all members, and returns how long the reads at one of them took, in ascending
// order. The first ones do not count: a member has a read lease only after some reads.
func (h *unevenHardware) readOften(t *testing.T, member int, span time.Duration) []int64 {
	t.Helper()
	const rest, first = 3 * ms, 300 * ms
	var took []int64
	begun := h.c.Now()
	var read func(node int)
	read = func(node int) {
		at := h.c.Now()
		if at > begun+first+int64(span) {
			return
		}
		h.c.After(rest, func() { read(node) })
		h.c.Read(node, func() {
			if node == member && at > begun+first {
				took = append(took, h.c.Now()-at)
			}
		})
	}

	for node := range 3 {
		read(node)
	}
	h.advance(t, span+2*time.Second)
	slices.Sort(took)
	return took
}
