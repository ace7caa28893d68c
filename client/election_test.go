package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// Elections are won in turn; who looks on sees the leaders, and that there is none.
func TestElection(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		e := c.Election("/leader")
		a, b := newSession(t, c), newSession(t, c)
		seen := make(chan Leader)
		go func() {
			for l, err := range e.Observe(shortContext(t)) {
				if err != nil {
					break
				}
				seen <- l
			}
			close(seen)
		}()
		assert.Equal(t, int64(0), (<-seen).Token)

		first, err := e.Campaign(shortContext(t), a, []byte("a"))
		assert.Equal(t, nil, err)
		assert.Equal(t, Leader{[]byte("a"), first.Token(), first.Path()}, <-seen)
		second := make(chan *Leadership)
		go func() {
			l, err := e.Campaign(shortContext(t), b, []byte("b"))
			assert.Equal(t, nil, err)
			second <- l
		}()
		poll.Until(t, "b stands", func() bool { return nodes[0].countWaiting("/leader") == 2 })
		l, err := e.Leader(shortContext(t))
		assert.Equal(t, nil, err)
		assert.Equal(t, "a", string(l.Value))

		assert.Equal(t, nil, a.Close(shortContext(t)))
		won := <-second
		assert.Equal(t, Leader{[]byte("b"), won.Token(), won.Path()}, <-seen)
		assert.Equal(t, nil, won.Resign(shortContext(t)))
		assert.Equal(t, int64(0), (<-seen).Token)
		l, err = e.Leader(shortContext(t))
		assert.Equal(t, nil, err)
		assert.Equal(t, Leader{}, l)
		c.Close()
		_, open := <-seen
		assert.T(t, !open)
		noneLeft(t)
	})
}

func TestFileWithoutSessionIsNoLeader(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c, ctx := dialClient(t, Config{}, nodes[0].Started.Addr), t.Context()
		_, err := c.SetFor(ctx, "/leader/note", Missing, []byte("note"), 10*time.Second)
		assert.Equal(t, nil, err)
		e, s := c.Election("/leader"), newSession(t, c)
		l, err := e.Leader(ctx)
		assert.Equal(t, []any{Leader{}, nil}, []any{l, err})

		won := make(chan error)
		go func() {
			_, err := e.Campaign(ctx, s, []byte("a"))
			won <- err
		}()
		var seen []string
		for l, err := range e.Observe(ctx) {
			assert.Equal(t, nil, err)
			if seen = append(seen, string(l.Value)); l.Token != 0 {
				break
			}
		}
		assert.Equal(t, []string{"", "a"}, seen)
		assert.Equal(t, nil, <-won)
	})
}

// Programs ask for the leader before each of their requests.
func TestLeaderNeedsTwoRequests(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		addr, ctx := startCluster(t, 1, steadyConfig())[0].Started.Addr, t.Context()
		candidate, c := dialClient(t, Config{}, addr), dialClient(t, Config{Pinned: true, Keepalive: -1}, addr)
		_, err := candidate.Election("/leader").Campaign(ctx, newSession(t, candidate), []byte("a"))
		assert.Equal(t, nil, err)
		sent := func() int32 { return c.conns.Current().Inspect().LastTag }
		for path, want := range map[string]string{"/leader": "a", "/none": ""} {
			before := sent()
			l, err := c.Election(path).Leader(ctx)
			assert.Equal(t, []any{want, nil, int32(2)}, []any{string(l.Value), err, sent() - before})
		}
	})
}

