package consensus

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// TestLargeValueIsNotRepeatedInHaste: a megabyte takes some time to arrive.
func TestLargeValueIsNotRepeatedInHaste(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	nominated := 0
	c.drop = func(_, _ ID, msg *Message) bool {
		if msg.Kind == Nominate && len(msg.Value) > 1000 {
			nominated++
		}
		return msg.Kind == Nominate || msg.Kind == Invite
	}

	c.ms["a"].Propose(c.now, 1, make([]byte, 1<<20))
	c.pass(100 * time.Millisecond)
	assert.Equal(t, 2, nominated)
	c.drop = nil
	c.pass(time.Second)
	c.mustEnd("a", 1, OK)
}

// TestNewMemberIsNotCutOff: no heartbeat mentions a new member yet. That is no reason to fill its
// slots.
func TestNewMemberIsNotCutOff(t *testing.T) {
	const alpha = 1024
	old := []ID{"a", "b", "c"}
	c := newCluster(t, alpha, old...)
	c.join("d", alpha, State{Configs: []Membership{{From: 1, Members: old}}})
	c.change = map[string][]ID{"a-1": {"a", "b", "c", "d"}}
	c.propose("a", 1)
	c.run()
	c.pass(2 * DefaultFill)
	assert.T(t, c.ms["d"].Info().Member)
	c.propose("d", 2)
	c.run()
	assert.T(t, c.mustEnd("d", 2, OK).Seqn < alpha+alpha/4, c.ended("d", 2).Seqn)
}

// TestBackOffOncePerMessage: a REJECT for many slots delays new rounds only once.
func TestBackOffOncePerMessage(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	m.fillSlots(m.nodeByID("b"), m.win.lo, 40)
	r := m.win.at(m.filling.coordinated).coord.round
	m.Step(c.now, "c", []Message{{Kind: Reject, Lo: 1, Hi: 41, Round: r + 5, VRound: r}})
	assert.Equal(t, int64(DefaultFill)/4, m.filling.delay)
}

// TestFilledSlotsKeepNobodyAwake: the slots of a dead member are filled far ahead of use. Between
// them are unused slots of the others, so the log does not get there. Once all rounds are answered,
// the nodes wake up for heartbeats only. That also holds when the member returns.
func TestFilledSlotsKeepNobodyAwake(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c")
	c.propose("a", 1)
	c.kill("c")
	c.pass(10 * DefaultFill)
	a := c.ms["a"]
	assert.T(t, a.filling.coordinated > a.learnedIndex+100, a.filling.coordinated, a.learnedIndex)
	const long, most = 2 * time.Second, int(2 * time.Second / (DefaultFill / 2))
	ticks := c.idle(long, 0, func() {})
	assert.T(t, ticks <= 2*most+most/5, ticks, most)

	c.dead["c"] = false
	for _, id := range []ID{"a", "b"} {
		c.ms[id].LinkUp(c.now, "c")
		c.ms["c"].LinkUp(c.now, id)
	}
	c.pass(10 * DefaultFill)
	assert.T(t, a.filling.coordinated > a.learnedIndex+100, a.filling.coordinated, a.learnedIndex)
	ticks = c.idle(long, 0, func() {})
	assert.T(t, ticks <= 3*most+most/5, ticks, most)
}

// TestOwnerHearsOfFilledSlots: the others filled the slots of a member that was cut off, and it did
// not hear that. Its next mutation takes two attempts, and not one for each slot.
func TestOwnerHearsOfFilledSlots(t *testing.T) {
	c := newCluster(t, 256, "a", "b", "c")
	c.drop = func(from, to ID, _ *Message) bool { return from == "a" || to == "a" }
	c.pass(5 * DefaultFill)
	c.propose("b", 1)
	c.pass(5 * DefaultFill)
	c.mustEnd("b", 1, OK)
	attempts := 0
	c.drop = func(from, to ID, msg *Message) bool {
		if from == "a" && to == "b" && msg.Kind == Nominate {
			attempts++
		}
		return false
	}

	c.propose("a", 2)
	c.pass(5 * DefaultFill)
	c.mustEnd("a", 2, OK)
	assert.T(t, attempts <= 3, attempts)
}

