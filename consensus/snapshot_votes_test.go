package consensus

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"
)

// TestSnapshotKeepsVotes: a snapshot does not erase what a member promised, voted for and learned
// above it. Two members get the same messages, and one of them also gets a snapshot. Above that,
// their answers must remain the same. With a forgotten vote, a second value could be chosen.
func TestSnapshotKeepsVotes(t *testing.T) {
	voted := 0 // answers that tell a vote from before the snapshot
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		alpha, base := []int64{9, 60, 200}[r.IntN(3)], r.Int64N(200)
		plain, restored := newVoter(t, alpha, base), newVoter(t, alpha, base)
		send := func(kinds []Kind, s, round int64) []Message {
			from := plain.configs.at(s).coordinator(s, round)
			if from == plain.self {
				return nil
			}
			msg := Message{Kind: kinds[r.IntN(len(kinds))], Lo: s, Hi: s + 1, Round: round}
			if msg.Kind == Nominate {
				msg.Value = fmt.Appendf(nil, "%d in round %d", s, round)
			}
			answers := answersOf(plain, from.id, msg)
			assert.Equal(t, answers, answersOf(restored, from.id, msg), seed, msg)
			return answers
		}

		last := base + alpha
		for range 2 * alpha {
			send([]Kind{Nominate, Nominate, Invite, Learn}, base+1+r.Int64N(alpha), 1+r.Int64N(3))
		}

		snapshot := base + 1 + r.Int64N(alpha-1)
		assert.Equal(t, nil, restored.Restore(ms, State{Applied: snapshot, Configs: restored.Configs()}))
		for range 4 * alpha {
			s := snapshot + 1 + r.Int64N(last-snapshot)
			for _, a := range send([]Kind{Nominate, Invite, Invite, Learn}, s, 2+r.Int64N(6)) {
				if a.Kind == Rsvp && a.VRound > 0 {
					voted++
				}
			}
		}
	}
	assert.T(t, voted > 1000, voted)
}

// newVoter returns a member that has applied everything up to base, and has links to two others.
func newVoter(t *testing.T, alpha, base int64) *Machine {
	m, err := New(Config{Self: "a", Alpha: alpha}, State{
		Applied: base,
		Configs: []Membership{{From: 1, Members: []ID{"a", "b", "c"}}},
	})
	assert.Equal(t, nil, err)
	m.LinkUp(ms, "b")
	m.LinkUp(ms, "c")
	return m
}

// answersOf returns the answers of a member to a message about one seqn.
func answersOf(m *Machine, from ID, msg Message) (answers []Message) {
	m.Step(ms, from, []Message{msg})
	var out Output
	m.Take(&out)
	for _, o := range out.Messages {
		for _, a := range o.Msgs {
			if a.Lo == msg.Lo && (a.Kind == Rsvp || a.Kind == Vote || a.Kind == Reject || a.Kind == Value) {
				answers = append(answers, a)
			}
		}
	}
	return answers
}
