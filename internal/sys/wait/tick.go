package wait

import (
	"context"
	"time"
)

// Waking an idle process costs more than the work of its timers. So periodic work waits for a multiple
// of its period on the wall clock. All work whose periods divide each other then shares one wake-up, and
// the pulses of all nodes share their packets.

// Tick waits for the next multiple of a period, or until ctx ends. It returns false if ctx has ended.
func Tick(ctx context.Context, period time.Duration) bool {
	return Sleep(ctx, UntilTick(time.Now(), period))
}

// UntilTick returns the time from now to the next multiple of a period. The result is in
// [period/8, period*9/8), so neither a timer that fires early nor a step of the clock causes two
// ticks at once.
func UntilTick(now time.Time, period time.Duration) time.Duration {
	left := period - now.Sub(now.Truncate(period))
	if left < period/8 {
		left += period
	}
	return left
}
