package client

import (
	"context"
	"math/rand/v2"
	"time"
)

// backoff returns the pause before a round of attempts: none before the first, and then twice as
// long each time, up to max. The second half of each pause is random.
func backoff(round int, max time.Duration) time.Duration {
	if round == 0 {
		return 0
	}
	d := max
	if round < 32 {
		d = min(max, firstBackoff<<(round-1))
	}
	return d/2 + rand.N(d/2+1)
}

// sleep waits for d, and returns false if ctx ends before that.
func sleep(ctx context.Context, d time.Duration) bool {
	if d == 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
