package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client/internal/clock"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// Reasons for the end of a session.
var (
	ErrSessionLost   = errors.New("session lost")
	ErrSessionClosed = errors.New("session closed")
)

// A Session ties files and locks to a running program: the cluster deletes them when the session ends.
// The client renews the session in the background. A Session is safe for concurrent use.
//
// One session is enough for all locks, elections and files of a program. It takes one of the 1,024
// streams that a node allows per connection, and each lock takes one more.
//
// # Lifetime
//
// The members of the cluster end a session when it was not renewed for one lease: Config.SessionLease,
// or else the value of the file /ctl/lease, or else 6 s. The client renews it after 1/3 of a lease. If
// that has not succeeded after 0.55 of a lease, the client moves to another node, and renews there too.
// The first answer counts. So a node that stops without closing its connections does not end the
// session.
//
// For the program, the session is lost 0.8 of a lease after the start of the last successful renewal. So
// it survives any outage of up to 0.46 of a lease (2.8 s). Members start to count later, when they apply
// the renewal, and count a full lease. So Done is closed before another session can take the locks, as
// long as each clock is wrong by at most 10 %.
//
// On Linux, time during which the machine sleeps counts too. After a sleep, or when the process was
// stopped, Err returns the loss at once, and Done is closed within a second.
//
// Requests that were sent before the end can still arrive later. If that would do harm, let each write
// check the lock: see [Lock.Token].
//
// A change of /ctl/lease applies from the next renewal on.
//
// # Persistent sessions
//
// With [Config.Persistent], a session is not lost after 0.8 of a lease, but in doubt: see
// [Session.State]. Its locks and leaderships end with [ErrSessionLost], and never return. Its other
// files and its places in queues stay, and the client goes on renewing. The session is alive again when
// a renewal is answered in time, and gets no lock before that. It is lost when the cluster has ended it
// or refuses the client, or when a pinned client has no connection.
//
// A persistent session without locks may postpone a renewal by up to 1/60 of a lease.
//
// The sessions of [Client.Register] and [Election.Run] are always persistent.
type Session struct {
	client  *Client
	name    string
	label   string          // Config.SessionLabel, which the session's file shows to people
	own     time.Duration   // Config.SessionLease; 0: the session has the lease of the cluster
	ctx     context.Context // ends with the session; its cause is the reason
	stop    context.CancelCauseFunc
	running sync.WaitGroup

	persistent bool          // if renewals fail, the session is in doubt instead of lost: see Config.Persistent
	guard      *time.Timer   // calls guardAge, which ends the locks if renewals fail for too long
	replan     chan struct{} // cap 1: wakes keepRenewing after a shorter lease or a new lock

	mu        sync.Mutex
	renewedAt clock.Moment  // no member ends the session before renewedAt + lease
	lease     time.Duration // the lease of the renewal that began at renewedAt
	leaseRev  int64         // the revision of /ctl/lease that the renewal at renewedAt has checked
	attempted time.Duration // the lease of the latest renewal that was sent
	loweredAt clock.Moment  // when a renewal last began with a shorter lease than the one before
	delay     lockDelay

	inDoubt      bool
	doubtChanged chan struct{}      // closed and replaced when inDoubt changes
	held         map[*Lock]struct{} // the held locks, which end if the session is in doubt

	// entries has the paths of the session's files in lock queues, at most MaxLocks. The value is true
	// while a file is in use, and false while it is being deleted.
	entries   map[string]bool
	sweptDirs []sweptDir    // queues watched for abandoned entries, oldest first
	leftDirs  string        // a glob that covers all lock queues the session has left; "": none
	cluster   *conn.Cluster // the cluster of the latest renewal: see noteCluster
}

// NewSession creates a session with a random name. It lasts until Close is called, it is lost, or the
// client is closed. In the last two cases the cluster ends it after its lease. The context limits only
// the call. If the outcome of creating it is unknown, or it took too long, NewSession tries another
// name, and the first session ends with its lease. With [Config.Persistent], a session whose creation
// took too long is kept instead, and begins in doubt.
func (c *Client) NewSession(ctx context.Context) (*Session, error) {
	return c.newSession(ctx, c.cfg.Persistent)
}

func (c *Client) newSession(ctx context.Context, persistent bool) (*Session, error) {
	cfg := c.cfg
	s := &Session{
		client:    c,
		name:      rand.Text(),
		label:     cfg.SessionLabel,
		own:       cfg.SessionLease,
		replan:    make(chan struct{}, 1),
		renewedAt: clock.Now(),
		entries:   make(map[string]bool),
		cluster:   c.conns.Cluster(),

		persistent:   persistent,
		doubtChanged: make(chan struct{}),
		held:         make(map[*Lock]struct{}),
	}

	from, created := s.cluster, int64(0)
	for round := 1; ; round++ {
		var err error
		created, err = s.create(ctx)
		if err == nil && (persistent || s.age().until(reconnect.LostAfter) > 0) {
			break
		}
		again := err == nil || conn.IsUnknown(err) ||
			errors.Is(err, ErrRevMismatch) && !(cfg.OneCluster && errors.Is(err, ErrOtherCluster))
		if !again || !retry.Sleep(ctx, retry.Backoff(round, retry.MaxPause)) {
			return nil, fmt.Errorf("session: %w", cmp.Or(err, ctx.Err()))
		}
		s.name, s.renewedAt = rand.Text(), clock.Now()
	}

	s.ctx, s.stop = context.WithCancelCause(c.conns.Life())
	s.guard = time.AfterFunc(reconnect.Never, s.guardAge)
	s.guardAge()
	s.startBackground(s.keepRenewing)
	s.startBackground(func() { s.watchSessionFile(from, created) })
	return s, nil
}

