package consensus

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// mail stores the messages between nodes. Each link delivers in order, and the next link is chosen
// at random.
type mail struct {
	*cluster
	rnd   *rand.Rand
	links [][2]ID
	wait  map[[2]ID][]Message
}

func newMail(c *cluster, seed uint64) *mail {
	m := &mail{cluster: c, rnd: rand.New(rand.NewPCG(seed, 1)), wait: make(map[[2]ID][]Message)}
	for _, a := range c.ids {
		for _, b := range c.ids {
			if a != b {
				m.links = append(m.links, [2]ID{a, b})
			}
		}
	}

	c.drop = func(from, to ID, msg *Message) bool {
		link := [2]ID{from, to}
		m.wait[link] = append(m.wait[link], *msg)
		return true
	}
	return m
}

// deliver delivers messages until there are none.
func (m *mail) deliver() {
	for _, id := range m.ids {
		m.drive(id)
	}
	for {
		var full [][2]ID
		for _, link := range m.links {
			if len(m.wait[link]) > 0 {
				full = append(full, link)
			}
		}
		if len(full) == 0 {
			return
		}
		link := full[m.rnd.IntN(len(full))]
		msgs := m.wait[link]
		m.wait[link] = nil
		m.ms[link[1]].Step(m.now, link[0], msgs)
		m.drive(link[1])
	}
}

// TestChangeWaitsForNothing: a change of members is in force, and all mutations proposed meanwhile
// are answered, as soon as the messages have arrived, in any order. This needs no heartbeat and no
// repetition. Only a node that is not yet or no longer a member begins to follow with its next
// tick.
func TestChangeWaitsForNothing(t *testing.T) {
	testenv.SkipIfRace(t)
	old := []ID{"a", "b", "c"}
	for seed := range uint64(200) {
		c := newCluster(t, 1024, old...)
		c.join("d", 1024, State{Configs: []Membership{{From: 1, Members: old}}})
		for _, id := range old {
			c.ms[id].Vouch("d", true)
		}

		c.pass(time.Duration(seed%8) * 2 * time.Millisecond) // varies the time of the heartbeats
		m := newMail(c, seed)
		by := c.ids[seed%4]
		c.change = map[string][]ID{
			string(by) + "-1": {"b", "c"},
			string(by) + "-2": old,
			string(by) + "-3": {"b", "c", "d"},
		}

		for key := uint64(1); key <= 4; key++ {
			for _, id := range c.ids {
				c.propose(id, key)
			}
			m.deliver()
			c.now += 4 * ms
			for _, id := range c.ids {
				c.ms[id].Tick(c.now)
			}
			m.deliver()
			for _, id := range c.ids {
				c.mustEnd(id, key, OK)
				assert.Equal(t, 1, len(c.ms[id].configs), seed, key, id)
			}
		}
	}
}
