package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
)

// Errors of locks.
var (
	ErrLocked   = errors.New("another session has the lock")
	ErrLockLost = errors.New("lock lost")
	ErrUnlocked = errors.New("lock released")

	// ErrStrayFile says that a lock is blocked by a file in its directory that belongs to no contender. Unlike
	// ErrLocked, it does not end when another program has finished its work.
	ErrStrayFile = errors.New("a stray file blocks the lock")
)

// A Lock is held by one session at a time. Waiting sessions form a queue: each has an ephemeral
// file in the directory at the lock's path, and the session whose file has the lowest revision
// holds the lock. A release wakes only the next one. [Session.Semaphore] allows several holders.
//
// # Fencing
//
// No program can be sure that it still holds a lock when its request takes effect. It may have been
// stopped in between for longer than its session lives. If two holders at a time would do harm, the
// protected resource must refuse requests of earlier holders. The token makes that possible: it is
// higher for each new holder.
//
// For files in Doozer, check the lock in the same transaction as the write:
//
//	rev, err := c.Commit(ctx, l.Check(new(client.Txn).Set("/jobs/next", rev, job)))
//
// For other resources, send the token with each request. The resource keeps the highest token that
// it has seen, and refuses lower ones. Send a first request with the token before you read
// anything: until then, the resource accepts requests of the previous holder.
type Lock struct {
	entry *queueEntry
	ctx   context.Context // ends with the lock; its cause is the reason
	stop  context.CancelCauseFunc
}

// Lock waits for the lock at path. The session holds it until Unlock, or until the session ends or
// is in doubt (see [Session]). A session in doubt keeps its place in the queue. ctx limits only the
// wait. After a forced quorum or a split brain it queues again, to get a higher token.
//
// path is a directory that is used for this lock only. After an error the session does not keep its
// place in the queue: its file is deleted in the background, or with the session. The error is
// [ErrTooManyLocks] if the session has [MaxLocks] locks, and [ErrNotDir] if there is a file at
// path, as for locks made by clients of Doozer from 2011. The two kinds do not mix.
//
// Locks are not re-entrant: a session that locks the same path twice waits for itself.
func (s *Session) Lock(ctx context.Context, path string) (*Lock, error) {
	return s.Semaphore(ctx, path, 1)
}

// TryLock takes the lock at path if it is free. Otherwise it returns [ErrLocked], or an
// [ErrStrayFile] that names the file.
func (s *Session) TryLock(ctx context.Context, path string) (*Lock, error) {
	return s.TrySemaphore(ctx, path, 1)
}

// strayError is ErrStrayFile for the file at this path.
type strayError string

func (e strayError) Error() string { return ctl.ObstacleText(string(e)) }

func (strayError) Unwrap() error { return ErrStrayFile }

// revokedError is ErrLocked for the entry of a revoked session at this path, whose holder may still run.
type revokedError string

func (e revokedError) Error() string { return string(e) + " is in the way until it expires" }

func (revokedError) Unwrap() error { return ErrLocked }

// whyLocked returns the error of TryLock, given the files whose turn has come in the lock's queue. It is
// ErrLocked itself if they all belong to sessions.
func (c *Client) whyLocked(ctx context.Context, front ...string) error {
	reads := make([]Read, 0, 2*len(front))
	for _, file := range front {
		reads = append(reads, Read{Path: file, NoValue: true}, Read{Path: ctl.Links + file})
	}
	why, results := ErrLocked, c.ReadAll(ctx, reads)
	for i, file := range front {
		entry, link, owner := results[2*i], results[2*i+1], ""
		if err := cmp.Or(entry.Err, link.Err); err != nil {
			return err
		}
		if len(link.Files) > 0 {
			owner = string(link.Files[0].Value)
		}
		switch {
		case len(entry.Files) == 0: // it has just left
		case ctl.IsStray(file, owner):
			return strayError(file)
		case ctl.SessionOfLink(owner) == "":
			why = revokedError(file)
		}
	}
	return why
}

// acquireLock adds an entry to the queue of a lock, and calls wait until the entry holds the lock.
func (s *Session) acquireLock(
	ctx context.Context,
	path string,
	value []byte,
	wait func(*queueEntry, context.Context) error,
) (*Lock, error) {
	ctx, cancel := s.joinContext(ctx)
	defer cancel()
	l, err := s.queueForLock(ctx, path, value, wait)
	for errors.Is(err, errLowToken) {
		l, err = s.queueForLock(ctx, path, value, wait)
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, s.endReasonOr(ctx, err))
	}

	s.startBackground(func() {
		l.watchFile()
		if errors.Is(endReason(l.ctx), ErrClosed) && errors.Is(endReason(s.ctx), ErrClosed) {
			s.client.cfg.mistakes.warnOfKind("a client was closed before its session, so a lock stays until "+
				"the session's lease ends: call Session.Close first", "path", path)
		}
		s.forgetLock(l)
		l.releaseAfterDoubt()
	})
	return l, nil
}

