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
	over    bool            // ctx has ended, or hasLeft has returned true
	pace    *rights.Pace    // nil if the searches are not throttled
	running int             // the nesting depth of the searches in progress
	n       int             // the number of files examined since the search last slept
	since   time.Time       // when the search started, or resumed after sleeping

	hasLeft  func() bool // see View.EndingIf; may be nil
	checks   int         // the number of calls of checkClient
	outlasts bool        // see View.OutlastContext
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
	if p.n == 0 {
		if p.over = !p.pace.Begin(p.ctx); p.over {
			return
		}
		p.since = time.Now()
	}
	if p.n++; p.n == rights.SearchPart {
		p.over = !p.pace.Rest(p.ctx, p.n, p.worked())
		p.n = 0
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
// not they pass hidden files: see GaveUp. They call hasLeft after every rights.SearchPart steps.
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

// OutlastContext lets the throttled searches of a view continue after its context has ended. Then only the
// function of EndingIf ends them.
func (v View) OutlastContext() {
	if v.pacer != nil && v.pacer.pace != nil {
		v.pacer.ctx, v.pacer.outlasts = context.WithoutCancel(v.pacer.ctx), true
	}
}

// checkClient is like ended, but also asks from time to time whether the client has left. It is the
// argument of store.View.EndingIf.
func (p *pacer) checkClient() bool {
	if p == nil || p.hasLeft == nil {
		return p.ended()
	}
	// A throttled search ends with ctx at its next sleep. hasLeft could promise the client an answer first.
	endsWithContext := p.n > 0 && !p.outlasts
	if p.checks++; p.checks%rights.SearchPart == 0 && !p.over && !endsWithContext {
		p.over = p.hasLeft()
	}
	return p.over
}
