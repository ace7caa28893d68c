//go:build !race && !msan && !asan

package consensus

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ha/doozer/internal/test/kit/alloctest"
)

// TestAllocs checks the operations that the benchmarks measure, in all machines of a cluster
// together.
func TestAllocs(t *testing.T) {
	for _, tt := range []struct {
		members                               int
		commit, forward, read, question, beat [2]int // allocations and bytes
	}{
		{1, [2]int{1, 185}, [2]int{2, 371}, [2]int{3, 128}, [2]int{3, 128}, [2]int{0, 0}},
		{3, [2]int{1, 242}, [2]int{2, 444}, [2]int{4, 144}, [2]int{4, 144}, [2]int{6, 144}},
		{5, [2]int{1, 314}, [2]int{2, 516}, [2]int{4, 160}, [2]int{5, 176}, [2]int{15, 560}},
	} {
		start := func() *cluster {
			c := newCluster(t, DefaultAlpha, []ID{"a", "b", "c", "d", "e"}[:tt.members]...)
			c.discard = true
			return c
		}

		check := func(name string, usual [2]int, op func()) {
			alloctest.Check(t, fmt.Sprintf("%s, %d members", name, tt.members), usual[0], usual[1], op)
		}
		c, value, i := start(), make([]byte, 64), uint64(0)
		next := func() *Machine { i++; return c.ms[c.ids[i%uint64(tt.members)]] }
		check("commit", tt.commit, func() { next().Propose(c.now, i, value); c.run() })
		check("read", tt.read, func() { next().Read(c.now, i); c.run() })
		check("heartbeat", tt.beat, func() {
			c.now += int64(DefaultFill / 4)
			for _, id := range c.ids {
				c.ms[id].Tick(c.now)
			}
			c.run()
		})

		c = start()
		c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Grant }
		c.pass(2 * readLeaseTime)
		check("read without read leases", tt.question, func() { next().Read(c.now, i); c.run() })
		c = start()
		c.join("z", DefaultAlpha, State{Configs: []Membership{{From: 1, Members: slices.Clone(c.ids)}}})
		check("forward", tt.forward, func() { i++; c.ms["z"].Propose(c.now, i, value); c.run() })
	}
}

// TestTickAllocs: a tick without work allocates no more while many mutations are open.
func TestTickAllocs(t *testing.T) {
	for _, open := range []int{0, 64, 4096} {
		c := newCluster(t, DefaultAlpha, "a", "b", "c")
		m := c.ms["a"]
		for i := range open {
			m.Propose(c.now, uint64(i), make([]byte, 64))
		}
		m.Entries() // nominates them, but nothing is sent
		m.Take(&c.out)
		alloctest.Check(t, fmt.Sprintf("tick with %d open mutations", open), 2, 48, func() {
			m.Tick(c.now)
			m.Take(&c.out)
		})
	}
}

func TestChangeAllocs(t *testing.T) {
	_, change := newChanging(t)
	alloctest.Check(t, "change of members", 85, 3659, change)
}