// queueForLock is one attempt of acquireLock. After an error, the session leaves the queue.
func (s *Session) queueForLock(
	ctx context.Context,
	path string,
	value []byte,
	wait func(*queueEntry, context.Context) error,
) (l *Lock, err error) {
	p, err := s.enqueue(ctx, path, value)
	if err != nil {
		return nil, err
	}
	if err = wait(p, ctx); err == nil {
		l, err = p.awaitGrant(ctx)
	}
	if err != nil {
		_ = p.deleteFile(ctx) // after an error, the deletion continues in the background
	}
	return l, err
}

var errLowToken = errors.New("the other side of a split brain may have granted a higher token")

// checkToken returns errLowToken unless the entry's fencing token is above ctl.TokenFloor. At or below
// that floor, the other side of a split brain may have granted a higher token. Only an entry from before
// a recovery costs requests.
func (p *queueEntry) checkToken(ctx context.Context) error {
	c := p.session.client
	_, first := c.conns.Cluster().ID()
	if p.file.Rev >= first {
		return nil
	}
	line, _, err := c.Get(ctx, ctl.Line)
	var above []byte
	if err == nil {
		above, _, err = c.Get(ctx, ctl.Above)
	}
	if err != nil {
		return err
	}
	if p.file.Rev <= ctl.TokenFloor(first, line, above) {
		return errLowToken
	}
	return nil
}

// awaitGrant returns the lock for a queue entry that no earlier entry blocks. It waits while the session
// is in doubt.
func (p *queueEntry) awaitGrant(ctx context.Context) (*Lock, error) {
	for {
		if err := retry.While(ctx, isTransient, func() error { return p.checkToken(ctx) }); err != nil {
			return nil, err
		}
		l := p.session.grantLock(p)
		if l != nil {
			return l, nil
		}
		err := p.session.awaitAlive(ctx)
		if err == nil {
			_, err = p.readSavedPosition(ctx) // another client may have deleted the file meanwhile
		}
		if err != nil {
			return nil, err
		}
	}
}

// releaseAfterDoubt deletes the file of a lock that was given up because its session was in doubt. The
// file would otherwise block the queue. The program first gets the rest of the lease and the lock-delay
// to stop its work, as if the session had expired.
func (l *Lock) releaseAfterDoubt() {
	s := l.entry.session
	lease := s.age().lease
	if errors.Is(endReason(l.ctx), ErrSessionLost) && retry.Sleep(s.ctx, lease-reconnect.LostAfter(lease)) &&
		retry.Sleep(s.ctx, s.currentDelay().Duration) {
		l.entry.deleteInBackground()
	}
}

// joinContext returns a context that ends with ctx or with the session.
func (s *Session) joinContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	leave := context.AfterFunc(s.ctx, cancel)
	return ctx, func() { leave(); cancel() }
}

// endReasonOr returns the session's error if both ctx and the session have ended. Otherwise it returns
// err.
func (s *Session) endReasonOr(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return cmp.Or(s.Err(), err)
}

// watchFile ends the lock when another client deletes or writes its file.
func (l *Lock) watchFile() {
	p := l.entry
	for round := 0; retry.Sleep(l.ctx, retry.Backoff(round, retry.MaxPause)); round++ {
		if v, err := p.session.client.awaitChange(l.ctx, p.file); err == nil {
			p.session.checkAge() // the session may have expired while the machine was suspended
			l.stop(p.session.lossReason(l.ctx, p.file.Path, v))
			p.deleteInBackground() // a file that was overwritten must not block the queue
		}
	}
}

// Token returns the fencing token: the revision of the lock's file. Tokens rise in the order of the
// queue. So for a lock or an election, it is higher than that of every earlier holder.
func (l *Lock) Token() int64 { return l.entry.file.Rev }

// Path returns the path of the lock's file. While the lock is held, the file exists at revision
// Token.
func (l *Lock) Path() string { return l.entry.file.Path }

// Check adds a step to a transaction, which then fails with [ErrRevMismatch] unless the lock is
// held.
func (l *Lock) Check(t *Txn) *Txn { return t.Check(l.Path(), l.Token()) }

// Done returns a channel that is closed when the lock is no longer held: Unlock was called, the
// session has ended or is in doubt, or another client deleted or wrote the lock's file. Except in
// the last case, it is closed before another session gets the lock. For work that takes long to
// stop, see [Session.DelayExpiry].
func (l *Lock) Done() <-chan struct{} { return l.ctx.Done() }

// Context returns a context that ends when the lock is no longer held. Use it for the work that the
// lock protects.
func (l *Lock) Context() context.Context { return l.ctx }

// Err returns why the lock is no longer held, or nil while it is: [ErrUnlocked], the error of the
// session, or [ErrLockLost] if another client deleted or wrote the lock's file. If the session was in
// doubt, it is [ErrSessionLost], although the session may live on.
func (l *Lock) Err() error {
	l.entry.session.checkAge()
	return endReason(l.ctx)
}

// Unlock releases the lock. If ctx has ended or is cancelled, Unlock still tries for 2 s.
//
// An error means that the release is not certain: for example, the time is up, the session has ended, or
// the nodes have refused the write. The release then continues in the background, and the end of the
// session releases the lock in any case.
func (l *Lock) Unlock(ctx context.Context) error {
	l.stop(ErrUnlocked)
	if err := l.entry.release(ctx); err != nil {
		return fmt.Errorf("unlock %s: %w", l.entry.dir, err)
	}
	return nil
}
