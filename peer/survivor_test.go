package peer

import (
	"testing"

	"github.com/bmizerany/assert"
)

// A node gives up after it has heard no majority for a time, not after so many messages of other
// nodes.
func TestSurvivorWaits(t *testing.T) {
	var s survivor
	for range noQuorumChecks - 1 {
		s.countCheck(0, true)
		assert.T(t, !s.hasLostQuorum())
	}
	s.countCheck(0, true)
	assert.T(t, s.hasLostQuorum())
	s.countCheck(0, false)
	assert.T(t, !s.hasLostQuorum())
}
