package visible

import (
	"context"
	"time"

	"github.com/ha/doozer/internal/rights"
)

// pacer limits the speed of a request that searches among hidden files, because a user that sees
// few files can search many. The search ends with the request.
type pacer struct {
	ctx     context.Context // the request's context
	over    bool            // hasLeft has returned true, or it is nil and ctx has ended
	pace    *rights.Pace    // nil if the searches are not throttled
	running int             // the nesting depth of the searches in progress
	n       int             // the number of files examined since the search last slept
	since   time.Time       // when the search started, or resumed after sleeping

	hasLeft func() bool // see View.EndingIf; may be nil
	checks  int         // the number of calls of checkClient
	passed  int         // the number of files that all searches of the request have examined
}

func newPacer(ctx context.Context, who *rights.User) *pacer {
	if who == nil || who.Pace() == nil {
		return nil
	}
	return &pacer{ctx: ctx, pace: who.Pace()}
}

// begin must be called before a search, and end after it.
func (p *pacer) begin() *pacer {
	if p != nil {
		p.running++
	}
	return p
}

// end finishes a search. If it is the outermost one, end charges the work since the last sleep to the
// user, so that a later search sleeps for that work.
func (p *pacer) end() {
	if p == nil {
		return
	}
	if p.running--; p.running == 0 && p.n > 0 {
		p.pace.Owe(p.n, p.worked())
		p.n = 0
	}
}

// pass records that the request looks at one more file or directory. After every rights.SearchPart of
// them, it sleeps to throttle the search.
func (p *pacer) pass() {
	if p == nil || p.over || p.pace == nil {
		return
	}
	// A request can consist of many short searches, of which none has to sleep.
	if p.passed++; p.passed%rights.SearchPart == 0 && p.ctx.Err() != nil && !p.isAwaited() {
		p.over = true
		return
	}
	if p.n == 0 {
		if p.over = !p.pace.Begin(p.ctx) && !p.restWhileAwaited(); p.over {
			return
		}
		p.since = time.Now()
	}
	if p.n++; p.n == rights.SearchPart {
		p.over = !p.pace.Rest(p.ctx, p.n, p.worked()) && !p.restWhileAwaited()
		p.n = 0
	}
}

// isAwaited reports whether the client still waits for its answer, although the context has ended.
func (p *pacer) isAwaited() bool { return p.hasLeft != nil && !p.hasLeft() }

// askEvery is how often a sleeping search asks whether its client has left, once its context has ended.
const askEvery = 20 * time.Millisecond

// restWhileAwaited completes a sleep that the end of the context has interrupted. It returns false as soon
// as the client has left.
func (p *pacer) restWhileAwaited() bool {
	if !p.isAwaited() {
		return false
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(p.ctx))
	defer stop()
	rested, pace := make(chan bool, 1), p.pace
	go func() { rested <- pace.Begin(ctx) }()

	ask := time.NewTicker(askEvery)
	defer ask.Stop()
	for {
		select {
		case <-rested:
			return true
		case <-ask.C:
			if !p.isAwaited() {
				return false
			}
		}
	}
}

// worked returns how long the search has looked at files since it last slept.
func (p *pacer) worked() time.Duration {
	return min(time.Since(p.since), rights.SearchPartTime*time.Duration(p.n)/rights.SearchPart)
}

// ended reports whether the search has to stop because its request has ended. It serves as
// store.Filter.Ended.
func (p *pacer) ended() bool { return p != nil && p.over }

// EndingIf returns a view whose searches, listings and counts end once hasLeft returns true, whether or
// not they pass hidden files: see GaveUp. They call hasLeft after every rights.SearchPart steps. The end of
// the view's context no longer ends them, since a client that has closed only its sending half still wants
// its answer. From then on, they also call hasLeft while they are throttled.
func (v View) EndingIf(hasLeft func() bool) View {
	if v.pacer == nil {
		v.pacer = new(pacer)
	}
	v.pacer.hasLeft, v.all = hasLeft, v.all.EndingIf(v.pacer.checkClient)
	return v
}

// EndingWith is EndingIf for a request that fails anyway once ctx has ended.
func (v View) EndingWith(ctx context.Context) View {
	return v.EndingIf(func() bool { return ctx.Err() != nil })
}

// checkClient is like ended, but also asks from time to time whether the client has left. It is the
// argument of store.View.EndingIf.
func (p *pacer) checkClient() bool {
	if p == nil || p.hasLeft == nil {
		return p.ended()
	}
	if p.checks++; p.checks%rights.SearchPart == 0 && !p.over {
		p.over = p.hasLeft()
	}
	return p.over
}
