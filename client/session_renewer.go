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
	sent   moment
	cancel context.CancelFunc
	err    error // set before it is passed to renewer.results
}

// renewer is the I/O around reconnect.NextRenewalStep, for one session.
type renewer struct {
	*Session
	sending sync.WaitGroup
	results chan *renewal
	open    []*renewal // the oldest first; at most one for each connection

	failures int       // in a row
	failedOn *conn     // the connection of the latest one
	retryAt  time.Time // the end of the backoff after it
	isLate   bool      // the client's search has been asked for another node
}

// keepRenewing renews the session until it ends.
func (s *Session) keepRenewing() {
	r := &renewer{Session: s, results: make(chan *renewal)}
	defer r.sending.Wait()
	defer r.endLateness()
	for state := s.State(); state != SessionEnded; state = s.State() {
		cn, changed, failure := s.client.conns.latestConn()
		s.endIfShutOut(failure)
		var open []time.Duration
		for _, o := range r.open {
			open = append(open, o.sent.age())
		}

		a := s.age()
		step, pause := reconnect.NextRenewalStep(a.Duration, a.lease, open, state == SessionInDoubt)
		if step == reconnect.Send || step == reconnect.Hedge {
			pause = r.trySending(cn, a)
		}
		if pause == 0 { // also for GiveUpLocks, which State carries out
			continue
		}
		select {
		case done := <-r.results:
			r.noteResult(done)
		case <-time.After(pause):
		case <-changed:
		case <-s.replan:
		case <-s.ctx.Done():
		}
	}
}

// trySending sends a renewal on the current connection, or else returns the time until the next
// try. A late session asks for another node then.
func (r *renewer) trySending(cn *conn, a sessionAge) (pause time.Duration) {
	conns := r.client.conns
	pause = reconnect.RetryWithin(a.lease)
	switch backoff := time.Until(r.retryAt); {
	case cn.problem() != nil:
		if conns.noteWaitingCall(); a.until(reconnect.LostAfter) <= 0 {
			return a.lease // the client searches anyway, and no lock is left to save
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
		if !r.isLate {
			r.isLate = true
			conns.lateSessions.Add(1)
		}
		conns.postEvent(cn, late)
	}
	return pause
}

// sendRenewal sends a renewal in the background.
func (r *renewer) sendRenewal(cn *conn) {
	ctx, cancel := context.WithCancel(r.ctx)
	o := &renewal{conn: cn, sent: now(), cancel: cancel}
	r.open = append(r.open, o)
	r.sending.Go(func() {
		defer cancel()
		o.err = r.renew(ctx, cn.askRenewal)
		select {
		case r.results <- o:
		case <-ctx.Done():
		}
	})
}

// noteResult handles the end of a renewal. After a success, the older ones can no longer count.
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

// endLateness withdraws the request for another node, unless another session needs one.
func (r *renewer) endLateness() {
	if conns := r.client.conns; r.isLate && conns.lateSessions.Add(-1) == 0 {
		conns.postEvent(conns.current.Load(), reconnect.RenewalDone{})
	}
	r.isLate = false
}

// askRenewal is the askFunc of a renewal on this connection.
func (c *conn) askRenewal(ctx context.Context, cl *call) reply {
	if err := cl.checkCluster(c.cluster, c.cluster); err != nil {
		return reply{err: err}
	}
	cl.stays = cl.verb == proto.Request_TXN
	r := c.roundTrip(ctx, cl)
	if r.err == nil && cl.stays {
		c.renewed.Store(true)
		c.cutOff.Store(false)
	}
	return r
}
