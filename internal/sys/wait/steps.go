package wait

import (
	"context"
	"sync"
	"time"
)

// stepLimit is a context that ends when one step of an exchange takes too long.
type stepLimit struct {
	context.Context
	outer *stepLimit // the step limit of a parent context, or nil
	limit time.Duration
	cause error

	mu     sync.Mutex
	timer  *time.Timer
	pauses int // calls of PauseSteps that have not been resumed
}

type stepLimitKey struct{}

// WithStepLimit returns a context that ends with cause when limit passes without a call of
// [NextStep]. It is for exchanges with a bounded number of round trips, such as handshakes. A limit
// for their sum would either notice a dead peer late, or fail on a slow network in every attempt.
// cause must be comparable.
func WithStepLimit(ctx context.Context, limit time.Duration, cause error) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(ctx)
	s := &stepLimit{Context: inner, outer: stepLimitOf(ctx), limit: limit, cause: cause}
	s.timer = time.AfterFunc(limit, func() { cancel(cause) })
	return s, func() {
		cancel(nil)
		s.restartTimer(0)
	}
}

// NextStep restarts all step limits of ctx, because the peer has answered.
func NextStep(ctx context.Context) { restartLimits(ctx, 0) }

// PauseSteps stops all step limits of ctx, for work that has a limit of its own. The caller has to
// call resume once, which begins the next step.
func PauseSteps(ctx context.Context) (resume func()) {
	restartLimits(ctx, 1)
	return func() { restartLimits(ctx, -1) }
}

func stepLimitOf(ctx context.Context) *stepLimit {
	s, _ := ctx.Value(stepLimitKey{}).(*stepLimit)
	return s
}

func restartLimits(ctx context.Context, morePauses int) {
	for s := stepLimitOf(ctx); s != nil; s = s.outer {
		s.restartTimer(morePauses)
	}
}

// restartTimer adds morePauses to the number of pauses, and restarts the timer. The timer stays stopped
// during a pause, and after the context has ended.
func (s *stepLimit) restartTimer(morePauses int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer.Stop()
	if s.pauses += morePauses; s.pauses == 0 && s.Context.Err() == nil {
		s.timer.Reset(s.limit)
	}
}

// Value implements context.Context.
func (s *stepLimit) Value(key any) any {
	if key == (stepLimitKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// Err implements context.Context. It returns context.DeadlineExceeded if a step took too long.
func (s *stepLimit) Err() error {
	err := s.Context.Err()
	if err != nil && context.Cause(s.Context) == s.cause {
		return context.DeadlineExceeded
	}
	return err
}
