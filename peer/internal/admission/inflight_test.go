package admission

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const ms = time.Millisecond

// path is a bottleneck that all nodes share, and a delay after it. Writes end in order.
type path struct {
	rate          float64 // bytes a second
	delay, jitter time.Duration
	sync          time.Duration // writes end in batches, with the first whole sync after them
}

type flight struct {
	node   *inFlight
	ticket ticket
	ends   time.Duration
}

// cluster is nodes that always have further writes.
type cluster struct {
	nodes                []*inFlight
	flights              []flight
	now, freeAt, lastEnd time.Duration
	rand                 *rand.Rand
}

func (c *cluster) admit(w *inFlight, p path, size int) {
	c.freeAt = max(c.freeAt, c.now) + time.Duration(float64(size)/p.rate*1e9)
	ends := c.freeAt + p.delay + time.Duration(c.rand.Int64N(int64(p.jitter)+1))
	if p.sync > 0 {
		ends = ends.Truncate(p.sync) + 2*p.sync
	}
	c.lastEnd = max(c.lastEnd, ends)
	c.flights = append(c.flights, flight{w, w.Admit(c.now, size), c.lastEnd})
}

// run returns the used part of the path's rate, and the median delay.
func (c *cluster) run(p path, size int, span time.Duration) (used float64, median time.Duration) {
	var delays []time.Duration
	for end := c.now + span; c.now < end; c.flights = c.flights[1:] {
		for _, w := range c.nodes {
			for w.HasRoom() {
				c.admit(w, p, size)
			}
			w.Probe(time.Unix(0, int64(c.now)))
		}
		for _, w := range c.nodes {
			w.NoteApplied(size)
		}
		f := c.flights[0]
		c.now = f.ends
		f.node.Finish(c.now, f.ticket)
		delays = append(delays, c.now-f.ticket.at)
	}
	slices.Sort(delays)
	return float64(len(delays)*size) / span.Seconds() / p.rate, delays[len(delays)/2]
}

// The limits use a path, and keep its queue short. The nodes begin one after the other, so the later
// ones never see the path idle.
func TestInFlightScenarios(t *testing.T) {
	lan, far := path{rate: 12e6, delay: 3 * ms}, path{rate: 12e6, delay: 200 * ms}
	for _, s := range []struct {
		name        string
		nodes, size int
		before, now path // before is zero if the path stays the same
		median      time.Duration
	}{
		{"100 Mbit/s", 3, 30_000, path{}, lan, 80 * ms},
		{"1 Gbit/s", 3, 30_000, path{}, path{rate: 120e6, delay: 3 * ms}, 10 * ms},
		{"seven nodes", 7, 3000, path{}, lan, 120 * ms},
		{"huge writes", 3, 1e6, path{}, lan, 300 * ms},
		{"huge writes at seven nodes", 7, 1e6, path{}, lan, 1100 * ms},
		{"far regions", 3, 30_000, path{}, far, 750 * ms},
		{"huge writes between regions", 1, 1e6, path{}, path{rate: 60e6, delay: 200 * ms}, 750 * ms},
		{"slow syncs", 1, 30_000, path{}, path{rate: 12e6, sync: 100 * ms}, 750 * ms},
		{"a busy processor", 1, 30_000, path{}, path{rate: 50e6, delay: ms, jitter: 40 * ms}, 100 * ms},
		{"the network slows down", 3, 30_000, lan, far, 750 * ms},
		{"it slows down under huge writes", 3, 200_000, lan, far, 750 * ms},
		{"it is congested", 3, 30_000, lan, path{rate: 3e6, delay: 300 * ms, jitter: 300 * ms}, 1100 * ms},
		{"it speeds up", 3, 30_000, far, lan, 80 * ms},
		{"it narrows", 3, 30_000, path{rate: 120e6, delay: 3 * ms}, lan, 80 * ms},
		{"after a stall", 1, 30_000, path{rate: 12e6, delay: 4000 * ms}, lan, 30 * ms},
	} {
		c := cluster{rand: rand.New(rand.NewPCG(1, 2))}
		for i := range s.nodes {
			c.nodes = append(c.nodes, new(newInFlight()))
			c.nodes[i].SetNodes(s.nodes)
			c.run(cmp.Or(s.before, s.now), s.size, 3*time.Second)
		}
		c.run(s.now, s.size, 15*time.Second)
		used, median := c.run(s.now, s.size, 20*time.Second)
		t.Logf("%s: %.2f of the rate, median %v", s.name, used, median)
		if used < 0.85 || median > s.median {
			t.Errorf("%s: want at least 0.85 of the rate, and at most %v", s.name, s.median)
		}
	}
}

// Single quick writes prove no capacity for a later burst.
func TestUnusedLimitDoesNotGrow(t *testing.T) {
	w := newInFlight()
	for now := time.Duration(0); now < time.Second; now += ms {
		w.Finish(now+ms, w.Admit(now, 10_000))
		w.Abandon(w.Admit(now, 1e6))
	}
	if w.limit != firstLimit || w.open != 0 {
		t.Errorf("the limit is %v, with %d bytes open", w.limit, w.open)
	}
}

// A member learns of a decision only after the values that were sent before it. So the first write of a
// burst takes as long as the last one, and says nothing about the delay without a queue. It can finish
// before or after the others are applied.
func TestOwnBurstIsNoDistance(t *testing.T) {
	const size, transfer = 134_000, 130 * ms
	for _, appliesTogether := range []bool{true, false} {
		w := newInFlight()
		w.SetNodes(7)
		for now := time.Duration(0); now < time.Minute; {
			var burst []ticket
			for w.HasRoom() {
				burst = append(burst, w.Admit(now, size))
			}
			now += time.Duration(len(burst)) * transfer
			if appliesTogether {
				for range burst {
					w.NoteApplied(size)
				}
			}
			for _, written := range burst {
				if !appliesTogether {
					w.NoteApplied(size)
				}
				w.Finish(now, written)
			}
			if len(burst) > 2 || w.base > transfer {
				t.Fatalf("together %t: after %v, a burst has %d writes, and the base is %v",
					appliesTogether, now, len(burst), w.base)
			}
		}
	}
}
