package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

// These tests give single messages to a member that knows two configs. Random schedules rarely
// depend on the difference between those.

// secondConfig is the first seqn at which d has replaced a. It is a slot of b.
const secondConfig = 30

// newBetweenConfigs returns the member c, whose window has the configs abc and bcd.
func newBetweenConfigs(t *testing.T) *Machine {
	m, err := New(Config{Self: "c", Alpha: 64}, State{Configs: []Membership{
		{From: 1, Members: []ID{"a", "b", "c"}},
		{From: secondConfig, Members: []ID{"b", "c", "d"}},
	}})
	assert.Equal(t, nil, err)
	for _, id := range []ID{"a", "b", "d"} {
		m.LinkUp(ms, id)
	}
	return m
}

// hasAnswered reports whether a request has ended since the last call.
func hasAnswered(m *Machine) bool {
	var out Output
	m.Take(&out)
	return len(out.Done) > 0
}

func TestReadNeedsAnswersInEachConfig(t *testing.T) {
	for from, suffices := range map[ID]bool{"a": false, "b": true, "d": false} {
		m := newBetweenConfigs(t)
		m.Read(ms, 1)
		assert.T(t, !hasAnswered(m))
		m.Step(ms, from, []Message{{Kind: Seen, Num: m.reading.lastNum}})
		assert.Equal(t, suffices, hasAnswered(m), from)
	}
}

func TestReadNeedsLeasesInEachConfig(t *testing.T) {
	for from, suffices := range map[ID]bool{"a": false, "b": true, "d": false} {
		m := newBetweenConfigs(t)
		m.Step(ms, from, []Message{{Kind: Grant, Num: ms, Round: 50 * ms}})
		assert.Equal(t, suffices, m.ReadUntil() > 0, from)
		m.Read(ms, 1)
		assert.Equal(t, suffices, hasAnswered(m), from)
	}
}

func TestVoteNamesHoldersInConfigOfItsSeqn(t *testing.T) {
	m := newBetweenConfigs(t)
	b := m.byID["b"]
	b.held.until, m.leases.holdsAny = 50*ms, true
	for s, place := range map[int64]int{1: 1, secondConfig: 0} {
		m.Step(ms, "b", []Message{{Kind: Nominate, Lo: s, Hi: s + 1, Round: 1, Value: []byte("v")}})
		assert.Equal(t, Message{Kind: Vote, Lo: s, Hi: s + 1, Round: 1, Num: 1 << place}, b.out[len(b.out)-1])
	}
}

func TestPromiseCountsInConfigOfItsSeqn(t *testing.T) {
	for from, counts := range map[ID]bool{"a": true, "d": false} {
		m := newBetweenConfigs(t)
		in := m.win.at(1)
		m.openRound(1, in, m.configs.at(1))
		m.Step(ms, from, []Message{{Kind: Rsvp, Lo: 1, Hi: 2, Round: in.coord.round}})
		assert.Equal(t, counts, in.coord.nominated, from)
	}
}
