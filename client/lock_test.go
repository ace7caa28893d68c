package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/clock"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// countWaiting is how many stand in line for a lock, its holder included.
func (r *testNode) countWaiting(path string) int {
	n, rev := r.Store.View().Stat(path)
	if rev != Dir {
		return 0
	}
	return n
}

// A lock goes from one to the next, in the order in which they came, with tokens that go
// up.
func TestLock(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		const path = "/lock/x"
		var tokens []int64
		first, err := newSession(t, dialClient(t, Config{}, nodes[0].Started.Addr)).Lock(shortContext(t), path)
		assert.Equal(t, nil, err)
		tokens = append(tokens, first.Token())
		type won struct {
			i int
			l *Lock
		}

		wins := make(chan won)
		for i := range 5 {
			s := newSession(t, dialClient(t, Config{}, nodes[0].Started.Addr))
			go func() {
				l, err := s.Lock(shortContext(t), path)
				assert.Equal(t, nil, err)
				wins <- won{i, l}
			}()
			poll.Until(t, "it stands in line", func() bool { return nodes[0].countWaiting(path) == i+2 })
		}

		assert.Equal(t, nil, first.Err())
		for l, i := first, 0; i < 5; i++ {
			assert.Equal(t, nil, l.Unlock(shortContext(t)))
			waitForEnd(t, "the lock", l.Done())
			assert.T(t, errors.Is(l.Err(), ErrUnlocked), l.Err())
			w := <-wins
			assert.Equal(t, i, w.i)
			l = w.l
			tokens = append(tokens, l.Token())
		}
		assert.T(t, slices.IsSorted(tokens), tokens)
		assert.Equal(t, 6, len(slices.Compact(tokens)))
		assert.Equal(t, 1, nodes[0].countWaiting(path))
	})
}

// A session that stops waiting leaves no file, and does not delay the sessions behind it.
func TestLockGivenUp(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		held, err := s.Lock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
		ctx, cancel := context.WithCancel(t.Context())
		gaveUp := make(chan error)
		go func() {
			_, err := s.Lock(ctx, "/l")
			gaveUp <- err
		}()
		poll.Until(t, "the second stands in line", func() bool { return nodes[0].countWaiting("/l") == 2 })
		third := make(chan *Lock)
		go func() {
			l, err := s.Lock(shortContext(t), "/l")
			assert.Equal(t, nil, err)
			third <- l
		}()
		poll.Until(t, "the third stands in line", func() bool { return nodes[0].countWaiting("/l") == 3 })
		_, err = s.TryLock(shortContext(t), "/l")
		assert.T(t, errors.Is(err, ErrLocked), err)
		assert.Equal(t, 3, nodes[0].countWaiting("/l"))

		cancel()
		err = <-gaveUp
		assert.T(t, errors.Is(err, context.Canceled), err)
		poll.Until(t, "its file is gone", func() bool { return nodes[0].countWaiting("/l") == 2 })
		assert.Equal(t, nil, held.Unlock(shortContext(t)))
		l := <-third
		assert.Equal(t, nil, l.Unlock(shortContext(t)))
		assert.Equal(t, 0, nodes[0].countWaiting("/l"))

		l, err = s.TryLock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
		rev, err := c.Commit(shortContext(t), l.Check(new(Txn).Set("/guarded", Missing, nil)))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(atOnce(t), l.Path(), Clobber)) // as if an administrator broke the lock
		waitForEnd(t, "the lock", l.Done())
		assert.T(t, errors.Is(l.Err(), ErrLockLost), l.Err())
		_, err = c.Commit(shortContext(t), l.Check(new(Txn).Set("/guarded", rev, nil)))
		assert.T(t, errors.Is(err, ErrRevMismatch), err)

		setFile(t, c, "/file", "")
		_, err = s.Lock(shortContext(t), "/file")
		assert.T(t, errors.Is(err, ErrNotDir), err)
		c.Close()
		noneLeft(t)
	})
}

