package handshake

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestTimesFollowTheNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times Times
		longestAfter := func(addr string, took time.Duration) time.Duration {
			times.note(addr, time.Now().Add(-took))
			return times.Longest()
		}

		assert.Equal(t, maxTime, longestAfter("far", time.Hour))
		assert.Equal(t, time.Second, longestAfter("far", time.Second))
		assert.Equal(t, time.Second, longestAfter("near", time.Millisecond))
		time.Sleep(timeCounts + 1)
		assert.Equal(t, time.Millisecond, longestAfter("near", time.Millisecond))
	})
}
