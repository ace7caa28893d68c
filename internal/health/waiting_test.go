package health

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestRefusalWithoutNameGetsDialedAddress(t *testing.T) {
	for _, reason := range []proto.Reason{"", proto.ReasonNoTree, proto.ReasonRecovering} {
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
		{proto.ReasonOldRelease, "Stop all nodes"},
		{proto.ReasonConflict, "Decide whose data counts"},
	} {
		next := WaitOfRefusal("a:1", c.cause, "a:1 waits for a moment: x")
		first := waiting(append([]Wait{next}, waits...))
		waits = append(waits, next)
		assert.Equal(t, first, waiting(waits))
		assert.T(t, strings.Contains(first.Cure, c.cure), c.cause, first.Cure)
	}
}
