package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

// A member that has retired can end without a pause: no time passes in this test after its end.
func TestRetiredMemberCostsNoPause(t *testing.T) {
	for _, retires := range []bool{true, false} {
		c := newCluster(t, 256, "a", "b", "c")
		if retires {
			c.pass(c.ms["a"].Retire())
		}
		c.kill("a")
		for key := range uint64(10) {
			c.propose("b", key)
			c.run()
		}
		assert.Equal(t, retires, c.ended("b", 9) != nil, "otherwise the writes wait for its read lease")
	}
}

// Followers pass their writes on to the members that have not retired.
func TestRetiredMemberRefusesForwards(t *testing.T) {
	ids := []ID{"a", "b", "c"}
	c := newCluster(t, 256, ids...)
	c.join("f", 256, State{Configs: []Membership{{From: 1, Members: ids}}})
	c.propose("f", 1)
	c.pass(DefaultFill)
	first := c.ms["f"].forwards.via.id

	c.drop = func(_, _ ID, msg *Message) bool { return msg.Kind == ForwardRefused && msg.Num == 0 }
	c.propose("f", 2) // before the announcement arrives
	c.ms[first].Retire()
	c.pass(DefaultFill)
	c.mustEnd("f", 2, OK)
	assert.NotEqual(t, first, c.ms["f"].forwards.via.id)
}

// A mutation that is on its way to a member when that one ends has an unknown outcome. So none is
// sent to a retired member, also by a node that has never been refused.
func TestNothingIsForwardedToRetiredMember(t *testing.T) {
	ids := []ID{"a", "b", "c"}
	c := newCluster(t, 256, ids...)
	c.join("f", 256, State{Configs: []Membership{{From: 1, Members: ids}}})
	c.propose("f", 1)
	c.pass(DefaultFill)
	target := c.ms["f"].forwards.via.id
	c.pass(c.ms[target].Retire())

	c.dead[target] = true // its links end a moment later
	c.propose("f", 2)
	c.run()
	c.kill(target)
	c.pass(4 * DefaultFill)
	c.mustEnd("f", 2, OK)
}

// A member that abstains holds up no write while the others are a quorum, and completes no quorum.
func TestAbstain(t *testing.T) {
	c := newCluster(t, 256, "a", "b", "c")
	c.propose("b", 1)
	c.run()
	c.pass(c.ms["a"].Retire())
	assert.Equal(t, c.mustEnd("b", 1, OK).Seqn, c.ms["a"].Abstain())
	for key := uint64(2); key < 10; key++ {
		c.propose("b", key)
		c.run()
		c.mustEnd("b", key, OK)
	}

	c.kill("c")
	c.propose("b", 10)
	c.pass(DefaultFill / 2)
	assert.T(t, c.ended("b", 10) == nil)
	c.pass(DefaultTimeout)
	c.mustEnd("b", 10, Unknown)
}

// A round that was open before the member abstained can still find a mutation.
func TestAbstainInOwnRound(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	in := m.win.at(1)
	m.openRound(1, in, m.configs.at(1))
	m.Abstain()
	vote := Message{Kind: Vote, Lo: 1, Hi: 2, Round: in.coord.round}
	m.Step(c.now, "b", []Message{{Kind: Rsvp, Lo: 1, Hi: 2, Round: vote.Round, VRound: 1, Value: []byte("v")}, vote})
	m.Step(c.now, "c", []Message{vote})
	assert.T(t, m.win.isLearned(1), "the others are a quorum")
	assert.Equal(t, int64(0), in.voted())
}

// A member skips ahead for a lone writer. After its end, the next writer needs these skips too.
func TestRetiredMemberTellsAllItsSkips(t *testing.T) {
	c := newCluster(t, 256, "a", "b", "c", "d", "e")
	c.pass(c.ms["b"].Retire())
	write := func(id ID, key uint64) {
		c.propose(id, key)
		c.run()
		c.mustEnd(id, key, OK)
	}
	for key := range uint64(40) {
		write("a", key)
	}
	c.kill("b")
	write("c", 0)
}