// Run stands for office again however the term before ended, but for an error in office.
func TestElectionRun(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 1, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		e := c.Election("/leader")
		boom := errors.New("boom")
		term, last := 0, int64(0)
		err := e.Run(shortContext(t), []byte("a"), func(ctx context.Context, l *Leadership) error {
			term++
			assert.T(t, l.Token() > last)
			last = l.Token()
			s := l.entry.session
			switch term {
			case 1: // it gives office up
				return nil
			case 2: // its session is ended, and it finds out by an error
				assert.Equal(t, nil, c.Del(shortContext(t), s.filePath(), Clobber))
				<-ctx.Done()
				assert.Equal(t, ErrSessionLost, context.Cause(ctx))
				return ctx.Err()
			case 3: // its file is deleted, and its next write is refused
				assert.Equal(t, nil, c.Del(atOnce(t), l.Path(), Clobber))
				_, err := c.Commit(shortContext(t), l.Check(new(Txn).Set("/guarded", Clobber, nil)))
				assert.T(t, errors.Is(err, ErrRevMismatch), err)
				return err
			}
			return boom
		})
		assert.T(t, errors.Is(err, boom), err)
		assert.Equal(t, 4, term)
		assert.Equal(t, 0, nodes[0].countWaiting(ctl.Sessions), "sessions")

		ctx, cancel := context.WithCancel(t.Context())
		err = e.Run(ctx, nil, func(ctx context.Context, l *Leadership) error {
			cancel()
			<-ctx.Done()
			return ctx.Err()
		})
		assert.T(t, errors.Is(err, context.Canceled), err)
		assert.Equal(t, 0, nodes[0].countWaiting(ctl.Sessions), "sessions")

		err = c.Election("/a b").Run(shortContext(t), nil, nil)
		assert.T(t, errors.Is(err, ErrBadPath), err)
		c.Close()
		err = e.Run(shortContext(t), nil, nil)
		assert.T(t, errors.Is(err, ErrClosed), err)
		noneLeft(t)
	})
}

// Close ends a leadership also if the context of Run has ended before.
func TestCloseAfterEndOfContextStopsLeader(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startCluster(t, 1, steadyConfig())[0]
		c := dialClient(t, Config{}, node.Started.Addr)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := c.Election("/leader").Run(ctx, nil, func(_ context.Context, l *Leadership) error {
			cancel()
			c.Close()
			assert.Equal(t, ErrClosed, l.Err())
			return nil
		})
		assert.T(t, errors.Is(err, context.Canceled), err)
		noneLeft(t)
	})
}

// However Close and several calls of Run interleave, each call resigns, and Close does not reach its time limit.
func TestCloseDuringStartOfRuns(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startCluster(t, 1, steadyConfig())[0]
		for delay := time.Duration(0); delay < time.Second; delay = 2*delay + 50*time.Microsecond {
			c := dialClient(t, Config{}, node.Started.Addr)
			var calls sync.WaitGroup
			for range 3 {
				calls.Go(func() {
					err := c.Election("/leader").Run(t.Context(), nil, func(_ context.Context, l *Leadership) error {
						<-l.Done()
						return nil
					})
					assert.T(t, errors.Is(err, ErrClosed), err)
				})
				calls.Go(func() {
					time.Sleep(delay)
					begun := time.Now()
					c.Close()
					assert.T(t, time.Since(begun) < resignWait, delay)
				})
			}
			calls.Wait()
			assert.Equal(t, 0, node.countWaiting("/leader"), delay)
		}
		noneLeft(t)
	})
}

// A leader whose client is closed keeps its session beyond the lease, until its function returns.
func TestCloseKeepsLeadershipUntilWorkEnds(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		node := startCluster(t, 1, steadyConfig())[0]
		c := dialClient(t, Config{SessionLease: 6 * time.Second}, node.Started.Addr)
		err := c.Election("/leader").Run(t.Context(), nil, func(ctx context.Context, l *Leadership) error {
			c.Close()
			assert.Equal(t, []error{ErrClosed, ErrClosed}, []error{context.Cause(ctx), l.Err()})
			time.Sleep(time.Minute)
			_, err := c.Commit(t.Context(), l.Check(new(Txn).Set("/last", Clobber, nil)))
			assert.Equal(t, nil, err)
			return ctx.Err()
		})
		assert.T(t, errors.Is(err, ErrClosed), err)
		assert.Equal(t, 0, node.countWaiting("/leader"))
		_, _, err = c.Get(t.Context(), "/last")
		assert.T(t, errors.Is(err, ErrClosed), err)
		noneLeft(t)
	})
}