// Name returns the name of the session.
func (s *Session) Name() string { return s.name }

// Done returns a channel that is closed when the session has ended.
func (s *Session) Done() <-chan struct{} { return s.ctx.Done() }

// Err returns why the session has ended, or nil: [ErrSessionLost], [ErrSessionClosed], or
// [ErrClosed] if the client was closed. It checks the clock, so after a sleep it returns the loss
// before Done is closed.
func (s *Session) Err() error {
	s.checkAge()
	return endReason(s.ctx)
}

// endReason returns why ctx has ended, which is a session's context or one derived from it.
func endReason(ctx context.Context) error {
	err := context.Cause(ctx)
	if errors.Is(err, context.Canceled) {
		return ErrClosed // the client was closed
	}
	return err
}

// Set is like [Client.Set] for a file that is deleted when the session ends. If the session has
// ended, it returns the error of Err.
func (s *Session) Set(ctx context.Context, path string, rev int64, value []byte) (newRev int64, err error) {
	if err := s.Err(); err != nil {
		return 0, fmt.Errorf("set %s: %w", path, err)
	}
	newRev, err = s.client.SetEphemeral(ctx, path, rev, value, s.name)
	if errors.Is(err, ErrNoEnt) {
		s.stop(ErrSessionLost)
		return 0, fmt.Errorf("set %s: %w", path, s.Err())
	}
	return newRev, err
}

// Close ends the session, and waits until the cluster has deleted its files. It takes at most one lease,
// even without a majority. An error means that the cluster may not know yet. It then ends the session
// after the lease, so nothing needs to be done. For a lost session, Close returns nil without asking the
// cluster.
//
// If ctx has ended or is cancelled, as at SIGTERM, Close still tries for 2 s. So "defer s.Close(ctx)" works.
func (s *Session) Close(ctx context.Context) error {
	ctx, cancel := s.client.cleanup.extend(ctx)
	defer cancel()
	return s.closeWithin(ctx)
}

// closeWithin is Close, but ends with ctx.
func (s *Session) closeWithin(ctx context.Context) error {
	lost := errors.Is(s.Err(), ErrSessionLost)
	s.mu.Lock() // so that startBackground starts nothing after this
	s.stop(ErrSessionClosed)
	s.mu.Unlock()
	s.running.Wait()
	if lost {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, s.age().lease)
	defer cancel()
	if err := s.client.deleteSurely(ctx, s.filePath()); err != nil {
		return err
	}
	s.awaitCleared(ctx)
	return nil
}

// awaitCleared waits until the session's files are deleted. A new session can then create the same
// files.
func (s *Session) awaitCleared(ctx context.Context) {
	note := ctl.Ended + "/" + s.name
	for round := 0; retry.Sleep(ctx, retry.Backoff(round, retry.MaxPause)); round++ {
		_, rev, err := s.client.Get(ctx, note)
		if err == nil && rev != Missing {
			_, err = s.client.do(ctx, s.client.callAt(proto.Request_WAIT, note, rev+1, nil))
		}
		if !isTransient(err) {
			return
		}
	}
}

// closeAndLog closes the session, unless ctx ends first, and logs an error.
func (s *Session) closeAndLog(ctx context.Context) {
	if err := s.closeWithin(ctx); err != nil && ctx.Err() != context.Canceled {
		s.client.cfg.Log.Info("a session ends with its lease", "session", s.name, "err", err)
	}
}

// filePath returns the path of the session's own file.
func (s *Session) filePath() string { return ctl.Sessions + "/" + s.name }

// startBackground runs f in the background, unless the session has ended. f must return when the
// session's context ends.
func (s *Session) startBackground(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	s.running.Add(1)
	if !s.client.conns.StartBackground(func() { defer s.running.Done(); f() }) {
		s.running.Done()
	}
}

// deleteSurely deletes a session's own file, or its entry in a queue. It repeats that until the outcome is
// known, and on disk if the cluster has journals. So no outage brings the file back, whichever
// attempt has deleted it.
func (c *Client) deleteSurely(ctx context.Context, path string) error {
	return retry.While(ctx, conn.IsUnknown, func() error {
		return c.writeDurablyIfPossible(ctx, func(c *Client) *conn.Call { return c.callAt(proto.Request_DEL, path, Clobber, nil) })
	})
}

// writeDurablyIfPossible sends the write that newWrite makes with its argument. The write is durable unless
// the cluster has no journals. It can happen twice, so it must be idempotent. It is a session's own write.
func (c *Client) writeDurablyIfPossible(ctx context.Context, newWrite func(*Client) *conn.Call) error {
	ctx = WithHolder(ctx, holderSelf)
	durable := newWrite(c.Durable())
	durable.FallsBack = true
	_, err := c.do(ctx, durable)
	if errors.Is(err, ErrNoJournals) {
		_, err = c.do(ctx, newWrite(c))
	}
	return err
}
