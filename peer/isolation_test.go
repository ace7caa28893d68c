package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestIsolation(t *testing.T) {
	i := isolation{spread: func() time.Duration { return 0 }}
	for _, step := range []struct {
		why          string
		ms, applied  int64
		quorum, want bool
	}{
		{"a node with quorum", 0, 1, true, false},
		{"an idle one", 5000, 1, true, false},
		{"the first check after a pause", 20_000, 1, false, false},
		{"a short loss", 20_999, 1, false, false},
		{"a lasting one", 21_000, 1, false, true},
		{"a change through another member", 21_100, 2, false, false},
		{"the time begins again", 21_200, 2, false, false},
		{"and ends again", 22_200, 2, false, true},
		{"the quorum returns", 22_300, 2, true, false},
	} {
		assert.Equal(t, step.want, i.check(step.ms*int64(time.Millisecond), step.applied, step.quorum), step.why)
	}
}
