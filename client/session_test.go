package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/clock"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// clusterWithLease starts members whose sessions have that lease.
func clusterWithLease(t *testing.T, n int, lease string) []*testNode {
	t.Helper()
	nodes := startCluster(t, n, steadyConfig())
	c := nodes[0].pinnedClient(t)
	defer c.Close()
	setFile(t, c, ctl.Lease, lease)
	return nodes
}

// awaitRenewals waits until a node has n more renewals of a session.
func awaitRenewals(t *testing.T, r *testNode, s *Session, n int) {
	t.Helper()
	begun := countRenewals(r, s)
	poll.Until(t, "the session is renewed, or lost", func() bool {
		return s.Err() != nil || countRenewals(r, s) >= begun+n
	})
	assert.Equal(t, nil, s.Err())
}

func newSession(t *testing.T, c *Client) *Session {
	t.Helper()
	s, err := c.NewSession(shortContext(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(shortContext(t)) })
	return s
}

// hasFile reports whether a node has a file.
func (r *testNode) hasFile(path string) bool {
	_, rev := r.Store.View().Get(path)
	return rev > 0
}

// waitForEnd waits until done is closed.
func waitForEnd(t *testing.T, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(patience):
		t.Fatalf("waited %v for the end of %s", patience, what)
	}
}

// A session lives for as long as its program wants.
func TestSessionIsRenewed(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		awaitRenewals(t, nodes[0], newSession(t, dialClient(t, Config{}, nodes[0].Started.Addr)), 10)
	})
}

// The files of a session exist until it ends.
func TestSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		rev, err := s.Set(shortContext(t), "/e/f", Missing, []byte("x"))
		assert.Equal(t, nil, err)
		_, err = s.Set(shortContext(t), "/e/f", Missing, nil)
		assert.T(t, errors.Is(err, ErrRevMismatch), err)
		value, got, err := c.Get(shortContext(t), "/e/f")
		assert.Equal(t, nil, err)
		assert.Equal(t, "x", string(value))
		assert.Equal(t, rev, got)

		assert.Equal(t, nil, s.Close(shortContext(t)))
		waitForEnd(t, "the session", s.Done())
		assert.T(t, errors.Is(s.Err(), ErrSessionClosed), s.Err())
		_, err = s.Set(shortContext(t), "/e/g", Missing, nil)
		assert.T(t, errors.Is(err, ErrSessionClosed), err)
		poll.Until(t, "its file goes", func() bool { return !nodes[0].hasFile("/e/f") })
		assert.Equal(t, nil, s.Close(shortContext(t)))

		s = newSession(t, c)
		c.Close()
		waitForEnd(t, "the session of a closed client", s.Done())
		assert.T(t, errors.Is(s.Err(), ErrClosed), s.Err())
		noneLeft(t)
		_, err = c.NewSession(shortContext(t))
		assert.T(t, errors.Is(err, ErrClosed), err)
	})
}

// countRenewals counts the changes to a session's file that a node has in its history.
func countRenewals(r *testNode, s *Session) (n int) {
	for rev := r.Store.View().Rev(); rev > 0; n++ {
		v, err := r.Store.At(rev)
		if err != nil {
			break
		}
		_, at := v.Get(s.filePath())
		if at <= 0 {
			break
		}
		rev = at - 1
	}
	return n
}

// After Close a new session can create the same files at once.
func TestCloseClears(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		c, other := nodes[0].pinnedClient(t), nodes[1].pinnedClient(t)
		for range 30 {
			s := newSession(t, c)
			_, err := s.Set(shortContext(t), "/q/a", Missing, nil)
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, s.Close(shortContext(t)))
			_, rev, err := other.Get(shortContext(t), "/q/a")
			assert.T(t, err == nil && rev == Missing, rev, err)
		}
	})
}

// When a session is deleted, its program notices at once.
func TestSessionDeleted(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "1h")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		assert.Equal(t, nil, c.Del(shortContext(t), s.filePath(), Clobber))
		waitForEnd(t, "the session", s.Done()) // long before the next renewal
		assert.T(t, errors.Is(s.Err(), ErrSessionLost), s.Err())
		_, err := s.Set(shortContext(t), "/e", Missing, nil)
		assert.T(t, errors.Is(err, ErrSessionLost), err)
	})
}

// tappedConn copies what it reads to a writer.
type tappedConn struct {
	net.Conn
	tap io.Writer
}

func (c tappedConn) Read(p []byte) (int, error) { return io.TeeReader(c.Conn, c.tap).Read(p) }

// A session does not receive its own renewals as changes, which would double the messages of each.
func TestSessionReceivesNoRenewals(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		n, received := newNetwork(t), new(bytes.Buffer)
		c := dialClient(t, Config{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := n.dial(ctx, network, addr)
			return tappedConn{nc, received}, err
		}}, nodes[0].Started.Addr)
		s := newSession(t, c)
		time.Sleep(10 * time.Second)
		assert.Equal(t, nil, s.Err())
		c.Close()
		assert.Equal(t, 0, strings.Count(received.String(), s.filePath()))
	})
}

