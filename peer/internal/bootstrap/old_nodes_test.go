package bootstrap

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/supported"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
)

// A node that is too old holds up each step but the joining of a cluster.
func TestOldNodeIsNotMissing(t *testing.T) {
	state := recovery.State{Root: "R", Cluster: "R", First: 1, Rev: 7, Groups: []recovery.JournalGroup{{"A", "B", "C"}}}
	a, b := answerOf("A", proto.Stage_NONE, state), answerOf("B", proto.Stage_NONE, state)
	emptyA, emptyB := answerOf("A", proto.Stage_NONE, recovery.State{}), answerOf("B", proto.Stage_NONE, recovery.State{})
	serving := answerOf("B", proto.Stage_TREE, state)
	serving.Offer.Quorum = true
	silent := seedReply{Addr: "c:1", Problem: errors.New("connection refused")}
	old := seedReply{Addr: "c:1", Problem: fmt.Errorf("refused: %w", &supported.TooOldError{Addr: ":1", Version: "v1.10.0"})}
	force := recovery.Decision{Force: &recovery.State{First: 1, Rev: 7, Groups: []recovery.JournalGroup{{"A"}}}}

	for _, c := range []struct {
		others     []seedReply
		decision   recovery.Decision
		withSilent recovery.StartKind
	}{
		{[]seedReply{a}, recovery.Decision{}, recovery.StartWait},
		{[]seedReply{a}, force, recovery.StartRecover},
		{[]seedReply{a, b}, recovery.Decision{}, recovery.StartRecover},
		{[]seedReply{emptyA, emptyB}, recovery.Decision{}, recovery.StartFound}, // c:1 is no seed
		{[]seedReply{a, serving}, recovery.Decision{}, recovery.StartAttach},
	} {
		decide := func(third seedReply) (recovery.StartStep, []seedReply) {
			round := append(c.others[:len(c.others):len(c.others)], third)
			return decideNext(ownState{id: "A1", journal: "A", decision: c.decision}, len(c.others), round, round), round
		}
		next, _ := decide(silent)
		assert.Equal(t, c.withSilent, next.Kind)

		next, round := decide(old)
		if c.withSilent == recovery.StartAttach {
			assert.Equal(t, []string{"b:1"}, next.AttachTo)
			continue
		}
		why := waitReason{Obstacle: next.Obstacle, command: "doozerd"}
		why.addRound(round)
		assert.Equal(t, recovery.StartWait, next.Kind)
		assert.Equal(t, proto.Wait{Cause: proto.ReasonOldRelease,
			For: "an upgrade: c:1 runs v1.10.0: stop all nodes, or roll to 1.11.0 first"}, why.describe())
	}

	// The answers of the others do not end a round in which the old node is slow.
	assert.T(t, lacksKnown([]seedReply{old}, map[string]bool{"c:1": true}))
	assert.T(t, !lacksKnown([]seedReply{silent}, map[string]bool{"c:1": true}))
}
