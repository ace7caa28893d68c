package consensus

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"
)

// TestNamed compares namedSeqns and nextOwnRound with their definitions, for windows with several
// configs.
func TestNamed(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		alpha, applied := int64(8+r.IntN(40)), int64(r.IntN(100))
		st := State{Applied: applied}
		from := applied + 1
		for range 1 + r.IntN(4) {
			ms := Membership{From: from}
			for i := range 5 {
				if r.IntN(2) == 0 || i == 0 {
					ms.Members = append(ms.Members, ID(fmt.Sprint("n", i)))
				}
			}
			st.Configs = append(st.Configs, ms)
			if from += int64(1 + r.IntN(9)); from > applied+alpha {
				break
			}
		}
		m, err := New(Config{Self: "n0", Alpha: alpha}, st)
		assert.Equal(t, nil, err)
		checkNamed(t, m, r)
	}
}

func checkNamed(t *testing.T, m *Machine, r *rand.Rand) {
	x, round := m.nodeByID(ID(fmt.Sprint("n", r.IntN(5)))), int64(1+r.IntN(9))
	lo := m.win.lo - 10 + r.Int64N(60)
	hi := lo + 1 + r.Int64N(60)
	var exp, act []int64
	for s := lo; s < hi; s++ {
		if m.win.has(s) && m.configs.at(s).coordinator(s, round) == x {
			exp = append(exp, s)
		}
	}

	for s := range m.namedSeqns(lo, hi, round, x) {
		act = append(act, s)
	}
	assert.Equal(t, exp, act)
	for s := m.win.lo; s <= m.win.hi; s++ {
		c := m.configs.at(s)
		mine := c.nextOwnRound(s, round)
		assert.T(t, mine > round && mine <= round+int64(len(c.nodes)))
		assert.T(t, c.coordinator(s, mine) == m.self)
	}
}

// TestMerge compares the seqns that merged messages name with those of the original ones.
func TestMerge(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 500 {
		st := State{Configs: []Membership{
			{From: 1, Members: []ID{"a", "b", "c"}},
			{From: 1 + r.Int64N(20), Members: []ID{"a", "b"}},
		}}
		if st.Configs[1].From == 1 {
			continue
		}

		m, err := New(Config{Self: "a", Alpha: 32}, st)
		assert.Equal(t, nil, err)
		m.LinkUp(1, "b")
		x := m.nodeByID("b")
		x.out = nil
		exp := map[int64]bool{}
		for s := range m.namedSeqns(1, 33, 1, m.self) {
			if r.IntN(3) > 0 {
				exp[s] = true
				m.send(x, Message{Kind: Skip, Lo: s, Hi: s + 1})
			}
		}

		act := map[int64]bool{}
		for _, msg := range x.out {
			for s := range m.namedSeqns(msg.Lo, msg.Hi, 1, m.self) {
				act[s] = true
			}
		}
		assert.Equal(t, exp, act)
	}
}

func TestMessageMustBeWellFormed(t *testing.T) {
	bad := []Message{
		{},
		{Kind: 99, Lo: 1, Hi: 2, Round: 1},
		{Kind: Nominate, Lo: 0, Hi: 1, Round: 1},
		{Kind: Nominate, Lo: 2, Hi: 2, Round: 1},
		{Kind: Nominate, Lo: 1, Hi: 2},
		{Kind: Nominate, Lo: 1, Hi: 3, Round: 1, Value: []byte("x")},
		{Kind: Nominate, Lo: 1, Hi: 2, Round: maxRound + 1},
		{Kind: Rsvp, Lo: 1, Hi: 2, Round: 2, VRound: 2},
		{Kind: Rsvp, Lo: 1, Hi: 2, Round: 2, Value: []byte("x")},
		{Kind: Reject, Lo: 1, Hi: 2, Round: 2, VRound: 2},
		{Kind: Value, Lo: 1, Hi: 3, Value: []byte("x")},
		{Kind: Forward, Num: 1},
		{Kind: Forward, Value: []byte("x")},
		{Kind: Forward, Num: -1, Value: []byte("x")},
		{Kind: Beat, Lo: -1},
		{Kind: Beat, IDs: make([]ID, maxIDs+1)},
	}

	for _, msg := range bad {
		assert.T(t, !msg.valid(), fmt.Sprintf("%+v", msg))
	}
	good := []Message{
		{Kind: Nominate, Lo: 1, Hi: 2, Round: 1, Value: []byte("x")},
		{Kind: Invite, Lo: 1, Hi: 900, Round: 2},
		{Kind: Rsvp, Lo: 1, Hi: 2, Round: 2, VRound: 1, Value: []byte("x")},
		{Kind: Rsvp, Lo: 1, Hi: 9, Round: 3, VRound: 2},
		{Kind: Reject, Lo: 1, Hi: 2, Round: 3, VRound: 1},
		{Kind: Forward, Num: 1, Value: []byte("x")},
	}
	for _, msg := range good {
		assert.T(t, msg.valid(), fmt.Sprintf("%+v", msg))
	}
}