// A program that reaches no node loses its session before the cluster ends it.
//
// Promise: client-gives-up-locks-first
func TestSessionOfTheCutOff(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 3, "6s")
		n := newNetwork(t)
		c := dialClient(t, Config{DialContext: n.dial}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		s := newSession(t, c)
		for _, r := range nodes {
			n.stall(r.Started.Addr)
		}

		waitForEnd(t, "the session", s.Done())
		for _, r := range nodes {
			assert.T(t, r.hasFile(s.filePath()), "a member ended the session before the client did")
		}

		assert.T(t, errors.Is(s.Err(), ErrSessionLost), s.Err())
		poll.Until(t, "the cluster ends it", func() bool { return !nodes[0].hasFile(s.filePath()) })
		for _, r := range nodes {
			n.resume(r.Started.Addr)
		}
	})
}

// When a node stops without closing its connections, the session is renewed through another one,
// long before the connection counts as lost.
func TestSessionOutlivesItsNode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 3, "6s")
		n := newNetwork(t)
		c := dialClient(t, Config{DialContext: n.dial, Keepalive: time.Hour}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		s := newSession(t, c)
		its, others := nodeOf(t, c, nodes)
		n.stall(its.Started.Addr)
		awaitRenewals(t, others[0], s, 4)
		assert.NotEqual(t, its.ID, c.conns.Current().Inspect().NodeID)

		n.resume(its.Started.Addr)
		its.Kill(t)
		awaitRenewals(t, others[0], s, 4)
	})
}

// Sessions that are late share a connection. One for each would overload a client that has many.
func TestLateSessionsShareConnection(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 3, "6s")
		n := newNetwork(t)
		var dials atomic.Int64
		slowDial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			time.Sleep(100 * time.Millisecond)
			return n.dial(ctx, network, addr)
		}
		c := dialClient(t, Config{DialContext: slowDial, Keepalive: time.Hour}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		var sessions []*Session
		for range 100 {
			sessions = append(sessions, newSession(t, c))
		}

		its, _ := nodeOf(t, c, nodes)
		n.stall(its.Started.Addr)
		dials.Store(0)
		time.Sleep(7 * time.Second)
		for _, s := range sessions {
			assert.Equal(t, nil, s.Err())
		}
		assert.T(t, dials.Load() > 0 && dials.Load() < 50, dials.Load())
		n.resume(its.Started.Addr)
	})
}

// An outage of less than half a lease is borne, also one that begins just before a renewal.
func TestSessionOutlivesShortOutage(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		n := newNetwork(t)
		c := dialClient(t, Config{DialContext: n.dial}, nodes[0].Started.Addr)
		s := newSession(t, c)
		poll.Until(t, "it is about to be renewed", func() bool {
			return s.age().until(renewAfter) < 30*time.Millisecond
		})
		n.stall(nodes[0].Started.Addr)
		poll.Until(t, "seven tenths of its lease are over", func() bool {
			return s.age().Duration > s.age().lease*7/10
		})
		assert.T(t, nodes[0].hasFile(s.filePath()), "the cluster has it")
		n.resume(nodes[0].Started.Addr)
		awaitRenewals(t, nodes[0], s, 3)
	})
}

// A session is also renewed when the client's connection has no streams left.
func TestSessionWithoutStreams(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "6s")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		for range 1100 {
			w, err := c.Watch(t.Context(), "/w", 1)
			assert.Equal(t, nil, err)
			defer w.Close()
		}
		awaitRenewals(t, nodes[0], s, 4)
	})
}

// The members may have applied a renewal although its answer was lost. So a shorter lease counts
// from the request on.
func TestShorterLeaseCountsWithoutAnswer(t *testing.T) {
	for text, want := range map[string]time.Duration{"1s": time.Second, "1m": 6 * time.Second} {
		s := bareSession(t, nil, 6*time.Second)
		txns := 0
		err := s.renew(t.Context(), func(_ context.Context, cl *conn.Call) conn.Reply {
			if cl.Verb == proto.Request_GET {
				return conn.Reply{Value: []byte(text), Rev: 2}
			}
			if txns++; txns == 1 {
				return conn.Reply{Err: &Error{Code: proto.Response_REV_MISMATCH, Detail: "step 2"}}
			}
			return conn.Reply{Err: ErrLost}
		})
		assert.T(t, errors.Is(err, ErrLost), err)
		assert.Equal(t, 2, txns)
		assert.Equal(t, want, s.age().lease, text)
	}
}

