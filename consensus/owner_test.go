package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

// TestSkipThatWasAppliedIsTold: a heartbeat of c reports the use of a's slot to b, before a's
// NOMINATE arrives there. b skips its own slot for c, and applies it. It still has to send the skip
// to a.
func TestSkipThatWasAppliedIsTold(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.propose("a", 1)
	c.run()
	var late []Message
	c.drop = func(from, to ID, msg *Message) bool {
		if from == "a" && to == "b" {
			late = append(late, *msg)
		}
		return from == "a" && to == "b" || from == "b" && to == "a" || msg.Kind == Follow
	}

	c.propose("a", 2)
	c.run()
	c.ms["c"].sendBeat(c.ms["c"].nodeByID("b")) // reports the use of a's slot
	c.run()
	at := c.now
	c.drop = nil
	c.ms["b"].Step(c.now, "a", late)
	c.run()
	assert.Equal(t, at, c.now)
	c.mustEnd("a", 2, OK) // without waiting for anything
}

// TestOwnerSkipsWhatItPassesOver: an owner returns, and finds rounds of others on its slots that
// never ended. It can write at once.
func TestOwnerSkipsWhatItPassesOver(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.propose("a", 1)
	c.run()
	c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Rsvp }
	cm := c.ms["c"]
	for _, up := range []bool{false, true} {
		for _, id := range []ID{"a", "b"} {
			for _, end := range [][2]ID{{id, "c"}, {"c", id}} {
				if up {
					c.ms[end[0]].LinkUp(c.now, end[1])
				} else {
					c.ms[end[0]].LinkDown(c.now, end[1])
				}
			}
		}
		c.run()
	}

	c.pass(DefaultFill / 2)
	c.drop = nil
	assert.T(t, c.ms["a"].filling.coordinated > cm.next, "its slots are promised away")
	c.propose("c", 7)
	c.run()
	c.pass(DefaultFill * 3 / 4) // lost messages are repeated after two heartbeats without progress
	c.mustEnd("c", 7, OK)
}

// TestOwnerLeavesSlotsOfBrokenOffFill: a alone has promised c's next slots, because c returned
// before b heard of it. a has a read lease, so no mutation is chosen without its vote. The first
// write of c finds out, and the others do not wait.
func TestOwnerLeavesSlotsOfBrokenOffFill(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c")
	c.propose("a", 1)
	c.run()
	c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Invite }
	c.kill("c")
	c.pass(DefaultFill / 2)
	c.dead["c"] = false

	for _, id := range []ID{"a", "b"} {
		c.ms[id].LinkUp(c.now, "c")
		c.ms["c"].LinkUp(c.now, id)
	}

	c.pass(2 * DefaultFill)
	c.drop = nil
	promised := 0
	for s := range c.ms["a"].namedSeqns(1, 1024, 1, c.ms["a"].nodeByID("c")) {
		if c.ms["a"].win.at(s).promise() > 1 && c.ms["b"].win.at(s).promise() == 1 {
			promised++
		}
	}

	assert.T(t, promised > 100, promised)
	c.propose("c", 2)
	c.pass(2 * DefaultFill)
	c.mustEnd("c", 2, OK)
	for key := uint64(3); key < 10; key++ {
		c.propose("c", key)
		c.run()
		c.mustEnd("c", key, OK) // no time has passed
	}
}

// TestSkipsForAllAreNotRepeated: while all members write, each member tells all others its skips.
// So no member repeats the skips of another one, and one LEARN names all entries of a turn.
func TestSkipsForAllAreNotRepeated(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c")
	sent := map[Kind]int{}
	c.drop = func(_, _ ID, msg *Message) bool {
		sent[msg.Kind]++
		return false
	}
	const turns, batch = 20, 10
	writeFrom := func(ids []ID) {
		for turn := range uint64(turns) {
			for i, id := range ids {
				for k := range uint64(batch * (i + 1)) {
					c.propose(id, 1000*turn+k)
				}
			}
			c.run()
		}
	}
	writeFrom(c.ids)
	assert.Equal(t, turns*batch*6, len(c.logs["a"]))
	assert.Equal(t, 0, sent[Value])
	assert.T(t, sent[Learn] <= turns*6*2, sent) // each member announces its entries in two turns at most

	writeFrom(c.ids[:2])
	assert.Equal(t, turns*batch*9, len(c.logs["a"]))
	assert.Equal(t, c.logs["a"], c.logs["b"])
	assert.Equal(t, c.logs["a"], c.logs["c"]) // although c writes nothing, and no time has passed
}

// TestManySkipsAreNotRelayed: members write by turns, and each tells all others the slots that it
// skips meanwhile. So no coordinator relays the skips that arrive after its LEARNs.
func TestManySkipsAreNotRelayed(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c", "d", "e", "f", "g")
	relayed := 0
	c.drop = func(_, _ ID, msg *Message) bool {
		if msg.Kind == Value {
			relayed++
		}
		return false
	}

	const turns, batch = 10, 20
	write := func() {
		for turn := range uint64(turns) {
			for _, id := range c.ids {
				for k := range uint64(batch) {
					c.propose(id, 1000*turn+k)
				}
				c.run()
			}
		}
	}

	write() // a member counts as idle until it has written twice
	relayed = 0
	write()
	assert.Equal(t, 0, relayed)
	assert.Equal(t, 2*turns*batch*len(c.ids), len(c.logs["a"]))
	for _, id := range c.ids {
		assert.Equal(t, c.logs["a"], c.logs[id])
	}
}

// TestRareWritersTellFewSkips: members that have written a little send their skips only to the
// steady writer, not a frame to each other for all its turns.
func TestRareWritersTellFewSkips(t *testing.T) {
	c := newCluster(t, 4096, "a", "b", "c", "d", "e")
	for range 3 {
		for _, id := range c.ids {
			c.propose(id, 0)
			c.run()
		}
	}

	c.pass(2 * DefaultFill)
	skips := map[ID]int{}
	c.drop = func(_, to ID, msg *Message) bool {
		if msg.Kind == Skip {
			skips[to]++
		}
		return false
	}

	for range 10 {
		for range 20 {
			c.propose("b", 0)
		}
		c.run()
	}
	assert.T(t, skips["b"] > 0 && len(skips) == 1, skips)
}

// TestLostSkipsAheadAreRepeated: the skips ahead of use are lost, and their owners have skipped
// further than the next write needs. They repeat them when the writer's heartbeats show no
// progress, before anyone fills these slots.
func TestLostSkipsAheadAreRepeated(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c")
	key := uint64(0)
	write := func() {
		key++
		c.propose("a", key)
		c.run()
	}

	for range 20 {
		write()
	}
	for range 5 {
		c.drop = func(_, to ID, msg *Message) bool { return to == "a" && (msg.Kind == Skip || msg.Kind == Value) }
		for c.ended("a", key) != nil {
			write()
		}
		c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == Invite }
		c.pass(DefaultFill * 3 / 4)
		c.mustEnd("a", key, OK)
	}
}
