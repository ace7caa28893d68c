// Package wait lets a goroutine sleep for a time, or until files change.
package wait

import (
	"context"
	"log/slog"
	"time"

	"github.com/ha/doozer/store"
)

// changesAtOnce is how many changes a watch returns at a time if it is only used to wake a
// goroutine.
const changesAtOnce = 256

// Sleep waits for a time, or until ctx ends. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	return ForChange[struct{}](ctx, nil, d)
}

// ForChange waits until it receives from change, or until the timeout most has passed. 0 means no
// timeout. It returns false if ctx has ended.
func ForChange[T any](ctx context.Context, change <-chan T, most time.Duration) bool {
	var timer <-chan time.Time // nil never fires
	if most > 0 {
		timer = time.After(most)
	}
	select {
	case <-ctx.Done():
		return false
	case <-change:
	case <-timer:
	}
	return true
}

// RetryError is the error of a step that may succeed later, although its input stays the same.
type RetryError struct {
	Err   error
	After time.Duration // the pause before the next attempt
}

func (e RetryError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the step.
func (e RetryError) Unwrap() error { return e.Err }

// Loop calls look at once, and whenever a file that matches a glob has changed, until ctx ends. It
// also calls look after the time that the last call returned, unless that is 0.
func Loop(ctx context.Context, log *slog.Logger, st *store.Store, glob string, look func() (again time.Duration)) {
	g, err := store.CompileGlob(glob)
	if err != nil {
		log.Error("changes are not attended to", "of", glob, "err", err) // a bug: callers pass only valid globs
		return
	}

	// The watch is only used to wake this goroutine. If it falls behind the history, another one
	// takes its place, and no change is missed.
	for ctx.Err() == nil {
		w, err := st.Watch(g, 0) // a watch that begins now is never too late
		for err == nil && ForChange(ctx, w.Ready(), look()) {
			_, err = w.Next(nil, changesAtOnce)
		}
		w.Close()
	}
}