// When a session ends, its locks are free, and calls that wait with that session return.
func TestLockOfEndedSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		a, b := newSession(t, c), newSession(t, c)
		held, err := a.Lock(shortContext(t), "/l")
		assert.Equal(t, nil, err)
		waited := make(chan error)
		go func() {
			_, err := a.Lock(shortContext(t), "/l")
			waited <- err
		}()

		poll.Until(t, "the second stands in line", func() bool { return nodes[0].countWaiting("/l") == 2 })
		next := make(chan *Lock)
		go func() {
			l, err := b.Lock(shortContext(t), "/l")
			assert.Equal(t, nil, err)
			next <- l
		}()

		poll.Until(t, "the third stands in line", func() bool { return nodes[0].countWaiting("/l") == 3 })
		assert.Equal(t, nil, a.Close(shortContext(t)))
		waitForEnd(t, "the lock", held.Done())
		assert.T(t, errors.Is(held.Err(), ErrSessionClosed), held.Err())
		err = <-waited
		assert.T(t, errors.Is(err, ErrSessionClosed), err)
		l := <-next
		assert.T(t, l.Token() > held.Token())
		_, err = a.Lock(shortContext(t), "/l")
		assert.T(t, errors.Is(err, ErrSessionClosed), err)
	})
}

// An entry whose creation had an unknown outcome does not block the queue, however late it appears.
func TestForsakenPlace(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		late := s.entryPrefix("/l") + "late"
		(&queueEntry{session: s, dir: "/l", file: File{Path: late}}).abandon()
		for range 2 {
			_, err := s.Set(shortContext(t), late, Missing, nil) // as if a stopped node continued
			assert.Equal(t, nil, err)
			l, err := s.Lock(shortContext(t), "/l")
			assert.Equal(t, nil, err)
			assert.T(t, !nodes[0].hasFile(late))
			assert.Equal(t, nil, l.Unlock(shortContext(t)))
		}
	})
}

// A waiting call returns the loss of its session, even if the queue shows it before the session's
// own file does.
func TestPlaceOfDeletedSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		p, err := s.tryEnqueue(shortContext(t), "/l", nil)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(atOnce(t), p.file.Path, Clobber))
		_, err = p.readSavedPosition(shortContext(t))
		assert.T(t, errors.Is(err, ErrLockLost), err)
		assert.Equal(t, nil, c.Del(shortContext(t), s.filePath(), Clobber))
		_, err = p.readSavedPosition(shortContext(t))
		assert.T(t, errors.Is(err, ErrSessionLost), err)
	})
}

// The holder of a lock whose session was deleted learns that from a node that has not applied the
// deletion yet, too.
func TestSessionGoneWhereNodeLags(t *testing.T) {
	const deleted = 7
	c, p := pipeClient(t)
	s := &Session{client: c, name: "s", renewedAt: clock.Now(), lease: time.Minute}
	s.ctx, s.stop = context.WithCancelCause(c.conns.Life())
	why := make(chan error, 1)
	go func() {
		why <- s.lossReason(shortContext(t), "/l/x", &View{rev: deleted, cluster: c.conns.Cluster()})
	}()
	q := p.expect(proto.Request_GET)
	assert.Equal(t, s.filePath(), q.GetPath())
	there := int64(deleted - 1)
	if q.GetRev() == deleted { // which the node waits for
		there = Missing
	}
	p.send(eventFor(q, 3, "", "", there))
	err := <-why
	assert.T(t, errors.Is(err, ErrSessionLost), err)
}

// When a session is deleted, the holder of its lock gets the same reason, whether the session's
// file or the lock's disappears first.
func TestLockOfDeletedSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		for range 100 {
			s := newSession(t, c)
			l, err := s.Lock(shortContext(t), "/l")
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, c.Del(shortContext(t), s.filePath(), Clobber))
			waitForEnd(t, "the lock", l.Done())
			assert.T(t, errors.Is(l.Err(), ErrSessionLost), l.Err())
		}
	})
}

// The error that ends an iterator names its path.
func TestLoopsSayWhatTheyWereAbout(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		c := dialClient(t, Config{}, startNode(t, steadyConfig()).Started.Addr)
		for _, err := range c.Election("/a b").Observe(shortContext(t)) {
			assert.T(t, errors.Is(err, ErrBadPath) && strings.HasPrefix(err.Error(), "election /a b: "), err)
		}
		for _, err := range c.Services(shortContext(t), "/a b") {
			assert.T(t, errors.Is(err, ErrBadPath) && strings.HasPrefix(err.Error(), "services /a b: "), err)
		}
	})
}
