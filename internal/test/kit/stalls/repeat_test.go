package stalls

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestRepeatNeedsTimeoutAndStall(t *testing.T) {
	for name, c := range map[string]struct {
		takes, stall time.Duration
		err          error
		attempts     int
	}{
		"a gap on a quiet machine":  {3 * time.Second, 0, io.EOF, 1},
		"a wrong answer in a stall": {time.Second, time.Second, io.EOF, 1},
		"a success in a stall":      {3 * time.Second, time.Second, nil, 1},
		"a timeout in a stall":      {3 * time.Second, time.Second, io.EOF, maxAttempts},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, attempts := new(Meter), 0
			err := m.Repeat(t, func() error {
				attempts++
				time.Sleep(c.takes)
				m.disk.delays = append(m.disk.delays, delay{time.Now(), c.stall})
				return c.err
			})
			assert.Equal(t, c.err, err, name)
			assert.Equal(t, c.attempts, attempts, name)
		})
	}
}
