package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
)

// The tests in this file measure reads between regions, and what their read leases cost the writes.

// TestReadsBetweenRegions: while nothing is written, the members of the nearest majority read from
// memory, and the others need one round trip to their own. While all write, reads stay quicker than
// with a leader at the best site, and writes as quick as without reads.
func TestReadsBetweenRegions(t *testing.T) {
	for _, tt := range []struct {
		name        string
		trips       [][]int64
		idle        []int64 // at each site, in milliseconds
		read, write int64   // the limits of the means while all write
	}{
		{"three regions", threeRegions, []int64{0, 0, 70}, 32, 50},
		{"continents", continents, []int64{0, 0, 140}, 85, 130},
		{"five regions", fiveRegions, []int64{0, 0, 0, 80, 135}, 78, 123},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newJournaledSites(t, 1, tt.trips)
			var idle []int64
			for _, took := range h.readSteadily(t, 4*time.Second) {
				idle = append(idle, inMillis(quantileOf(took, 0.7))) // some others wait for a pulse
			}
			assert.Equal(t, tt.idle, idle)

			h.startWriters(10, 7*time.Second, h.allSites()...)
			var means []int64
			for _, took := range h.readSteadily(t, 6*time.Second) {
				means = append(means, meanOf(took))
			}
			read := inMillis(meanOf(means))
			t.Logf("reads take %d ms", read)
			write, _ := h.means(t)
			assert.T(t, read <= tt.read && write <= tt.write, read, write)
		})
	}
}

// TestQuestionsAreNotRepeatedOnTheirWay: a far member asks each other member once for a read.
func TestQuestionsAreNotRepeatedOnTheirWay(t *testing.T) {
	h := newJournaledSites(t, 1, continents)
	h.c.Read(2, func() {})
	h.advance(t, time.Second)
	assert.Equal(t, 2, h.sent[sentKind{2, consensus.Ask}])
}

// TestFarReaderDelaysNoWrite: the far member gets no read lease, although nothing is written. So
// the first write after its death waits for none.
func TestFarReaderDelaysNoWrite(t *testing.T) {
	for _, trips := range [][][]int64{threeRegions, continents} {
		h := newJournaledSites(t, 1, trips)
		h.startReaders(time.Minute, func(int, int64) {})
		h.advance(t, 2*time.Second)
		h.c.Kill(2, true)
		h.write(0)
		h.advance(t, time.Second)
		write, _ := h.means(t)
		assert.T(t, write <= trips[1][0]+2, write)
	}
}

// TestScriptClocksBetweenRegions is TestScriptClocks with a long way between all members. The
// holder reads from memory for longer than the usual read lease allows, and never an old value.
func TestScriptClocksBetweenRegions(t *testing.T) {
	const trip = 140 * ms
	for at := -2 * trip; at <= 0; at += trip / 8 {
		p := healthy(3, 0)
		p.PDirect, p.LeaseIdle, p.Sites, p.Timeout = 1, always, 3, 20*trip
		p.Ways = ways{{0, trip / 2, trip / 2}, {trip / 2, 0, 5 * ms}, {trip / 2, 5 * ms, 0}}
		p.PreferReads = true // so the far member is a holder, and the two others write in a moment
		c := newScript(p)
		c.setWorstClocks(0)
		c.run(c.now+3000*ms, nil) // until the members have measured their ways by these clocks

		h := c.nodes[0]
		c.alone(h)
		ends := int64(float64(h.until-h.clock(c.now)) / h.rate)
		c.after(max(0, ends+at), func() { c.propose(c.nodes[1], mutation{op: opSet, rev: clobber}, nil) })
		direct, _ := c.readAll(3*trip, ms, 0)
		if c.err != nil {
			t.Fatalf("a write %s from the end of the read lease: %v", formatTime(at), c.err)
		}
		assert.T(t, int64(direct)*ms > c.p.readLeaseLength(), direct)
	}
}

// startReaders lets each living site read at random times, 15 times a second. It calls done with
// the time that each read took.
func (h *journaledSites) startReaders(d time.Duration, done func(site int, took int64)) {
	h.atRandomTimes(15, d, h.allSites(), func(site int) {
		begun := h.c.Now()
		h.c.Read(site, func() { done(site, h.c.Now()-begun) })
	})
}

// readSteadily returns how long the reads at each site took, in ascending order. Those of the first
// second do not count.
func (h *journaledSites) readSteadily(t *testing.T, d time.Duration) [][]int64 {
	t.Helper()
	all, from := make([][]int64, h.sites), h.c.Now()+int64(time.Second)
	h.startReaders(time.Second+d, func(site int, took int64) {
		if h.c.Now()-took > from {
			all[site] = append(all[site], took)
		}
	})
	h.advance(t, d+2*time.Second)
	for _, took := range all {
		slices.Sort(took)
	}
	return all
}

func meanOf(values []int64) (sum int64) {
	for _, v := range values {
		sum += v
	}
	return sum / int64(len(values))
}
