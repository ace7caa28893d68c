package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// sessionAge is the time since the start of the last renewal that counts: see Session.renewedAt.
type sessionAge struct {
	time.Duration
	lease    time.Duration
	leaseRev int64
}

func (s *Session) age() sessionAge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sessionAge{s.renewedAt.age(), s.lease, s.leaseRev}
}

// until returns the time until a part of the lease is over. It can be negative.
func (a sessionAge) until(part func(lease time.Duration) time.Duration) time.Duration {
	return part(a.lease) - a.Duration
}

// noteAttempt notes that a renewal is about to be sent. If its answer is lost, the members may
// count its lease. So a lease that ends the session earlier counts at once.
func (s *Session) noteAttempt(begun moment, lease time.Duration, leaseRev int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lease < s.attempted {
		s.loweredAt = begun
	}
	s.attempted = lease

	if lease < s.lease && reconnect.LostAfter(lease)-begun.age() < reconnect.LostAfter(s.lease)-s.renewedAt.age() {
		s.setRenewalLocked(begun, lease, leaseRev)
	}
}

// noteRenewal notes that a renewal which began after m was applied, and the lease at that time. It
// does not count if a later one with a shorter lease may have replaced it.
func (s *Session) noteRenewal(m moment, lease time.Duration, leaseRev int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !m.before(s.renewedAt) && !m.before(s.loweredAt) {
		s.setRenewalLocked(m, lease, leaseRev)
	}
}

// setRenewalLocked sets the renewal that counts. With a shorter lease, the session may have to act
// sooner than it has planned.
func (s *Session) setRenewalLocked(m moment, lease time.Duration, leaseRev int64) {
	if lease < s.lease {
		notify(s.replan)
	}
	s.renewedAt, s.lease, s.leaseRev = m, lease, leaseRev
	s.guardAgeLocked()
}

// guardAge notices when the session is too old, until it has ended. It has a timer of its own, so no
// trouble with the connection can delay the end of a lock. It checks several times in a lease, to
// notice that the machine slept.
func (s *Session) guardAge() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.guardAgeLocked()
}

func (s *Session) guardAgeLocked() {
	pause := min(s.lease/6, time.Second)
	switch s.updateStateLocked() {
	case SessionEnded:
		return
	case SessionAlive:
		pause = min(pause, reconnect.LostAfter(s.lease)-s.renewedAt.age())
	}
	s.guard.Reset(max(pause, time.Millisecond))
}

// askFunc sends a call to a node and returns the answer.
type askFunc func(ctx context.Context, cl *call) reply

// renew renews the session, and returns when the renewal is applied. Its one request is a
// transaction, which is answered at once; the answer to a CHECKIN comes half a lease late. The
// transaction fails if the lease was changed. Then renew reads the new lease and tries again.
func (s *Session) renew(ctx context.Context, ask askFunc) error {
	a := s.age()
	lease, leaseRev := a.lease, a.leaseRev
	for {
		// Take the time after readLease, so that of two renewals, the one with the newer lease has the
		// later start.
		begun := now()
		s.noteAttempt(begun, lease, leaseRev)
		cl := newCall(proto.Request_TXN)
		cl.msg.Steps = s.checkinSteps(s.filePath(), Clobber, lease, leaseRev)
		cl.idempotent = true
		r := reply{err: s.storeDelay(ctx, lease, leaseRev)}
		if r.err == nil {
			r = ask(ctx, cl)
		}
		step, _ := FailedStep(r.err)
		switch {
		case r.err == nil:
			s.noteRenewal(begun, lease, leaseRev)
			return nil
		case !errors.Is(r.err, ErrRevMismatch):
			return r.err
		// The session's file is gone. ErrOtherCluster would not prove that.
		case step != leaseStep && !errors.Is(r.err, ErrOtherCluster):
			s.stop(ErrSessionLost)
			return ErrSessionLost
		}

		var err error
		if lease, leaseRev, err = s.readLease(ctx, ask); err != nil {
			return err
		}
	}
}

