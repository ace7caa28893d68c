package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/peer/internal/recovery"
)

// A node gives up after it has heard no majority for a time, not after so many messages of other
// nodes.
func TestSurvivorWaits(t *testing.T) {
	var s survivor
	quick, slow := recovery.LimitsFor(0), recovery.LimitsFor(4*time.Second)
	for _, sign := range []func(){func() { s.countCheck(true, 0) }, func() { s.countCheck(false, 1) }} {
		for range quick.NoQuorum / upkeepEvery {
			assert.T(t, !s.hasLostQuorum(quick))
			s.countCheck(false, 0)
		}
		assert.T(t, s.hasLostQuorum(quick))
		assert.T(t, !s.hasLostQuorum(slow))
		sign()
		assert.T(t, !s.hasLostQuorum(quick))
	}
}
