package client

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client/internal/retry"
)

const (
	// cleanupLimit is how long a release continues after its caller's context has ended. It allows for a
	// failover, and delays the exit of a program only briefly if the cluster is down.
	cleanupLimit = 2 * time.Second

	// shortCleanupLimit applies for one cleanupLimit after a release has used up its own. A program that
	// exits releases many things in a row, and their limits must not add up.
	shortCleanupLimit = 100 * time.Millisecond
)

// cleanupTimer gives a client's releases their own time limits.
type cleanupTimer struct {
	expired atomic.Pointer[time.Time] // when a release last used up cleanupLimit; nil if none has
}

// extend returns the context for releasing a session or a lock. A program's context usually ends at
// SIGTERM, just before the deferred releases run. So the result outlasts ctx by a short time. It keeps
// only a deadline that is still ahead, because the caller has then chosen a limit for the release.
func (t *cleanupTimer) extend(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && ctx.Err() == nil {
		extended, stop := t.outlast(ctx)
		extended, cancel := context.WithDeadline(extended, deadline)
		return extended, func() { cancel(); stop() }
	}
	return t.outlast(ctx)
}

// outlast returns a context that ends one limit after ctx, or after this call if ctx has ended.
func (t *cleanupTimer) outlast(ctx context.Context) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		limit := t.limit()
		if !retry.Sleep(extended, limit) {
			return
		}
		if limit == cleanupLimit { // a distant cluster misses each short limit, and must get a full one again
			t.expired.Store(new(time.Now()))
		}
		cancel()
	})
	return extended, func() { stop(); cancel() }
}

func (t *cleanupTimer) limit() time.Duration {
	if at := t.expired.Load(); at != nil && time.Since(*at) < cleanupLimit {
		return shortCleanupLimit
	}
	return cleanupLimit
}
