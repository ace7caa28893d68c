package coordination

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestFormatTimeLeft(t *testing.T) {
	for _, want := range []string{"2h", "1h30m", "1h0m10s", "10m", "20s", "0s"} {
		d, err := time.ParseDuration(want)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, formatTimeLeft(d+time.Millisecond))
	}
}
