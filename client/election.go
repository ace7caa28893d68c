package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
)

// An Election chooses one leader among several candidates. It is a [Lock] whose holder is the
// leader: each candidate has a file in the directory at the election's path.
type Election struct {
	client *Client
	path   string
}

// Leader is the winner of an election.
type Leader struct {
	Value []byte // the value that the leader passed to Campaign
	Token int64  // the fencing token, higher than that of every earlier leader; 0 if there is no leader
	Path  string // the candidate's file
}

// Election returns the election at a path. Reading the leader needs no session.
func (c *Client) Election(path string) *Election { return &Election{c, path} }

// Leadership is a won election. It is a [Lock]: Done is closed when it ends, and Token fences off
// earlier leaders.
type Leadership struct{ *Lock }

// Resign ends the leadership. It is the same as Unlock.
func (l *Leadership) Resign(ctx context.Context) error { return l.Unlock(ctx) }

// Campaign waits until the session is the leader, or ctx ends. Other clients can read value, which
// is usually an address. It cannot change: a write to the candidate's file ends the leadership. Use
// another file for values that change, and write it with Check. After an error the session is no
// longer a candidate, as with [Session.Lock].
func (e *Election) Campaign(ctx context.Context, s *Session, value []byte) (*Leadership, error) {
	l, err := s.acquireLock(ctx, e.path, value, (*queueEntry).awaitTurn)
	if err != nil {
		return nil, err
	}
	return &Leadership{l}, nil
}

// Leader returns the current leader. Its Token is 0 if there is none. A file without a session is not a
// candidate, and there is no leader while such a file is first in the queue.
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	l, _, err := e.readLeader(ctx, isTooLate)
	if err == nil {
		err = e.checkPath(ctx, l)
	}
	if err != nil {
		return l, e.wrapError(err)
	}
	return l, nil
}

// checkPath returns an error if the election's path is a glob, or has no leader because it is a file.
func (e *Election) checkPath(ctx context.Context, l Leader) error {
	c := e.client
	if hasWildcard(e.path) {
		return errGlobForDir
	}
	if l.Token != 0 {
		return nil
	}
	if _, rev, err := c.Stat(ctx, e.path, Local()); err != nil || rev == Missing {
		return nil // an election without candidates has no directory
	}
	if view, err := c.readFiles(ctx, placeIn(e.path, 0)); err == nil {
		return c.checkEmptyDir(ctx, e.path, view)
	}
	return nil
}

// Observe returns the current leader, and then each new one, as an iterator. It returns a Leader
// with Token 0 while there is none. A slow loop gets only the latest one. The iterator heals and
// ends as that of [Follow] does.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		last := Leader{Token: -1}
		now, head, err := e.readLeader(ctx, isTooLate)
		if err == nil {
			err = e.checkPath(ctx, now)
		}
		for err == nil {
			if (now.Token != last.Token || now.Path != last.Path) && !yield(now, nil) {
				return
			}
			last = now
			now, head, err = e.readNextLeader(ctx, head)
		}
		yield(Leader{}, e.wrapError(err))
	}
}

// readNextLeader is readLeader once the first file of the queue is no longer old. It retries as a mirror
// does, and warns of the first failure.
func (e *Election) readNextLeader(ctx context.Context, old Leader) (leader, head Leader, err error) {
	c := e.client
	for round := 0; retry.Sleep(ctx, retry.Backoff(round, c.cfg.MaxBackoff)); round++ {
		if round > 0 { // the revision of old may have left the history, or belong to another cluster
			if leader, head, err = e.readLeader(ctx, isTransient); err == nil && head.Token != old.Token {
				return leader, head, nil
			}
		}
		if err == nil {
			err = e.awaitOther(ctx, old)
		}
		if err == nil {
			leader, head, err = e.readLeader(ctx, isTransient)
		}
		if err == nil || ctx.Err() != nil || c.isOver(err) || hasGivenUp(err) {
			return leader, head, err
		}
		if round == 0 {
			c.cfg.mistakes.warn(clientlog.MirrorWaits, "glob", e.path+"/*", "err", err)
		}
	}
	return leader, head, ctx.Err()
}

// readLeader returns the leader, and the first file of the queue. Both are the same, unless that file
// belongs to no session. It repeats a read while again returns true for the error.
func (e *Election) readLeader(ctx context.Context, again func(error) bool) (leader, head Leader, err error) {
	for previous := int64(0); ; previous = head.Token {
		// A file that is read twice without a session has not merely left between two reads.
		if head, err = e.readFirstFile(ctx, again); err != nil || head.Token == 0 || head.Token == previous {
			return Leader{}, head, err
		}
		var link []byte
		err = retry.While(ctx, again, func() (err error) {
			link, _, err = e.client.Get(ctx, ctl.Links+head.Path)
			return err
		})
		if err != nil {
			return Leader{}, head, err
		}
		if ctl.SessionOfLink(string(link)) != "" {
			return head, head, nil
		}
	}
}

