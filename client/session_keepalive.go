package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client/internal/clock"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// sessionAge is the time since the session's current lease began (Session.renewedAt), together with that
// lease.
type sessionAge struct {
	time.Duration
	lease    time.Duration
	leaseRev int64
}

func (s *Session) age() sessionAge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return sessionAge{s.renewedAt.Age(), s.lease, s.leaseRev}
}

// until returns the time until the age reaches part(lease), such as reconnect.LostAfter(lease). The
// result is negative if that moment has passed.
func (a sessionAge) until(part func(lease time.Duration) time.Duration) time.Duration {
	return part(a.lease) - a.Duration
}

// noteAttempt notes that a renewal is about to be sent. The members may apply it even if its answer is
// lost. So if its lease is shorter and would end the session earlier, the client adopts that lease now,
// without waiting for the answer.
func (s *Session) noteAttempt(begun clock.Moment, lease time.Duration, leaseRev int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lease < s.attempted {
		s.loweredAt = begun
	}
	s.attempted = lease

	if lease < s.lease && reconnect.LostAfter(lease)-begun.Age() < reconnect.LostAfter(s.lease)-s.renewedAt.Age() {
		s.setRenewalLocked(begun, lease, leaseRev)
	}
}

// noteRenewal records a successful renewal that began after m, so that the lease runs from m. It ignores
// the renewal if a later one is already recorded, or if a later one with a shorter lease was sent, which
// the members may have applied.
func (s *Session) noteRenewal(m clock.Moment, lease time.Duration, leaseRev int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !m.Before(s.renewedAt) && !m.Before(s.loweredAt) {
		s.setRenewalLocked(m, lease, leaseRev)
	}
}

// setRenewalLocked makes the session's lease run from m. If the lease has become shorter, it wakes
// keepRenewing, which may have to renew sooner than planned.
func (s *Session) setRenewalLocked(m clock.Moment, lease time.Duration, leaseRev int64) {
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
		pause = min(pause, reconnect.LostAfter(s.lease)-s.renewedAt.Age())
	}
	s.guard.Reset(max(pause, time.Millisecond))
}

// askFunc sends a call to a node and returns the answer.
type askFunc func(ctx context.Context, cl *conn.Call) conn.Reply

// renew renews the session, and returns when the renewal is applied. It uses a transaction, which is
// answered at once, whereas a CHECKIN request is answered only after half a lease. The transaction fails
// if the lease was changed. Then renew reads the new lease and tries again.
func (s *Session) renew(ctx context.Context, ask askFunc) error {
	a := s.age()
	lease, leaseRev := a.lease, a.leaseRev
	for {
		// Take the time after readLease, so that of two renewals, the one with the newer lease has the
		// later start.
		begun := clock.Now()
		s.noteAttempt(begun, lease, leaseRev)
		cl := conn.NewCall(proto.Request_TXN)
		cl.Msg.Steps = s.checkinSteps(s.filePath(), Clobber, lease, leaseRev)
		cl.Msg.Holder, cl.Idempotent = &selfHolds, true
		var r conn.Reply
		if d := s.currentDelay(); d.Duration > 0 && d.leaseRev != leaseRev {
			r.Err = s.storeDelay(ctx, lease, leaseRev)
		}
		if r.Err == nil {
			r = ask(ctx, cl)
		}
		step, _ := FailedStep(r.Err)
		switch {
		case r.Err == nil:
			s.noteRenewal(begun, lease, leaseRev)
			return nil
		case !errors.Is(r.Err, ErrRevMismatch):
			return r.Err
		// The session's file is gone. ErrOtherCluster would not prove that.
		case step != leaseStep && !errors.Is(r.Err, ErrOtherCluster):
			s.stop(ErrSessionLost)
			return ErrSessionLost
		}

		var err error
		if lease, leaseRev, err = s.readLease(ctx, ask); err != nil {
			return err
		}
	}
}

// create creates the session, and returns the revision of that write. It fails while the cluster is still
// deleting the files of an ended session with the same name.
func (s *Session) create(ctx context.Context) (rev int64, err error) {
	if s.lease, s.leaseRev, err = s.readLease(ctx, s.client.conns.Ask); err != nil {
		return 0, err
	}
	steps := s.checkinSteps(ctl.Ended+"/"+s.name, Missing, s.lease, s.leaseRev)
	return s.client.Commit(WithHolder(ctx, holderSelf), &Txn{steps: steps})
}

// leaseStep is the index of the step in checkinSteps that fails if /ctl/lease has changed.
const leaseStep = 1

// checkinSteps returns transaction steps that create or renew the session, as a CHECKIN request does.
// They check that the file at the path required exists (if rev is Clobber) or does not (if rev is
// Missing), and that /ctl/lease has revision leaseRev. Then they write the session's file.
func (s *Session) checkinSteps(required string, rev int64, lease time.Duration, leaseRev int64) []*proto.Step {
	file := ctl.Session{Deadline: time.Now().Add(s.currentDelay().addTo(lease)), Label: s.label}
	txn := new(Txn).Check(required, rev).Check(ctl.Lease, leaseRev).Set(s.filePath(), rev, file.Text())
	if s.own > 0 && rev == Missing {
		txn.Set(ctl.SessionLease(s.name), Clobber, ctl.FormatLifetime(s.own))
	}
	return txn.steps
}

// readLease returns the session's own lease, or else that of the cluster, and the revision of
// /ctl/lease. It reads the node's own copy, without a quorum. A stale result is harmless, because the
// transaction that follows checks the revision.
func (s *Session) readLease(ctx context.Context, ask askFunc) (lease time.Duration, rev int64, err error) {
	r := ask(ctx, conn.LocalGet(ctl.Lease))
	lease = proto.Lease(r.Value)
	if r.Err != nil || s.own == 0 || lease < ctl.OutageLease {
		return cmp.Or(s.own, lease), r.Rev, r.Err
	}

	planned := ask(ctx, conn.LocalGet(ctl.Planned))
	return ctl.OwnLease(s.own, r.Rev, planned.Rev), r.Rev, planned.Err
}

// watchSessionFile ends the session when its file is deleted. The file was created at a revision of a cluster.
func (s *Session) watchSessionFile(from *conn.Cluster, created int64) {
	for round, isNew := 0, true; retry.Sleep(s.ctx, retry.Backoff(round, time.Second)); round, isNew = round+1, false {
		begun := time.Now()
		var err error
		if isNew {
			err = s.awaitDeletionAfter(from, created)
		} else {
			err = s.awaitDeletion()
		}
		if err == nil {
			s.stop(ErrSessionLost)
		}
		if time.Since(begun) > retry.StableAfter {
			round = 0
		}
	}
}

// awaitDeletion returns nil when the session's file is missing.
func (s *Session) awaitDeletion() error {
	v, err := s.client.readFiles(s.ctx, selection{glob: s.filePath()})
	if err != nil || v.Len() == 0 {
		return err
	}
	return s.awaitDeletionAfter(v.cluster, v.rev)
}

// awaitDeletionAfter returns nil when the session's file is deleted after a revision at which it existed. A
// watch of that file would get an event for each renewal. So it watches the file below ctl.Ended that a node
// creates together with the deletion.
func (s *Session) awaitDeletionAfter(from *conn.Cluster, rev int64) error {
	note := &conn.WatchCursor{Glob: ctl.Ended + "/" + s.name, From: rev + 1, NoMove: true}
	w, err := s.client.newWatch(s.ctx, from, note)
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
	for round := 0; retry.Sleep(ctx, retry.Backoff(round, time.Second)); round++ {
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
