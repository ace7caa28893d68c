package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
)

// MaxHolders is the highest number of holders that a semaphore can allow.
const MaxHolders = ctl.MaxHolders

// ErrHoldersDiffer refuses a contender for a lock or semaphore that is in use with another number of
// holders. That number is 1 for a lock or an election.
var ErrHoldersDiffer = errors.New("the lock is in use with another number of holders")

// Semaphore is [Session.Lock] for a lock that allows several holders at a time, from 1 to
// [MaxHolders]. Waiters are served in order. Each call takes one place, also in the same session.
//
// All contenders have to pass the same number. While the semaphore is in use, another number gets
// [ErrHoldersDiffer]. A plain lock at the path is never held next to a semaphore's holder.
//
// Each holder has its own token, and [Lock.Check] guards its writes. Several tokens are valid at
// once, so a resource outside Doozer has to keep the highest token for each job, not one for all.
// If a running holder can take over the job of a later one, each job needs a lock of its own.
func (s *Session) Semaphore(ctx context.Context, path string, holders int) (*Lock, error) {
	if err := ctl.CheckHolders(int64(holders)); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	// Check the number of holders before joining the queue: an entry with the wrong number would delay
	// valid entries until it is refused.
	if holders > 1 {
		if err := s.client.compareLimit(ctx, path, holders, isTooLate); errors.Is(err, ErrHoldersDiffer) {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
	}
	return s.acquireLock(ctx, path, ctl.PlaceValue(s.name, holders), (*queueEntry).awaitTurn)
}

// TrySemaphore is [Session.Semaphore], but returns [ErrLocked] or [ErrStrayFile] instead of waiting.
func (s *Session) TrySemaphore(ctx context.Context, path string, holders int) (*Lock, error) {
	err := ctl.CheckHolders(int64(holders))
	if err == nil {
		err = s.client.checkRoom(ctx, path, holders)
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}

	return s.acquireLock(ctx, path, ctl.PlaceValue(s.name, holders), func(p *queueEntry, ctx context.Context) error {
		at, err := p.readFirstPosition(ctx)
		if err == nil && at.blockers != nil {
			return s.client.whyNoRoom(ctx, path, holders)
		}
		return err
	})
}

// checkRoom returns an error unless a new entry would get the lock at once. It only reads, so trying a
// busy lock writes nothing. limit is the allowed number of holders.
func (c *Client) checkRoom(ctx context.Context, dir string, limit int) error {
	head, err := c.readHead(ctx, dir, isTooLate)
	if err != nil || head.Path == "" {
		return err
	}
	if limit == 1 || head.limit() != limit {
		return c.whyBlocked(ctx, head, limit)
	}

	next := ctl.Place{Token: endOfQueue, Limit: limit}
	at, err := c.readPosition(ctx, dir, next, isTooLate)
	if err != nil || at.blockers == nil {
		return err
	}
	return c.whyNoRoom(ctx, dir, limit)
}

// whyNoRoom is whyLocked for the first limit files of a queue.
func (c *Client) whyNoRoom(ctx context.Context, dir string, limit int) error {
	v, err := c.readAll(ctx, selection{glob: dir + "/*"}, 0, isTooLate)
	if err != nil {
		return err
	}
	var front []string
	for _, p := range slices.Backward(placesBefore(v, endOfQueue)) {
		if len(front) < limit {
			front = append(front, p.Path)
		}
	}
	return c.whyLocked(ctx, front...)
}

// checkLimit refuses a new entry that allows a different number of holders than the first entry of the
// queue. Only the first entry counts, so a contender that is about to be refused causes no other
// refusals, unless it has become the first. Safety does not depend on this check: see
// ctl.Place.Blockers.
func (p *queueEntry) checkLimit(ctx context.Context, at queuePosition) error {
	c, limit := p.session.client, p.place().Limit
	if at.blockers == nil || limit == 1 && at.blockers[0].Limit == 1 { // an ordinary lock needs no extra request
		return nil
	}
	return c.compareLimit(ctx, p.dir, limit, isTransient)
}

// compareLimit returns ErrHoldersDiffer if the first entry of a queue allows a number of holders other
// than limit.
func (c *Client) compareLimit(ctx context.Context, dir string, limit int, again func(error) bool) error {
	head, err := c.readHead(ctx, dir, again)
	if err != nil || head.Path == "" || head.limit() == limit {
		return err
	}
	if err := c.whyBlocked(ctx, head, limit); errors.Is(err, ErrHoldersDiffer) {
		return err
	}
	return nil
}

// whyBlocked returns the error for a contender that cannot get a lock whose first queue entry is head.
// That is ErrHoldersDiffer if head is a real entry that allows a number of holders other than limit.
// Otherwise it is the error of whyLocked.
func (c *Client) whyBlocked(ctx context.Context, head Leader, limit int) error {
	if err := c.whyLocked(ctx, head.Path); err != ErrLocked || head.limit() == limit {
		return err
	}
	return holdersError{head.limit(), limit}
}

// limit returns how many holders the first entry of a queue allows.
func (l Leader) limit() int { return ctl.NewPlace(l.Path, l.Value, l.Token).Limit }

// holdersError is ErrHoldersDiffer with both numbers.
type holdersError struct{ present, wanted int }

func (e holdersError) Error() string { return ctl.OtherLimitText(e.present, e.wanted) }

func (holdersError) Unwrap() error { return ErrHoldersDiffer }
