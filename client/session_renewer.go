package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/client/internal/retry"
)

// renewal is an unanswered renewal. It stays on its connection, also when the client moves.
type renewal struct {
	conn   *conn.Conn
	sent   time.Time
	ctx    context.Context
	cancel context.CancelFunc
	err    error // set before it is passed to renewer.results
}

// renewer sends the renewals of one session, at the times that reconnect.NextRenewalStep chooses.
type renewer struct {
	*Session
	sending sync.WaitGroup
	next    chan *renewal // passes a renewal to an idle sender; closed when the session ends
	results chan *renewal
	open    []*renewal // unanswered renewals, oldest first; at most one per connection

	latency  time.Duration // the round-trip time of the latest successful renewal
	failures int           // the number of consecutive failed renewals
	failedOn *conn.Conn    // the connection of the latest failed renewal
	retryAt  time.Time     // the end of the backoff after the latest failure
	isLate   bool          // the session has asked the client to look for another node
}

// keepRenewing renews the session until it ends.
func (s *Session) keepRenewing() {
	r := &renewer{Session: s, next: make(chan *renewal), results: make(chan *renewal)}
	defer r.sending.Wait()
	defer close(r.next)
	defer r.endLateness()
	timer := time.NewTimer(reconnect.Never)
	for state := s.State(); state != SessionEnded; state = s.State() {
		cn, changed, failure := s.client.conns.Latest()
		s.endIfShutOut(failure)
		var open []time.Duration
		for _, o := range r.open {
			open = append(open, time.Since(o.sent))
		}

		a := s.age()
		step, pause := reconnect.NextRenewalStep(a.Duration, a.lease, open, state == SessionInDoubt)
		if step == reconnect.Wait && len(open) == 0 {
			if pause = r.adjustPause(cn, pause, a.lease); pause <= 0 {
				step = reconnect.Send
			}
		}
		if step == reconnect.Send || step == reconnect.Hedge {
			pause = r.trySending(cn, a)
		}
		// A renewal was just sent, or the step is GiveUpLocks, in which case the loop's s.State ends the
		// locks.
		if pause == 0 {
			continue
		}
		if step != reconnect.Wait || len(open) > 0 {
			pause = min(pause, r.reportOverdue(cn, a))
		}
		timer.Reset(pause)
		select {
		case done := <-r.results:
			r.noteResult(done)
		case <-timer.C:
		case <-changed:
		case <-s.replan:
		case <-s.ctx.Done():
		}
	}
}

// adjustPause shifts the time of the next renewal slightly, so that the renewals of several sessions
// reach the node together and wake it only once.
func (r *renewer) adjustPause(cn *conn.Conn, pause, lease time.Duration) time.Duration {
	if aligned, ok := cn.AlignPause(pause); ok && lease >= reconnect.LeastAlignedLease {
		return aligned
	}
	if r.survivesDoubt() {
		pause += min(r.latency, reconnect.MaxRenewalDelay(lease))
	}
	return pause
}

// trySending sends a renewal on cn and returns 0. If it cannot send now, it returns the time until the
// next try, and asks for another node if the renewal is late.
func (r *renewer) trySending(cn *conn.Conn, a sessionAge) (pause time.Duration) {
	conns := r.client.conns
	pause = reconnect.RetryWithin(a.lease)
	switch backoff := time.Until(r.retryAt); {
	case cn.Problem() != nil:
		if conns.NoteWaitingCall(); a.until(reconnect.LostAfter) <= 0 {
			// Do not ask for another node: the client is reconnecting anyway, and the locks are already
			// lost.
			return a.lease
		}
	case slices.ContainsFunc(r.open, func(o *renewal) bool { return o.conn == cn }):
	case backoff <= 0:
		r.sendRenewal(cn)
		return 0
	case r.failedOn != cn:
		return backoff
	default:
		pause = backoff
	}

	if a.until(reconnect.HedgeAfter) <= 0 {
		late := reconnect.RenewalLate{Left: a.lease - a.Duration}
		if !r.survivesDoubt() {
			late.Within = reconnect.RetryWithin(a.lease)
		}
		r.beginLateness()
		conns.PostEvent(cn, late)
	}
	return pause
}

