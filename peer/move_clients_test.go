package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestTurnsLeaveTimeForJournals(t *testing.T) {
	for left, want := range map[time.Duration]time.Duration{
		time.Minute:      56 * time.Second,
		10 * time.Second: 6 * time.Second,
		5 * time.Second:  time.Second,
		2 * time.Second:  0,
	} {
		assert.Equal(t, want, timeForTurns(left), left)
	}
}
