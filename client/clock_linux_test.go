package client

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"
)

// A stall of the process is no sleep of the machine, whichever reading of a clock it delays.
func TestStallIsNoSleep(t *testing.T) {
	const slept = time.Hour
	for stalled := range 4 {
		var awake time.Duration
		readings := 0
		got := timeSlept(func(clock uintptr) time.Duration {
			if readings == stalled {
				awake += 5 * time.Second
			}
			readings++
			if clock == unix.CLOCK_BOOTTIME {
				return awake + slept
			}
			return awake
		})
		assert.Equal(t, slept, got, "a stall before reading", stalled)
	}
}
