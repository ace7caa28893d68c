package clock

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

// A sleep counts, a clock that was set does not, and otherwise the kernel is not asked.
func TestAgeCountsOnlySleeps(t *testing.T) {
	const awake = time.Second
	for _, c := range []struct{ slept, set time.Duration }{
		{0, 0}, {time.Hour, 0}, {0, time.Hour}, {0, -time.Hour}, {time.Minute, -time.Hour},
	} {
		m, asked := Moment{slept: time.Minute}, false
		age := m.addSleep(awake, awake+c.slept+c.set, func(clock uintptr) time.Duration {
			asked = true
			if clock == unix.CLOCK_BOOTTIME {
				return m.slept + c.slept
			}
			return 0
		})
		assert.Equal(t, awake+c.slept, age, c)
		assert.Equal(t, c.slept != 0 || c.set != 0, asked, c)
	}
}
