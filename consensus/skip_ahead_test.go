package consensus

import (
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"
)

// The tests in this file are about quick members that skip their slots ahead of use.

// withoutReads is a cluster whose members have no read leases.
func withoutReads(t *testing.T, ids ...ID) *cluster {
	c := newCluster(t, 16384, ids...)
	for _, m := range c.ms {
		m.cfg.LeaseIdle = 1
	}
	c.pass(2 * DefaultFill)
	return c
}

// TestLoneWriterNeedsTheNearestMajority: once only one member writes, the others skip their slots
// before it needs them. So its writes end with the first vote, however late the last member
// answers.
func TestLoneWriterNeedsTheNearestMajority(t *testing.T) {
	for _, ids := range [][]ID{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		for _, late := range ids[1:] {
			c := withoutReads(t, ids...)
			key := uint64(0)
			write := func() {
				key++
				c.propose("a", key)
				c.run()
			}

			for range len(ids) + 2 {
				write()
			}
			for range 20 {
				var held []Message
				c.drop = func(from, _ ID, msg *Message) bool {
					if from == late {
						held = append(held, *msg)
					}
					return from == late
				}
				write()
				c.mustEnd("a", key, OK)
				c.drop = nil
				c.ms["a"].Step(c.now, late, held)
				c.run()
			}
		}
	}
}

// TestNextWriterTellsAll: when another member begins to write, its slots lie above those that all
// members skipped ahead of use. All members learn its writes without a heartbeat, also if the
// messages of one member arrive last.
func TestNextWriterTellsAll(t *testing.T) {
	for _, ids := range [][]ID{{"a", "b", "c"}, {"a", "b", "c", "d", "e"}} {
		r := rand.New(rand.NewPCG(1, 1))
		c := withoutReads(t, ids...)
		key := uint64(0)
		for range 100 {
			writer, open := ids[r.IntN(len(ids))], 1+r.IntN(10)
			for range 1 + r.IntN(12) {
				late := ids[r.IntN(len(ids))]
				held := map[ID][]Message{}
				if late != writer {
					c.drop = func(from, to ID, msg *Message) bool {
						if from == late {
							held[to] = append(held[to], *msg)
						}
						return from == late
					}
				}

				for range open {
					key++
					c.propose(writer, key)
				}

				c.run()
				c.drop = nil
				for _, to := range ids {
					c.ms[to].Step(c.now, late, held[to])
				}

				c.run()
				for _, id := range ids {
					if len(c.logs[id]) != int(key) {
						t.Fatalf("%s writes, and %s has %d of %d entries", writer, id, len(c.logs[id]), key)
					}
				}
			}
		}
	}
}

// TestPulsesStayCheap: members that write by turns use no more revisions after a lone writer than
// before.
func TestPulsesStayCheap(t *testing.T) {
	c := withoutReads(t, "e", "d", "c", "b", "a") // each one's next slot is n-1 above that of the one before
	key := uint64(0)
	write := func(id ID) {
		key++
		c.propose(id, key)
		c.run()
	}

	pulses := func() int64 {
		before := c.ms["a"].applied
		for range 20 {
			for _, id := range c.ids {
				write(id)
			}
		}
		return c.ms["a"].applied - before
	}

	pulses()
	assert.Equal(t, int64(4*100), pulses())
	for range 100 {
		write("a")
	}
	pulses()
	assert.Equal(t, int64(4*100), pulses())
}

// TestBurstsByTurns: members that write many entries by turns use few revisions more than their
// slots.
func TestBurstsByTurns(t *testing.T) {
	c := withoutReads(t, "a", "b", "c")
	key, before := uint64(0), c.ms["a"].applied
	for turn := range 100 {
		for range 64 {
			key++
			c.propose(c.ids[turn%2], key)
		}
		c.run()
	}
	used := c.ms["a"].applied - before
	assert.T(t, used < int64(key)*3*3/2, used, key)
}

// TestRareWritesLeaveNobodyBehind: after a write, all nodes have applied the same, and no node asks
// for what it lacks.
func TestRareWritesLeaveNobodyBehind(t *testing.T) {
	c := withoutReads(t, "a", "b", "c")
	follows := 0
	c.drop = func(_, _ ID, msg *Message) bool {
		if msg.Kind == Follow {
			follows++
		}
		return false
	}

	for key := range uint64(20) {
		c.propose("a", key)
		c.run()
		for _, m := range c.ms {
			assert.Equal(t, c.ms["a"].applied, m.applied)
		}
		c.pass(2 * DefaultFill)
	}
	assert.Equal(t, 0, follows)
}
