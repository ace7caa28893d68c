package conn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/client/internal/retry"
)

// verdict is what the end of one attempt says about its call.
type verdict int

const (
	settled   verdict = iota // the attempt's reply is the result of the call
	noEffect                 // this attempt has done nothing, but another one may
	inDoubt                  // the write may have happened, or may still happen
	forgotten                // no effect, and nodes can no longer tell if an earlier attempt had one
)

// verdict classifies the reply to one attempt. stamped is true for a write with an id, and false for a
// repeatable request. A node checks permissions and quotas before it looks up a write's id, so a refusal
// settles a write only if the cluster has recorded it as the write's result.
func (r *Reply) verdict(stamped bool) verdict {
	switch {
	case r.Err == nil, r.recorded, errors.Is(r.Err, errs.NotDurable):
		return settled
	case !stamped && r.nextStep(true) == returnReply && !IsUnknown(r.Err):
		return settled
	case !stamped:
		return noEffect
	case IsUnknown(r.Err), r.sent && (!IsAnswer(r.Err) || errors.Is(r.Err, ErrLost)):
		return inDoubt
	case errors.Is(r.Err, errs.StaleStamp):
		return forgotten
	}
	return noEffect
}

// outcome sums up the finished attempts of a call. The Python and TypeScript clients and the web UI
// resend writes by the same rule as this client, and client/testdata/resend.json tests all four.
type outcome struct {
	doubt   error // why the write may have happened; nil: only the open attempts can have an effect
	stopped bool  // no further attempt begins
}

// noteReply records the reply to one attempt, and reports whether that reply is the result of the whole
// call. stamped is true for a write with an id. open is the number of attempts that are still
// unanswered.
func (o *outcome) noteReply(r *Reply, stamped bool, open int) bool {
	switch r.verdict(stamped) {
	case settled:
		return true
	case inDoubt:
		o.doubt = cmp.Or(o.doubt, r.Err)
	case forgotten:
		o.stopped = true
	}
	return o.doubt == nil && open == 0
}

// staysUnknown reports whether no attempt is left that could settle the write.
func (o *outcome) staysUnknown(open int) bool { return o.doubt != nil && o.stopped && open == 0 }

// askNode sends a call to a node. If the call is late, or is a write with an id whose answer is lost, it
// repeats the call at further nodes. It returns the reply, and the connection that was current when the
// answered attempt began. Unless that reply leaves the outcome unknown, the other attempts cannot have
// an effect of their own.
func (cm *Manager) askNode(ctx context.Context, cn *Conn, cl *Call) (Reply, *Conn) {
	sentWith := cl.loginOn(cn)
	r := cn.roundTrip(ctx, cl)
	if r.Err == nil || r.Err != errLate && r.verdict(cl.isStamped()) != inDoubt {
		return r, cn
	}
	last := cm.continueCall(ctx, cn, cl, r, sentWith)
	// The answer may have come from an extra connection for late calls, which tracks revisions
	// separately.
	last.current.Cluster.noteRev(last.Rev)
	return last.Reply, last.current
}

// continueCall finishes a call whose first attempt, with the reply r, is late or has an unknown outcome.
// It keeps waiting for that attempt, and repeats the call on other connections.
func (cm *Manager) continueCall(ctx context.Context, cn *Conn, cl *Call, r Reply, sentWith *Login) attempt {
	a := &attempts{conns: cm, call: cl, first: cn, ended: make(chan attempt)}
	a.ctx, a.cancel = context.WithCancel(ctx)
	defer a.cancelOpen()
	a.begin(cn, cn, func() Reply {
		for r.Err == errLate {
			r = cn.awaitReply(a.ctx, cl)
		}
		// retry after a new login, as roundTrip does
		if errors.Is(r.Err, errs.Permission) {
			if cn.logInAgain(a.ctx, sentWith) {
				return cn.roundTripOnce(a.ctx, cl.newRepeat())
			}
			r.Err = sentWith.explainDenial(r.Err)
		}
		return r
	})
	return a.awaitResult()
}

// attempt is the result of sending a call once, on one connection.
type attempt struct {
	Reply
	conn    *Conn // the connection on which the attempt was sent
	current *Conn // the client's current connection when the attempt began
}

// attempts holds the state of a call that is being resent, because the answer to its first attempt was
// late or lost. Each connection has at most one open attempt. Such calls are rare, so each attempt can
// have its own goroutine.
type attempts struct {
	conns  *Manager
	call   *Call
	first  *Conn
	ctx    context.Context
	cancel context.CancelFunc
	ended  chan attempt

	open     []*Conn // connections with an unanswered attempt
	resting  []*Conn // connections whose attempt failed; retried when pause fires
	pause    <-chan time.Time
	recheck  <-chan time.Time // fires when it is time to check if the open attempts are late
	failures int
	outcome
}

