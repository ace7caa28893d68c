package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

// TestSharedVotes: member b of five learns a mutation of a from a majority of votes in round 1,
// with the holder rule, and from nothing less.
func TestSharedVotes(t *testing.T) {
	const s, holderE = 5, 1 << 4 // a owns s
	type input func(m *Machine)
	from := func(id ID, msg Message) input {
		msg.Lo, msg.Hi = s, s+1
		return func(m *Machine) { m.Step(m.now, id, []Message{msg}) }
	}
	nominate := func(held int64) input {
		return from("a", Message{Kind: Nominate, Round: 1, Value: []byte("x"), Num: held, Flag: true})
	}
	vote := func(id ID, round, held int64) input {
		return from(id, Message{Kind: Vote, Round: round, Num: held, Flag: true})
	}
	fill := func(m *Machine) { m.openRound(s, m.win.at(s), m.configs.at(s)) }
	holdE := func(m *Machine) { m.leases.holdsAny, m.byID["e"].held.until = true, m.now+ms }

	for _, tt := range []struct {
		name    string
		inputs  []input
		learned bool
	}{
		{"two votes", []input{nominate(0)}, false},
		{"three votes", []input{nominate(0), vote("c", 1, 0)}, true},
		{"a vote before the value", []input{vote("c", 1, 0), nominate(0)}, true},
		{"no value", []input{vote("c", 1, 0), vote("d", 1, 0), vote("e", 1, 0)}, false},
		{"a vote of another round", []input{nominate(0), vote("c", 2, 0)}, false},
		{"a member of a later config", []input{nominate(0), vote("f", 1, 0)}, false},
		{"the owner names a holder", []input{nominate(holderE), vote("c", 1, 0)}, false},
		{"a voter names a holder", []input{nominate(0), vote("c", 1, holderE)}, false},
		{"the learner names a holder", []input{holdE, nominate(0), vote("c", 1, 0)}, false},
		{"the holder votes", []input{nominate(holderE), vote("c", 1, holderE), vote("e", 1, 0)}, true},
		{"a round of the learner", []input{nominate(0), fill, vote("c", 1, 0), vote("d", 1, 0), vote("e", 1, 0)}, false},
	} {
		m, err := New(Config{Self: "b", Alpha: 64}, State{Configs: []Membership{
			{From: 1, Members: []ID{"a", "b", "c", "d", "e"}},
			{From: 30, Members: []ID{"a", "b", "f"}},
		}})
		assert.Equal(t, nil, err)
		for _, id := range []ID{"a", "c", "d", "e", "f"} {
			m.LinkUp(ms, id)
		}
		for _, in := range tt.inputs {
			in(m)
		}
		assert.Equal(t, tt.learned, m.win.isLearned(s), tt.name)
		assert.Equal(t, tt.learned, string(m.win.mutation(s)) == "x", tt.name)
	}
}
