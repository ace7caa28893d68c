package consensus

import (
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestAllLearnAsSoonAsTheyAreTold: any member writes, and the votes and skips of the others arrive
// in any order, each in a batch of its own. After the LEARN that follows, no member waits for a
// heartbeat.
func TestAllLearnAsSoonAsTheyAreTold(t *testing.T) {
	for _, writer := range []int{0, 1, 2} {
		for _, first := range []int{1, 2} {
			c := newCluster(t, 64, "a", "b", "c")
			a, b, d := c.ids[writer], c.ids[(writer+first)%3], c.ids[(writer+3-first)%3]
			for key := uint64(1); key <= 5; key++ {
				c.propose(a, key)
				for _, id := range []ID{a, b, a, d, a} {
					c.drive(id) // handles its messages at once
				}
				s := c.mustEnd(a, key, OK).Seqn
				c.drive(b)
				c.drive(d)
				assert.T(t, c.ms[b].applied >= s && c.ms[d].applied >= s, key, c.ms[b].applied, c.ms[d].applied, s)
				c.run()
			}
		}
	}
}

// TestNopsThatAreToldAreNops: members write and receive messages in any order. No message reports a
// nop at a seqn with a mutation, whether or not the sender has applied it.
func TestNopsThatAreToldAreNops(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 3))
		c := newCluster(t, 64, "a", "b", "c")
		nops := map[int64]Kind{}
		c.drop = func(from, _ ID, msg *Message) bool {
			if msg.Kind == Learn && msg.Flag || msg.Kind == Value && msg.Value == nil {
				for s := msg.Lo; s < msg.Hi; s++ {
					if msg.Kind == Value || c.ids[s%3] != from {
						nops[s] = msg.Kind
					}
				}
			}
			return false
		}

		for key := range uint64(30) {
			c.propose(c.ids[r.IntN(3)], key)
			for range r.IntN(5) {
				c.drive(c.ids[r.IntN(3)])
			}
		}

		c.run()
		assert.Equal(t, 30, len(c.logs["a"]), seed)
		for _, e := range c.logs["a"] {
			assert.Equal(t, Kind(0), nops[e.Seqn], seed, e.Seqn)
		}
	}
}

// With three members, the writer and one other are a quorum. So the others apply a lone write when
// they vote, without LEARN, unless a member with a read lease may not know the write yet.
func TestVotersLearn(t *testing.T) {
	for name, c := range map[string]struct {
		*cluster
		applied int
	}{
		"three":               {withoutReads(t, "a", "b", "c"), 1},
		"five":                {withoutReads(t, "a", "b", "c", "d", "e"), 0},
		"three, read leases ": {newCluster(t, 16384, "a", "b", "c"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			for key := range uint64(9) { // until the others skip ahead of use
				c.propose("a", key+1)
				c.run()
			}

			before := map[ID]int{}
			for _, id := range c.ids {
				before[id] = len(c.logs[id])
			}

			c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Learn }
			c.propose("a", 10)
			c.run()
			c.mustEnd("a", 10, OK)
			for _, id := range c.ids[1:] {
				assert.Equal(t, before[id]+c.applied, len(c.logs[id]), id)
			}

			c.drop = nil
			c.pass(2 * DefaultFill)
			for _, id := range c.ids {
				assert.Equal(t, before[id]+1, len(c.logs[id]), id)
			}
		})
	}
}

// After a lone write, the others have learned it by their votes. So LEARN waits for the next write,
// or for the next heartbeat.
func TestLearnWaits(t *testing.T) {
	c := withoutReads(t, "a", "b", "c")
	sent := map[Kind]int{}
	c.drop = func(from, _ ID, msg *Message) bool {
		if from == "a" {
			sent[msg.Kind]++
		}
		return false
	}

	for key := range uint64(9) {
		clear(sent)
		c.propose("a", key+1)
		c.run()
		c.mustEnd("a", key+1, OK)
		assert.T(t, sent[Nominate] == 2 && sent[Learn] <= 2, sent)
		for _, id := range c.ids {
			assert.Equal(t, int(key)+1, len(c.logs[id]), id)
		}
	}

	clear(sent)
	c.run()
	assert.Equal(t, 0, len(sent))
	c.pass(DefaultFill)
	assert.Equal(t, 2, sent[Learn])
}