// sendRenewal sends a renewal in the background. It prefers an idle sender, because a new goroutine
// would have to grow its stack.
func (r *renewer) sendRenewal(cn *conn.Conn) {
	o := &renewal{conn: cn, sent: time.Now()}
	o.ctx, o.cancel = context.WithCancel(r.ctx)
	r.open = append(r.open, o)
	select {
	case r.next <- o:
	default:
		r.sending.Go(func() { r.runSender(o) })
	}
}

// runSender carries out a renewal, and then further ones until the session ends.
func (r *renewer) runSender(first *renewal) {
	for o := first; o != nil; o = <-r.next {
		o.err = r.renewOn(o.ctx, o.conn)
		select {
		case r.results <- o:
		case <-o.ctx.Done():
		}
		o.cancel()
	}
}

// noteResult handles the end of a renewal. After a success it cancels the older open renewals, whose
// answers could not extend the session any further.
func (r *renewer) noteResult(done *renewal) {
	at := slices.Index(r.open, done)
	if at < 0 {
		return
	}
	if done.err == nil {
		for _, older := range r.open[:at] {
			older.cancel()
		}
		r.open, r.failures, r.retryAt = slices.Delete(r.open, 0, at+1), 0, time.Time{}
		r.latency = time.Since(done.sent)
		r.noteCluster(done.conn.Cluster)
		r.endLateness()
		return
	}

	r.open = slices.Delete(r.open, at, at+1)
	r.endIfShutOut(done.err)
	r.client.cfg.Log.Debug("a session is not renewed", "session", r.name, "err", done.err)
	if conn.IsAny(done.err, ErrReadonly, ErrFull, ErrNoQuorum) || conn.IsUnknown(done.err) && !errors.Is(done.err, ErrNotDurable) {
		r.client.conns.SuggestMove(done.conn)
	}
	r.failures++
	r.failedOn, r.retryAt = done.conn, time.Now().Add(retry.Backoff(r.failures, reconnect.RetryWithin(r.age().lease)))
}

// reportOverdue tells the client's search how much time is left for a renewal that is overdue. If the
// renewal is not overdue yet, it returns the time until it will be.
func (r *renewer) reportOverdue(cn *conn.Conn, a sessionAge) (pause time.Duration) {
	overdue, pause := reconnect.CheckOverdue(a.Duration, a.lease, r.latency, r.survivesDoubt())
	if overdue.Left > 0 {
		r.beginLateness()
		r.client.conns.PostEvent(cn, overdue)
	}
	return pause
}

// beginLateness counts the session among those that want another node because their renewal is late.
// It counts each session only once.
func (r *renewer) beginLateness() {
	if !r.isLate {
		r.isLate = true
		r.client.conns.AddLateSession()
	}
}

// endLateness withdraws the request for another node, unless another session needs one.
func (r *renewer) endLateness() {
	if r.isLate {
		r.client.conns.RemoveLateSession()
	}
	r.isLate = false
}

// renewOn renews the session over the connection c.
func (s *Session) renewOn(ctx context.Context, c *conn.Conn) error {
	return s.renew(ctx, func(ctx context.Context, cl *conn.Call) conn.Reply { return s.askRenewal(ctx, c, cl) })
}

// askRenewal sends one of a renewal's requests. Like any call, a late request also goes to another node,
// unless the session would lose nothing by being in doubt (see survivesDoubt). Many idle clients must
// not all dial just because their cluster is slow.
func (s *Session) askRenewal(ctx context.Context, c *conn.Conn, cl *conn.Call) conn.Reply {
	return s.client.conns.AskRenewal(ctx, c, cl, !s.survivesDoubt())
}
