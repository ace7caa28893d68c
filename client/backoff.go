package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
)

// backoff returns the pause before a round of attempts: none before the first, and then a random time
// whose maximum doubles with each round, up to limit.
func backoff(round int, limit time.Duration) time.Duration {
	return jitter(reconnect.Backoff(round, reconnect.FirstBackoff, limit))
}

// jitter returns a random time from d/2 to d, so that clients do not act together.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }

// stableAfter is how long an attempt must run without failing before a retry loop resets its backoff.
const stableAfter = reconnect.StableAfter

// retryPause is the longest pause before a write or a step of a session is repeated.
const retryPause = time.Second

// retry calls try until it succeeds, again returns false for its error, or ctx ends. It pauses
// between the calls, and returns the result of the last one.
func retry(ctx context.Context, again func(error) bool, try func() error) error {
	for round := 1; ; round++ {
		if err := try(); err == nil || !again(err) || !sleep(ctx, backoff(round, retryPause)) {
			return err
		}
	}
}

// isUnknown reports whether a write may have happened, or may still happen.
func isUnknown(err error) bool { return errors.Is(err, ErrOutcomeUnknown) }

// notify puts a token into a channel of capacity 1, unless it has one.
func notify(ready chan<- struct{}) {
	select {
	case ready <- struct{}{}:
	default:
	}
}

// sleep waits for d, and returns false if ctx ends before that.
func sleep(ctx context.Context, d time.Duration) bool {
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