// awaitResult makes attempts until one settles the call, all have had no effect, or time is up.
func (a *attempts) awaitResult() attempt {
	var limit <-chan time.Time
	giveUp := a.conns.cfg.GiveUp
	if _, has := a.ctx.Deadline(); a.call.isStamped() && (!has || giveUp > 0) {
		limit = time.After(a.call.sent - a.first.age() + max(reconnect.ResendFor, giveUp))
	}
	for expired := false; ; {
		current, changed, failure := a.conns.Latest()
		if a.staysUnknown(len(a.open)) || a.doubt != nil && (expired || len(a.open) == 0 && failure != nil) {
			return a.unknown(failure)
		}
		a.askFurther(current)

		select {
		case last := <-a.ended:
			if a.noteEnd(last) {
				return last
			}
		case <-changed:
		case <-a.recheck:
		case <-a.pause:
			a.resting = nil
		// Stop resending. Unless an attempt is in doubt, keep waiting for the open attempts: the node's
		// disk may just be slow.
		case <-limit:
			expired, a.stopped = true, true
		case <-a.ctx.Done():
			return a.unknown(nil)
		}
	}
}

// askFurther repeats the call on the client's current connection, and on the extra connection for late
// calls if there is one. It skips a connection that already has an open attempt.
func (a *attempts) askFurther(current *Conn) {
	if a.call.checkCluster(a.first.Cluster, current.Cluster) != nil {
		a.stopped = true
	}
	if a.stopped {
		return
	}
	if second := a.conns.second.Load(); second != nil {
		a.repeatOn(second, current)
	}
	switch {
	case a.call.stays: // not repeated: the session sends a new renewal to the current node
	case current.Problem() != nil:
		a.conns.NoteWaitingCall()
	default:
		a.repeatOn(current, current)
	}
}

// repeatOn sends the call again on cn, but only if calls are late on every connection with an open
// attempt. Otherwise a large value that is still in transfer would be resent after each move of the
// client, and delay the session renewals there too.
func (a *attempts) repeatOn(cn, current *Conn) {
	switch {
	case slices.Contains(a.open, cn), slices.Contains(a.resting, cn):
	case slices.ContainsFunc(a.open, (*Conn).isOnTime):
		a.recheck = time.After(reconnect.FirstBackoff)
	default:
		again := a.call.newRepeat()
		a.begin(cn, current, func() Reply { return cn.roundTrip(a.ctx, again) })
	}
}

// begin runs an attempt in the background. ask must return when a.ctx ends.
func (a *attempts) begin(cn, current *Conn, ask func() Reply) {
	a.open = append(a.open, cn)
	go func() { a.ended <- attempt{ask(), cn, current} }()
}

// noteEnd records a finished attempt, and reports whether its reply is the result of the whole call.
func (a *attempts) noteEnd(last attempt) bool {
	a.open = slices.DeleteFunc(a.open, func(cn *Conn) bool { return cn == last.conn })
	stamped := a.call.isStamped()
	if a.call.FallsBack && errors.Is(last.Err, errs.NoJournals) {
		last.recorded = true // treat the refusal as final: further attempts would get the same answer
	}
	if last.verdict(stamped) == settled && last.conn != last.current && (last.Err == nil || IsAnswer(last.Err)) {
		a.conns.moveToSecond(a.ctx, last.conn)
	}
	if a.noteReply(&last.Reply, stamped, len(a.open)) {
		return true
	}

	if stamped && !a.stopped && (IsAnswer(last.Err) || last.Err == errCannotResend) {
		a.conns.SuggestMove(last.conn)
	}
	a.failures++
	a.resting, a.pause = append(a.resting, last.conn), time.After(retry.Backoff(a.failures, retry.MaxPause))
	return false
}

// unknown returns the result of a call that no attempt has settled. The error omits refusals of later
// attempts, which would wrongly suggest that nothing was written. failure is why the client has no
// connection, or nil.
func (a *attempts) unknown(failure error) attempt {
	end := a.ctx.Err()
	if failure == ErrClosed {
		end = failure
	}
	err := cmp.Or(a.doubt, end)
	if end != nil && !errors.Is(err, end) {
		err = fmt.Errorf("%w: %w", err, end)
	}
	if a.call.isStamped() && !IsUnknown(err) {
		err = UnknownOutcome(err)
	}
	return attempt{Reply{Err: err, sent: true}, a.first, a.first}
}

// cancelOpen ends the open attempts. Afterwards none uses the call, or the caller's values.
func (a *attempts) cancelOpen() {
	a.cancel()
	for range a.open {
		<-a.ended
	}
}

// newRepeat returns a copy of the call, to be sent as a further attempt.
func (cl *Call) newRepeat() *Call {
	again := NewCall(cl.Verb)
	encoded, _ := cl.Msg.MarshalVT() // encoding and decoding cannot fail for a message that was sent
	_ = again.Msg.UnmarshalVT(encoded)
	again.Msg.Tag, again.Path, again.write.user = &again.tag, cl.Path, cl.write.user
	again.Idempotent, again.stays, again.hedges, again.isRepeat = cl.Idempotent, cl.stays, true, true
	again.NeedsNewNode = cl.NeedsNewNode
	return again
}
