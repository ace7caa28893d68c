//go:build !linux

package clock

import "time"

// Moment is a time of two clocks: Go's monotonic clock, which may stop while the machine sleeps,
// and the wall clock, which can be set.
type Moment time.Time

// Now returns the current moment.
func Now() Moment { return Moment(time.Now()) }

// Age returns the time since m by the clock for which more time has passed: losing a session early
// is safe, and keeping it too long is not.
func (m Moment) Age() time.Duration {
	then, now := time.Time(m), time.Now()
	return max(now.Sub(then), now.Round(0).Sub(then.Round(0)))
}

// Before reports whether m is the earlier one of two moments.
func (m Moment) Before(other Moment) bool { return time.Time(m).Before(time.Time(other)) }
