package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/proto"
)

// renewal is an unanswered renewal. It stays on its connection, also when the client moves.
type renewal struct {
	conn   *conn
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
	failedOn *conn         // the connection of the latest failed renewal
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
		cn, changed, failure := s.client.conns.latestConn()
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
func (r *renewer) adjustPause(cn *conn, pause, lease time.Duration) time.Duration {
	if aligned, ok := cn.alignPause(pause); ok && lease >= reconnect.LeastAlignedLease {
		return aligned
	}
	if r.survivesDoubt() {
		pause += min(r.latency, reconnect.MaxRenewalDelay(lease))
	}
	return pause
}

// trySending sends a renewal on cn and returns 0. If it cannot send now, it returns the time until the
// next try, and asks for another node if the renewal is late.
func (r *renewer) trySending(cn *conn, a sessionAge) (pause time.Duration) {
	conns := r.client.conns
	pause = reconnect.RetryWithin(a.lease)
	switch backoff := time.Until(r.retryAt); {
	case cn.problem() != nil:
		if conns.noteWaitingCall(); a.until(reconnect.LostAfter) <= 0 {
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
		conns.postEvent(cn, late)
	}
	return pause
}

// sendRenewal sends a renewal in the background. It prefers an idle sender, because a new goroutine
// would have to grow its stack.
func (r *renewer) sendRenewal(cn *conn) {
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
		r.noteCluster(done.conn.cluster)
		r.endLateness()
		return
	}

	r.open = slices.Delete(r.open, at, at+1)
	r.endIfShutOut(done.err)
	r.client.conns.cfg.Log.Debug("a session is not renewed", "session", r.name, "err", done.err)
	if isAny(done.err, ErrReadonly, ErrFull, ErrNoQuorum) || isUnknown(done.err) && !errors.Is(done.err, ErrNotDurable) {
		r.client.conns.suggestMove(done.conn)
	}
	r.failures++
	r.failedOn, r.retryAt = done.conn, time.Now().Add(backoff(r.failures, reconnect.RetryWithin(r.age().lease)))
}

// reportOverdue tells the client's search how much time is left for a renewal that is overdue. If the
// renewal is not overdue yet, it returns the time until it will be.
func (r *renewer) reportOverdue(cn *conn, a sessionAge) (pause time.Duration) {
	overdue, pause := reconnect.CheckOverdue(a.Duration, a.lease, r.latency, r.survivesDoubt())
	if overdue.Left > 0 {
		r.beginLateness()
		r.client.conns.postEvent(cn, overdue)
	}
	return pause
}

// beginLateness adds the session to connManager.lateSessions, the number of sessions that want another
// node because their renewal is late. It adds each session only once.
func (r *renewer) beginLateness() {
	if !r.isLate {
		r.isLate = true
		r.client.conns.lateSessions.Add(1)
	}
}

// endLateness withdraws the request for another node, unless another session needs one.
func (r *renewer) endLateness() {
	if conns := r.client.conns; r.isLate && conns.lateSessions.Add(-1) == 0 {
		conns.postEvent(conns.current.Load(), reconnect.RenewalDone{})
	}
	r.isLate = false
}

// renewOn renews the session over the connection c.
func (s *Session) renewOn(ctx context.Context, c *conn) error {
	return s.renew(ctx, func(ctx context.Context, cl *call) reply { return s.askRenewal(ctx, c, cl) })
}

// askRenewal sends one of a renewal's requests. Like any call, a late request also goes to another node,
// unless the session would lose nothing by being in doubt (see survivesDoubt). Many idle clients must
// not all dial just because their cluster is slow.
func (s *Session) askRenewal(ctx context.Context, c *conn, cl *call) reply {
	if err := cl.checkCluster(c.cluster, c.cluster); err != nil {
		return reply{err: err}
	}
	cl.stays = cl.verb == proto.Request_TXN
	c.queueDueProgress()
	cl.hedges = !s.survivesDoubt()
	r, _ := s.client.conns.askNode(ctx, c, cl.askForStamp())
	if r.err != nil {
		c.frames.Flush() // the progress query may still be queued if the request was not sent
	} else if cl.stays {
		c.renewed.Store(true)
		c.cutOff.Store(false)
	}
	return r
}
