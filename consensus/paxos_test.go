package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestAcceptor(t *testing.T) {
	var a acceptor
	assert.Equal(t, int64(1), a.promise())
	assert.T(t, a.invite(1), "the first promise is of round 1")
	assert.T(t, a.nominate(1, []byte("x")))
	assert.T(t, a.nominate(1, []byte("x")), "a doubled NOMINATE is answered again")
	assert.T(t, !a.invite(1), "it voted in round 1")
	assert.T(t, a.invite(3))
	assert.T(t, a.invite(3), "a doubled INVITE is answered again")
	assert.T(t, !a.nominate(2, []byte("y")), "below its promise")
	assert.Equal(t, acceptor{promised: 3, vrnd: 1, vval: []byte("x")}, a)
	assert.T(t, a.nominate(4, nil), "NOMINATE without INVITE is a promise too")
	assert.Equal(t, acceptor{promised: 4, vrnd: 4}, a)
}

func TestCoordinatorNominatesOnce(t *testing.T) {
	var c coordinator
	c.open(2)
	assert.T(t, !c.rsvp(0, 2, 0, nil, 5))
	assert.T(t, !c.rsvp(0, 2, 0, nil, 5), "a doubled answer counts once")
	assert.T(t, !c.rsvp(1, 1, 0, nil, 5), "of another round")
	assert.T(t, !c.rsvp(1, 2, 1, []byte("x"), 5))
	assert.T(t, !c.vote(1, 2, 0, 5), "no vote before the nomination")
	assert.T(t, c.rsvp(2, 2, 0, nil, 5))
	assert.Equal(t, []byte("x"), c.cval)
	assert.T(t, !c.rsvp(3, 2, 1, []byte("late"), 5))
	assert.Equal(t, []byte("x"), c.cval)
	assert.T(t, !c.vote(0, 2, 0, 5))
	assert.T(t, !c.vote(0, 2, 0, 5))
	assert.T(t, !c.vote(1, 3, 0, 5), "of another round")
	assert.T(t, !c.vote(1, 2, 0, 5))
	assert.T(t, c.vote(4, 2, 0, 5))
}

func TestCoordinatorTakesTheHighestVote(t *testing.T) {
	var c coordinator
	c.open(7)
	c.rsvp(0, 7, 2, []byte("old"), 3)
	assert.T(t, c.rsvp(1, 7, 5, nil, 3))
	assert.Equal(t, 0, len(c.cval)) // nop was voted for in round 5
}

func TestMajority(t *testing.T) {
	for of := 1; of <= MaxMembers; of++ {
		var s members
		for i := range of {
			s = s.with(i)
			assert.Equal(t, 2*(i+1) > of, s.majority(of), of, i)
		}
	}
}

// TestVotesOfOtherRoundsDoNotCount: a quorum is a majority in one round. The simulator's random
// schedules rarely find this mistake.
func TestVotesOfOtherRoundsDoNotCount(t *testing.T) {
	var c coordinator
	c.propose([]byte("x"))
	assert.T(t, !c.vote(0, 1, 0, 5))
	assert.T(t, !c.vote(1, 1, 0, 5))
	c.open(6)
	for from := range 3 {
		c.rsvp(from, 6, 1, []byte("x"), 5)
	}

	assert.T(t, c.nominated)
	assert.T(t, !c.vote(0, 6, 0, 5), "the votes of round 1 are not kept")
	assert.T(t, !c.vote(1, 6, 0, 5))
	assert.T(t, !c.vote(2, 1, 0, 5), "late, and of round 1")
	assert.T(t, !c.vote(3, 1, 0, 5))
	assert.T(t, !c.vote(4, 11, 0, 5), "of a round to come")
	assert.T(t, c.vote(2, 6, 0, 5))
}

// TestVotesThatNameDifferentHoldersStayApart: a vote for a nop names no read lease holder, and the
// next vote, for a mutation, names one. They are not merged.
func TestVotesThatNameDifferentHoldersStayApart(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	s := m.win.lo
	for m.configs.at(s).coordinator(s, 2) == m.self {
		s++
	}

	x := m.configs.at(s).coordinator(s, 2)
	m.Step(c.now, x.id, []Message{
		{Kind: Nominate, Lo: s, Hi: s + 1, Round: 2},
		{Kind: Nominate, Lo: s + 3, Hi: s + 4, Round: 2, Value: []byte("v")},
	})

	var named []int64
	for _, msg := range x.out {
		if msg.Kind == Vote {
			named = append(named, msg.Num)
		}
	}
	assert.Equal(t, 2, len(named))
	assert.T(t, named[0] == 0 && named[1] != 0)
}

// A nop of a round in between may have been chosen, so the owner must not prefer its own mutation.
func TestOwnerNominatesTheNopThatItFinds(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	c.drop = func(_, _ ID, _ *Message) bool { return true }
	c.propose("a", 1)
	c.run()
	m := c.ms["a"]
	s := m.lastNominated
	in := m.win.at(s)
	m.openRound(s, in, m.configs.at(s))

	m.Step(c.now, "b", []Message{{Kind: Rsvp, Lo: s, Hi: s + 1, Round: in.coord.round, VRound: 2}})
	sent := m.byID["b"].out
	assert.Equal(t, Message{Kind: Nominate, Lo: s, Hi: s + 1, Round: in.coord.round}, sent[len(sent)-1])
}

// A coordinator that has promised a higher round has no vote in its own one.
func TestCoordinatorKeepsItsPromise(t *testing.T) {
	c := newCluster(t, 64, "a", "b", "c")
	m := c.ms["a"]
	s := m.win.lo
	in, members := m.win.at(s), m.configs.at(s)
	m.noteUse(s, m.self)
	m.openRound(s, in, members)
	round := in.coord.round
	receive := func(from ID, kind Kind, r int64) {
		m.Step(c.now, from, []Message{{Kind: kind, Lo: s, Hi: s + 1, Round: r}})
	}

	receive(members.coordinator(s, round+1).id, Invite, round+1)
	receive("b", Rsvp, round)
	receive("b", Vote, round)
	assert.T(t, !m.win.isLearned(s), "one vote of three")
	receive("c", Vote, round)
	assert.T(t, m.win.isLearned(s), "two votes of three")
}