// The late answer to a renewal does not count if the members may have applied another one since,
// with a shorter lease.
func TestLateAnswerKeepsShorterLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := bareSession(t, nil, 10*time.Minute)
		time.Sleep(4 * time.Minute)
		first := clock.Now()
		s.noteAttempt(first, 10*time.Minute, 1)

		time.Sleep(2 * time.Minute)
		s.noteAttempt(clock.Now(), 4*time.Minute, 2) // its answer is lost
		s.noteRenewal(first, 10*time.Minute, 1)
		assert.T(t, s.age().until(lostAfter) <= lostAfter(4*time.Minute), s.age())

		s.noteRenewal(clock.Now(), 4*time.Minute, 2)
		assert.Equal(t, 4*time.Minute, s.age().lease)
	})
}

// A session is lost by a shorter lease, before the next check that the longer one has planned.
func TestShorterLeaseEndsSessionInTime(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "1m")
		n := newNetwork(t)
		s := newSession(t, dialClient(t, Config{Pinned: true, DialContext: n.dial}, nodes[0].Started.Addr))
		time.Sleep(time.Millisecond)
		n.stall(nodes[0].Started.Addr)

		begun := time.Now()
		s.noteAttempt(clock.Now(), 200*time.Millisecond, 0)
		<-s.Done()
		assert.T(t, time.Since(begun) < 900*time.Millisecond, time.Since(begun))
		assert.Equal(t, ErrSessionLost, s.Err())
	})
}

// Of two renewals, the one with the newer lease counts, although its first request was sent
// earlier.
func TestNewerLeaseCounts(t *testing.T) {
	s := bareSession(t, nil, 6*time.Second)
	txns := 0
	err := s.renew(t.Context(), func(_ context.Context, cl *conn.Call) conn.Reply {
		if cl.Verb == proto.Request_GET {
			s.noteRenewal(clock.Now(), 6*time.Second, 1) // applied before the lease was changed
			return conn.Reply{Value: []byte("9s"), Rev: 2}
		}
		if txns++; txns == 1 {
			return conn.Reply{Err: &Error{Code: proto.Response_REV_MISMATCH, Detail: "step 2"}}
		}
		return conn.Reply{}
	})
	assert.Equal(t, nil, err)
	assert.Equal(t, 9*time.Second, s.age().lease)
}

// A lease that is changed is in force from the next renewal on.
func TestSessionLease(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := clusterWithLease(t, 1, "24s")
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		s := newSession(t, c)
		assert.Equal(t, 24*time.Second, s.age().lease)
		setFile(t, c, ctl.Lease, "12s\n")
		assert.Equal(t, 24*time.Second, s.age().lease)
		poll.Until(t, "it has the new lease, or is lost", func() bool {
			return s.Err() != nil || s.age().lease == 12*time.Second
		})
		assert.Equal(t, nil, c.Del(shortContext(t), ctl.Lease, Clobber))
		poll.Until(t, "it has the default lease, or is lost", func() bool {
			return s.Err() != nil || s.age().lease == proto.DefaultLease
		})
		assert.Equal(t, nil, s.Err())
	})
}

// A lease that no session can have is an error at once.
func TestSessionLeaseIsChecked(t *testing.T) {
	addr := closedAddr(t)
	for _, lease := range []time.Duration{-time.Second, 500 * time.Millisecond, 25 * time.Hour} {
		_, err := Config{SessionLease: lease}.Dial(shortContext(t), addr)
		assert.T(t, err != nil && strings.Contains(err.Error(), "from 1 s to a day"), lease, err)
	}
}

// The session's end is judged by the clock when it is asked about, before any timer has run.
func TestSessionLooksAtTheClock(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		s := newSession(t, dialClient(t, Config{}, nodes[0].Started.Addr))
		assert.Equal(t, nil, s.Err())
		s.mu.Lock()
		s.lease = 0 // as if the machine had slept for longer
		s.mu.Unlock()
		assert.T(t, errors.Is(s.Err(), ErrSessionLost), s.Err())
		_, err := s.Set(shortContext(t), "/e", Missing, nil)
		assert.T(t, errors.Is(err, ErrSessionLost), err)
	})
}

// The guard alone ends a session at its limit, also when that comes before the guard's next check.
func TestGuardNeedsNoRenewer(t *testing.T) {
	for _, lease := range []time.Duration{time.Second / 2, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s, begun := bareSession(t, nil, time.Hour), time.Now()
			s.guardAge()
			s.noteAttempt(clock.Now(), lease, 2)
			<-s.Done()
			assert.Equal(t, lostAfter(lease), time.Since(begun))
		})
	}
}

// bareSession returns a session that only the test renews.
func bareSession(t *testing.T, c *Client, lease time.Duration) *Session {
	s := &Session{client: c, name: "s", renewedAt: clock.Now(), lease: lease, leaseRev: 1}
	s.ctx, s.stop = context.WithCancelCause(t.Context())
	s.guard = time.AfterFunc(time.Hour, s.guardAge)
	return s
}
