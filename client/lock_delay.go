package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// lockDelay is how much longer than its lease the cluster keeps a session that is not renewed: see
// Session.DelayExpiry. The session's files stay first in their lock queues for that time, so waiting
// sessions need not know about the delay.
type lockDelay struct {
	time.Duration
	stored   bool  // the cluster has stored lease + delay as the session's lease
	leaseRev int64 // the revision of /ctl/lease when lease + delay was stored, or when the delay was set
}

// addTo returns lease plus the delay, at most ctl.MaxLifetime. The members keep the session for that
// long after its last renewal.
func (d lockDelay) addTo(lease time.Duration) time.Duration {
	return lease + min(d.Duration, ctl.MaxLifetime-lease)
}

// DelayExpiry sets a lock-delay: if the renewals stop, the cluster keeps the session, its locks and
// its other files for that time beyond the lease. [Lock.Done] is closed as early as without a delay. So
// a holder that is cut off has that time to stop its work before another session gets the lock. Unlock
// and Close still release a lock at once.
//
// Call it once, after the session has got its lock and before the work begins. Then a session that
// dies while it waits delays no other one. After an error, the delay may apply or not.
func (s *Session) DelayExpiry(ctx context.Context, delay time.Duration) error {
	ctx, cancel := s.joinContext(ctx)
	defer cancel()
	again := func(err error) bool { return conn.IsUnknown(err) || isTransient(err) }
	err := s.noteDelay(delay)
	if err == nil {
		err = retry.While(ctx, again, func() error { return s.renewWithDelay(ctx) })
	}
	if err != nil {
		return fmt.Errorf("lock-delay: %w", s.endReasonOr(ctx, err))
	}
	return nil
}

// renewWithDelay stores the delay in the cluster, and renews the session. The renewals in the background
// do not wait for that first write. The cluster can hold it back for longer than a lease, while it waits
// to raise its format.
func (s *Session) renewWithDelay(ctx context.Context) error {
	for {
		if a := s.age(); !s.currentDelay().stored {
			// After a mismatch, renew finds out whether the session has ended, or the lease has changed.
			if err := s.storeDelay(ctx, a.lease, a.leaseRev); err != nil && !errors.Is(err, ErrRevMismatch) {
				return err
			}
		}
		if err := s.renew(ctx, s.client.conns.Ask); err != nil || s.currentDelay().stored {
			return err
		}
	}
}

// noteDelay records the delay. From then on, a renewal that finds a changed lease stores the delay again.
func (s *Session) noteDelay(delay time.Duration) error {
	if delay <= 0 {
		return fmt.Errorf("invalid delay %v: it must be positive", delay)
	}

	leaseRev := s.age().leaseRev
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.delay.Duration == 0 {
		s.delay = lockDelay{Duration: delay, leaseRev: leaseRev}
	}
	// The delay cannot be changed, because a late write could restore the first value.
	if s.delay.Duration != delay {
		return fmt.Errorf("the session already has a delay of %v, which cannot be changed", s.delay.Duration)
	}
	return nil
}

func (s *Session) currentDelay() lockDelay {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.delay
}

// storeDelay stores lease plus the lock-delay in the cluster as this session's lease. The write is
// durable, because a lock's holder relies on the delay during an outage. The transaction has the same
// checks as a renewal, so the caller can handle the errors of both alike.
func (s *Session) storeDelay(ctx context.Context, lease time.Duration, leaseRev int64) error {
	sum := max(s.currentDelay().addTo(lease), ctl.MinLifetime)
	txn := &Txn{steps: s.checkinSteps(s.filePath(), Clobber, lease, leaseRev)}
	txn.Set(ctl.SessionLease(s.name), Clobber, ctl.FormatLifetime(sum))
	err := s.client.writeDurablyIfPossible(ctx, func(c *Client) *conn.Call {
		cl := c.pooledCall(proto.Request_TXN)
		cl.Msg.Steps = txn.steps
		return cl
	})
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay.stored, s.delay.leaseRev = true, leaseRev
	return nil
}
