package client

import (
	"context"
	"sync"
	"time"
)

// resignWait is how long Close waits for the calls of Election.Run. It cannot wait without limit, because
// the leader's function may be its caller.
const resignWait = 2 * cleanupLimit

// electionRuns keeps a closed client connected until its calls of Election.Run have returned. Without
// renewals, the next leader would begin while the function of this one still works.
type electionRuns struct {
	mu     sync.Mutex
	stops  map[context.Context]context.CancelCauseFunc // of the running calls
	closed chan struct{}                               // nil before Close; closed after the disconnection
}

// beginRun returns a context that Close ends with the cause ErrClosed. The caller must call end after it has
// resigned. If the client is closed, the context has ended already.
func (s *shared) beginRun(ctx context.Context) (_ context.Context, end func()) {
	r := &s.runs
	ctx, stop := context.WithCancelCause(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed != nil {
		stop(ErrClosed)
		return ctx, func() {}
	}
	if r.stops == nil {
		r.stops = make(map[context.Context]context.CancelCauseFunc)
	}
	r.stops[ctx] = stop

	return ctx, func() {
		stop(nil)
		r.mu.Lock()
		delete(r.stops, ctx)
		isLast := r.closed != nil && len(r.stops) == 0
		r.mu.Unlock()
		if isLast {
			s.conns.Close()
			close(r.closed)
		}
	}
}

// closeAfterRuns stops the calls of Election.Run, and closes the connection when none is left. It waits for
// that for at most resignWait.
func (s *shared) closeAfterRuns() {
	r := &s.runs
	r.mu.Lock()
	if r.closed == nil {
		r.closed = make(chan struct{})
	}
	for _, stop := range r.stops {
		stop(ErrClosed)
	}
	isIdle := len(r.stops) == 0
	r.mu.Unlock()

	if isIdle {
		s.conns.Close()
		return
	}
	select {
	case <-r.closed:
	case <-time.After(resignWait):
	}
}
