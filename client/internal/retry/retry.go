// Package retry has the pauses between the attempts of a client: exponential backoff with jitter.
package retry

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
)

// Backoff returns the pause before a round of attempts: none before the first, and then a random time
// whose maximum doubles with each round, up to limit.
func Backoff(round int, limit time.Duration) time.Duration {
	return Jitter(reconnect.Backoff(round, reconnect.FirstBackoff, limit))
}

// Jitter returns a random time from d/2 to d, so that clients do not act together.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

// StableAfter is how long an attempt must run without failing before a retry loop resets its backoff.
const StableAfter = reconnect.StableAfter

// MaxPause is the longest pause before a write or a step of a session is repeated.
const MaxPause = time.Second

// While calls try until it succeeds, again returns false for its error, or ctx ends. It pauses
// between the calls, and returns the result of the last one.
func While(ctx context.Context, again func(error) bool, try func() error) error {
	for round := 1; ; round++ {
		if err := try(); err == nil || !again(err) || !Sleep(ctx, Backoff(round, MaxPause)) {
			return err
		}
	}
}

// Sleep waits for d, and returns false if ctx ends before that.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d == 0 {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
