package health

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// These are texts of release 1.1.0, so this test must not follow a new wording.
func TestRefusalsOfOlderNodes(t *testing.T) {
	for detail, want := range map[string]proto.Reason{
		"a:1 waits for b:1, which waits for a moment: x": proto.ReasonWaiting,
		"a:1 waits for the recovered cluster: x":         proto.ReasonWaiting,
		"a:1 waits for a moment: all are there":          proto.ReasonStarting,
		"a:1 waits for a decision: x":                    proto.ReasonNeedsDecision,
	} {
		assert.Equal(t, Wait{want, detail}, WaitOfRefusal("dialed:1", "", detail))
	}
	const closed = "the recovered cluster waits until a majority of the journals has it on disk"
	assert.Equal(t, NewWait("dialed:1", ForJournals(closed)), WaitOfRefusal("dialed:1", "", closed))
	assert.Equal(t, NewWait("dialed:1", ForOthers(ForCluster)), WaitOfRefusal("dialed:1", "", ""))
}

func TestRefusalWithoutNameGetsDialedAddress(t *testing.T) {
	for _, reason := range []proto.Reason{proto.ReasonNoTree, proto.ReasonRecovering} {
		clause := WaitOfRefusal("dialed:1", reason, "any words").Clause
		assert.T(t, strings.HasPrefix(clause, "dialed:1 "), clause)
	}
}

// The cure depends neither on the words of the nodes nor on the order of their answers.
func TestCureFollowsMostUrgentCause(t *testing.T) {
	var waits []Wait
	for _, c := range []struct {
		cause proto.Reason
		cure  string
	}{
		{proto.ReasonWaiting, "Start or repair"},
		{proto.ReasonStarting, "Look again"},
		{proto.ReasonNeedsDecision, "Decide as the node says"},
		{proto.ReasonConflict, "Decide whose data counts"},
	} {
		next := WaitOfRefusal("a:1", c.cause, "a:1 waits for a moment: x")
		first := waiting(append([]Wait{next}, waits...))
		waits = append(waits, next)
		assert.Equal(t, first, waiting(waits))
		assert.T(t, strings.Contains(first.Cure, c.cure), c.cause, first.Cure)
	}
}
