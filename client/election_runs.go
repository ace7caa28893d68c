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
	stops  map[context.Context]context.CancelCauseFunc // stops each running call of Election.Run, by its context
	closed chan struct{}                               // nil before Close; closed after the disconnection
}

// beginRun returns two contexts that Close ends: run, which derives from ctx and then has the cause ErrClosed,
// and open, which outlasts ctx. If the client is closed, both have ended already. The caller must call end
// after it has resigned.
func (s *shared) beginRun(ctx context.Context) (run, open context.Context, end func()) {
	r := &s.runs
	ctx, endRun := context.WithCancelCause(ctx)
	open, endOpen := context.WithCancel(context.Background())
	stop := func(cause error) {
		endOpen()
		endRun(cause)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed != nil {
		stop(ErrClosed)
		return ctx, open, func() {}
	}
	if r.stops == nil {
		r.stops = make(map[context.Context]context.CancelCauseFunc)
	}
	r.stops[ctx] = stop

	return ctx, open, func() {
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