// TestFilledSlotsShareALearn: b fills the slots of a beside those of e, which a has filled and
// announced before. They need few messages.
func TestFilledSlotsShareALearn(t *testing.T) {
	c := newCluster(t, 1024, "a", "b", "c", "d", "e")
	c.propose("a", 1)
	c.run()
	c.kill("e")
	c.pass(2 * DefaultFill)
	learns := 0
	c.drop = func(_, _ ID, msg *Message) bool {
		if msg.Kind == Learn {
			learns++
		}
		return false
	}

	c.kill("a")
	c.pass(2 * DefaultFill)
	m, filled := c.ms["b"], 0
	for s := range m.namedSeqns(m.win.lo, m.win.hi, 1, m.nodeByID("a")) {
		if m.win.isLearned(s) {
			filled++
		}
	}
	assert.T(t, filled > 50, filled)
	assert.T(t, learns < 20, learns)
}

// The filler a invites c before c has noticed the end of b. No time passes afterwards, so no write
// waits for a repetition.
func TestInviteOvertakesNewsOfDeath(t *testing.T) {
	news := map[string]func(*cluster){
		"from the link": func(c *cluster) { c.ms["c"].LinkDown(c.now, "b") },
		"from a heartbeat": func(c *cluster) {
			d := c.ms["d"]
			d.sendBeat(d.byID["c"])
		},
	}
	for name, tell := range news {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 256, "a", "b", "c", "d")
			c.pass(c.ms["b"].Retire())
			c.dead["b"] = true
			c.drop = func(from, to ID, _ *Message) bool { return from == "d" && to == "c" }
			c.ms["a"].LinkDown(c.now, "b")
			c.ms["d"].LinkDown(c.now, "b")
			c.run()
			assert.T(t, !c.ms["a"].win.isLearned(2), "c has helped to fill a member that seems healthy")

			c.drop = nil
			tell(c)
			for key := range uint64(10) {
				c.propose("a", key)
				c.run()
				c.mustEnd("a", key, OK)
			}
		})
	}
}

func TestOnlyLostRoundIsReplaced(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	fill := func() (round int64) {
		m.fillSlots(m.byID["b"], 1, 1)
		return m.win.at(1).coord.round
	}
	first := fill()
	reject := []Message{{Kind: Reject, Lo: 1, Hi: 2, Round: first + 1, VRound: first}}
	m.Step(c.now, "b", reject)
	assert.Equal(t, first, fill())
	m.Step(c.now, "c", reject)
	assert.Equal(t, first+3, fill())
}

// a does not hear e, and its log is stuck. It fills the other slots soon, but leaves those of e to the
// members that hear e, even if it has opened rounds on them before.
func TestSlotsBehindBrokenLinkAreFilledLast(t *testing.T) {
	for _, hasOpenRounds := range []bool{false, true} {
		c := newCluster(t, 8192, "a", "b", "c", "d", "e")
		c.pass(200 * time.Millisecond)
		m := c.ms["a"]
		isStuck, invited := false, map[ID]bool{} // the owners of the slots in a's INVITEs
		c.drop = func(from, to ID, msg *Message) bool {
			if from == "a" && msg.Kind == Invite {
				invited[m.configs.at(msg.Lo).owner(msg.Lo).id] = true
			}
			return from+to == "ae" || from+to == "ea" || isStuck && (from == "a" || to == "a") && msg.Kind.ranged()
		}
		c.pass(3 * time.Second)

		isStuck = true
		if hasOpenRounds {
			m.fillSlots(m.byID["e"], m.win.lo, m.win.lo+100)
			c.run()
		}
		clear(invited)
		for key := range uint64(3) {
			c.propose("a", key+1)
		}
		c.pass(time.Second)
		assert.T(t, len(invited) > 0 && !invited["e"], hasOpenRounds, invited)
		c.pass(time.Second)
		assert.T(t, invited["e"], hasOpenRounds, invited)
	}
}

// c's slots were filled ahead of use, and its nominations arrive late. b names the filled slots once.
func TestLateNominationsGetOneList(t *testing.T) {
	c := newCluster(t, 8192, "a", "b", "c")
	c.pass(200 * time.Millisecond)
	c.drop = func(from, to ID, _ *Message) bool { return from == "c" || to == "c" }
	c.pass(200 * time.Millisecond)
	c.drop = func(from, to ID, _ *Message) bool { return from+to == "ac" || from+to == "ca" }
	for key := range uint64(10) {
		c.propose("a", key+1)
	}
	c.pass(time.Second)

	m := c.ms["b"]
	x, lists := m.byID["c"], 0
	for s := int64(2); s < 30; s += 3 {
		before := len(x.out)
		m.Step(c.now+s, "c", []Message{{Kind: Nominate, Lo: s, Hi: s + 1, Round: 1, Value: []byte("late")}})
		if len(x.out)-before > 100 {
			lists++
		}
	}
	assert.Equal(t, 1, lists)
}