// create creates the session, unless files of an earlier one with that name are left.
func (s *Session) create(ctx context.Context) (err error) {
	if s.lease, s.leaseRev, err = s.readLease(ctx, s.client.askNodes); err != nil {
		return err
	}
	_, err = s.client.Commit(ctx, &Txn{steps: s.checkinSteps(ctl.Ended+"/"+s.name, Missing, s.lease, s.leaseRev)})
	return err
}

// leaseStep is the index of the step that fails if the lease was changed.
const leaseStep = 1

// checkinSteps returns the steps of a CHECKIN, which require a file at a revision, and that the
// lease is the given one.
func (s *Session) checkinSteps(required string, rev int64, lease time.Duration, leaseRev int64) []*proto.Step {
	file := ctl.Session{Deadline: time.Now().Add(s.currentDelay().addTo(lease)), Label: s.label}
	txn := new(Txn).Check(required, rev).Check(ctl.Lease, leaseRev).Set(s.filePath(), rev, file.Text())
	if s.own > 0 && rev == Missing {
		txn.Set(ctl.SessionLease(s.name), Clobber, ctl.FormatLifetime(s.own))
	}
	return txn.steps
}

// readLease returns the session's own lease, or else that of the cluster, and the revision of the
// cluster's file, as the node knows them. That needs no majority, and the transaction that follows
// checks the revision.
func (s *Session) readLease(ctx context.Context, ask askFunc) (lease time.Duration, rev int64, err error) {
	r := ask(ctx, localGet(ctl.Lease))
	lease = proto.Lease(r.value)
	if r.err != nil || s.own == 0 || lease < ctl.OutageLease {
		return cmp.Or(s.own, lease), r.rev, r.err
	}

	planned := ask(ctx, localGet(ctl.Planned))
	if errors.Is(planned.err, ErrPermission) { // a node of 1.4.0 or older
		return s.own, r.rev, nil
	}
	return ctl.OwnLease(s.own, r.rev, planned.rev), r.rev, planned.err
}

// watchSessionFile ends the session when its file is deleted.
func (s *Session) watchSessionFile() {
	for round := 0; sleep(s.ctx, backoff(round, time.Second)); round++ {
		begun := time.Now()
		if s.awaitDeletion() == nil {
			s.stop(ErrSessionLost)
		}
		if time.Since(begun) > stableAfter {
			round = 0
		}
	}
}

// awaitDeletion returns nil when the session's file is deleted. A watch of that file would receive each
// renewal. So it watches the file below ctl.Ended that a node creates together with the deletion.
func (s *Session) awaitDeletion() error {
	v, err := s.client.readFiles(s.ctx, selection{glob: s.filePath()})
	if err != nil || v.Len() == 0 {
		return err
	}
	note := &watchCursor{glob: ctl.Ended + "/" + s.name, from: v.rev + 1, noMove: true}
	w, err := s.client.newWatch(s.ctx, v.cluster, note)
	if err != nil {
		return err
	}
	defer w.Close()
	_, err = w.Next()
	return err
}

// followFiles calls f with the files that match a glob, and again after each change, until ctx
// ends.
func (s *Session) followFiles(ctx context.Context, glob string, f func(*View)) {
	for round := 0; sleep(ctx, backoff(round, time.Second)); round++ {
		for v, err := range s.client.views(ctx, glob, isTooLate) {
			if err == nil {
				round = 0
				f(v)
			}
		}
	}
}

// lossReason returns why a file of the session has changed, as v shows: the session has ended, or
// another client changed the file. It reads the session's file at the revision of v, because the
// client may have moved to a node that lags behind. It waits for at most a twentieth of the lease.
func (s *Session) lossReason(ctx context.Context, path string, v *View) error {
	ctx, cancel := context.WithTimeout(ctx, s.age().lease/20)
	defer cancel()
	if _, rev, err := s.client.Get(ctx, s.filePath(), v.readOption()); err == nil && rev == Missing {
		s.stop(ErrSessionLost)
		return s.Err()
	}
	return fmt.Errorf("%w: another client changed %s", ErrLockLost, path)
}
