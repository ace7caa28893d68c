package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestSpreadLeavesTimeForJournals(t *testing.T) {
	for left, want := range map[time.Duration]time.Duration{
		10 * time.Second: 4 * time.Second,
		5 * time.Second:  2 * time.Second,
		time.Second / 2:  0,
	} {
		assert.Equal(t, want, spreadWithin(4*time.Second, left), left)
	}
}