// readFirstFile is Client.readHead in one round trip: it does not ask for the latest revision first.
func (e *Election) readFirstFile(ctx context.Context, again func(error) bool) (head Leader, _ error) {
	c, first := e.client, placeIn(e.path, 0)
	cur := &listCursor{verb: proto.Request_WALK, path: first.glob, place: first.place}
	for r, err := range c.conns.Replies(ctx, c.conns.Cluster(), cur) {
		switch {
		case conn.IsAny(err, ErrNoQuorum, ErrReadonly), again(err): // readHead continues at another node
			return c.readHead(ctx, e.path, again)
		case err != nil:
			return Leader{}, conn.CallError(cur.verb, cur.path, err)
		}
		head = Leader{Value: r.Value, Token: r.Rev, Path: r.Path}
	}
	return head, nil
}

// awaitOther waits until l, the first file of the queue, has changed, or, if there was none, until there is
// a candidate. Other candidates do not wake it.
func (e *Election) awaitOther(ctx context.Context, l Leader) (err error) {
	if l.Token > 0 {
		_, err = e.client.awaitChange(ctx, File{Path: l.Path, Rev: l.Token})
	} else {
		_, err = e.client.awaitFiles(ctx, e.path+"/*", isTransient, func(v *View) bool { return v.Len() > 0 })
	}
	return err
}

func (e *Election) wrapError(err error) error { return fmt.Errorf("election %s: %w", e.path, err) }

// Run takes part in the election until ctx ends or the client is closed. Whenever it wins, it calls f,
// and joins again after that with a new session. A candidate that waits keeps its place during an outage.
//
// The context of f ends when the leadership is lost or Run has to stop, and its cause is the reason. f
// must return soon after that. Run resigns only after f has returned, and ends that context first. It
// cannot wait for goroutines that f leaves behind, so f has to wait for them.
//
// If f returns an error while it leads, Run returns that error, wrapped. An error after the loss of
// the leadership does not end Run, nor does one for which a read cannot confirm that the leadership
// still lasts. Run also returns the error of ctx, [ErrClosed], and refusals of the path or value.
//
// When Run returns, its session is closed, unless no node could be reached for a whole lease, or for 2 s
// after the end of ctx. After such an outage the old candidate stays in the queue until its lease ends,
// and Run may wait for that.
func (e *Election) Run(ctx context.Context, value []byte, f func(ctx context.Context, l *Leadership) error) error {
	given := ctx
	ctx, open, end := e.client.beginRun(ctx)
	defer end()

	for round := 0; retry.Sleep(ctx, retry.Backoff(round, time.Second)); round++ {
		begun := time.Now()
		last, err := e.runTerm(ctx, open, value, f)
		if last {
			return e.wrapError(err)
		}
		if time.Since(begun) > retry.StableAfter {
			round = 0
		}
		if errors.Is(err, ErrPermission) { // keep trying: the user's rules may change
			e.client.cfg.mistakes.warnOfKind("a candidate is not allowed to join an election",
				"election", e.path, "err", err)
		}
		e.client.cfg.Log.Debug("out of office", "election", e.path, "err", err)
	}
	return e.wrapError(cmp.Or(given.Err(), ErrClosed))
}

// runTerm takes part in the election once. last is true if Run must return err. Close ends open.
func (e *Election) runTerm(
	ctx, open context.Context,
	value []byte,
	f func(context.Context, *Leadership) error,
) (last bool, err error) {
	s, err := e.client.newSession(ctx, true)
	if err != nil {
		return isFinal(err), err
	}
	defer func(ctx context.Context) {
		ctx, cancel := e.client.cleanup.outlast(ctx)
		defer cancel()
		s.closeAndLog(ctx)
	}(ctx)

	l, err := e.Campaign(ctx, s, value)
	if err != nil {
		return isFinal(err), err
	}

	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(l.Context(), func() { end(l.Err()) })()
	// f may wait for l.Done. The queue entry stays until the session ends.
	defer context.AfterFunc(open, func() { l.stop(ErrClosed) })()
	err = f(ctx, l)
	return err != nil && l.isHeld(ctx), err
}

// isHeld asks the cluster whether the lock is held, because Done may lag behind.
func (l *Lock) isHeld(ctx context.Context) bool {
	_, rev, err := l.entry.session.client.Get(ctx, l.Path())
	return err == nil && rev == l.Token() && l.Err() == nil
}
