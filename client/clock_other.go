//go:build !linux

package client

import "time"

// moment is a time of two clocks: Go's monotonic clock, which may stop while the machine sleeps,
// and the wall clock, which can be set.
type moment time.Time

func now() moment { return moment(time.Now()) }

// age returns the time since m by the clock for which more time has passed: losing a session early
// is safe, and keeping it too long is not.
func (m moment) age() time.Duration {
	then, now := time.Time(m), time.Now()
	return max(now.Sub(then), now.Round(0).Sub(then.Round(0)))
}

// before reports whether m is the earlier one of two moments.
func (m moment) before(other moment) bool { return time.Time(m).Before(time.Time(other)) }
