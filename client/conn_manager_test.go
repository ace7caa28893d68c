package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/proto"
)

// waitForAddr waits until nothing happens any more, and checks where a client is then.
func waitForAddr(t *testing.T, c *Client, addr string) {
	t.Helper()
	synctest.Wait()
	assert.Equal(t, addr, c.conns.Current().Inspect().Addr)
}

// The client leaves a silent node within the promised time. Reads continue at another node, and
// writes without a stamp have an unknown outcome.
func TestSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		waitForAddr(t, c, "a:1")
		c.conns.SetNodeAddr("b", "b:1")
		time.Sleep(time.Hour) // a healthy one is not left
		waitForAddr(t, c, "a:1")
		w.do("a:1", func(a *fakeMember) { a.mute = true })
		begun := time.Now()
		var wg sync.WaitGroup
		wg.Go(func() {
			_, _, err := c.Get(t.Context(), "/a")
			assert.Equal(t, nil, err)
			assert.Equal(t, lateAfter, time.Since(begun))
		})

		wg.Go(func() {
			_, err := c.Set(t.Context(), "/a", Clobber, nil)
			assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
			assert.T(t, errors.Is(err, ErrLost), err)
			took := time.Since(begun)
			assert.T(t, took <= maxSilent*DefaultKeepalive && took > 2*DefaultKeepalive, took)
		})

		wg.Wait()
		waitForAddr(t, c, "b:1")
		assert.Equal(t, 1, w.got("a:1", proto.Request_SET))
		assert.Equal(t, 0, w.got("b:1", proto.Request_SET))
		c.Close()
	})
}

// An idle client sends little.
func TestIdleClientIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		asked := func() int { return w.got("a:1", proto.Request_REV) + w.got("a:1", proto.Request_PROGRESS) }
		begun := asked()
		time.Sleep(100 * DefaultKeepalive)
		n := asked() - begun
		assert.T(t, n >= 50 && n <= 100, n)
		c.Close()
	})
}

// While no node answers, the client tries less and less often, but never less often than MaxBackoff
// says. Close ends that and all waiting calls at once.
func TestBackoffAndCloseDuringReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		w.do("a:1", func(a *fakeMember) { a.refuse, w.dials = true, nil })
		w.cut("a:1")
		synctest.Wait()
		var wg sync.WaitGroup

		for range 50 {
			wg.Go(func() {
				_, _, err := c.Get(context.Background(), "/a")
				assert.T(t, errors.Is(err, ErrClosed), err)
			})
			wg.Go(func() {
				_, err := c.Set(context.Background(), "/a", Clobber, nil)
				assert.T(t, errors.Is(err, ErrClosed), err)
			})
		}

		time.Sleep(time.Minute)
		synctest.Wait()
		w.mu.Lock()
		n := len(w.dials)
		for i := 10; i < n; i++ {
			gap := w.dials[i].Sub(w.dials[i-1])
			assert.T(t, gap >= DefaultMaxBackoff/2 && gap <= DefaultMaxBackoff, gap)
		}

		w.mu.Unlock()
		assert.T(t, n >= 30 && n <= 70, n)
		begun := time.Now()
		c.Close()
		wg.Wait()
		assert.Equal(t, begun, time.Now())
	})
}

// A node that lets clients in and throws them out again does not keep
// them busy.
func TestFlappingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		w.do("a:1", func(*fakeMember) { w.dials = nil })
		for range 600 { // a minute
			w.cut("a:1")
			time.Sleep(100 * time.Millisecond)
		}
		w.mu.Lock()
		n := len(w.dials)
		w.mu.Unlock()
		assert.T(t, n > 20 && n < 80, n)
		_, _, err := c.Get(t.Context(), "/a")
		assert.Equal(t, nil, err)
		c.Close()
	})
}

// A node that failed is not chosen again at once, though it answers.
func TestFailedNodeIsAvoided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 20 {
			w := newWorld(t, "a:1", "b:1", "c:1")
			c := w.client(w.config(), "a:1", "b:1", "c:1")
			synctest.Wait()
			was := c.conns.Current().Inspect().Addr
			seen := map[string]bool{was: true}
			for range 2 {
				w.cut(c.conns.Current().Inspect().Addr)
				_, _, err := c.Get(t.Context(), "/a")
				assert.Equal(t, nil, err)
				addr := c.conns.Current().Inspect().Addr
				assert.T(t, !seen[addr], addr)
				seen[addr] = true
			}
			c.Close()
		}
	})
}

// A request that one node cannot serve goes to another one.
func TestRefusedGoesElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		w.do("a:1", refuseVerb(proto.Request_SET, proto.Response_READONLY, ""))
		_, err := c.Set(t.Context(), "/a", Clobber, nil)
		assert.Equal(t, nil, err)
		waitForAddr(t, c, "b:1")
		assert.Equal(t, 1, w.got("a:1", proto.Request_SET))
		assert.Equal(t, 1, w.got("b:1", proto.Request_SET))

		time.Sleep(time.Minute)
		w.do("b:1", refuseVerb(proto.Request_GET, proto.Response_OTHER, "no quorum"))
		_, _, err = c.Get(t.Context(), "/a")
		assert.Equal(t, nil, err)
		waitForAddr(t, c, "a:1")

		// The write is not repeated, but the next one goes to another node.
		time.Sleep(time.Minute)
		w.do("a:1", refuseVerb(proto.Request_SET, proto.Response_OTHER, "outcome unknown"))
		_, err = c.Set(t.Context(), "/a", Clobber, nil)
		assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
		assert.Equal(t, 1, w.got("b:1", proto.Request_SET))
		waitForAddr(t, c, "b:1")
		c.Close()
	})
}

// A node with two addresses does not count as two nodes.
func TestMoveIsToAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "alias:1")
		w.do("alias:1", func(a *fakeMember) { a.id = "a:1" })
		c := w.client(w.config(), "a:1", "alias:1")
		was := c.conns.Current().Inspect().Addr
		for _, addr := range []string{"a:1", "alias:1"} {
			w.do(addr, refuseVerb(proto.Request_SET, proto.Response_READONLY, ""))
		}
		_, err := c.Set(t.Context(), "/a", Clobber, nil)
		assert.T(t, errors.Is(err, ErrReadonly), err)
		waitForAddr(t, c, was)
		assert.Equal(t, 1, w.got(was, proto.Request_SET))
		c.Close()
	})
}

// With nowhere else to go the refusal is the answer; nodes that reach no
// majority either are nowhere.
func TestRefusedEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		w.do("a:1", refuseVerb(proto.Request_REV, proto.Response_OTHER, "no quorum"))
		w.do("b:1", refuseVerb(proto.Request_REV, proto.Response_OTHER, "no quorum"))
		begun := time.Now()

		for range 100 {
			_, err := c.Rev(t.Context())
			assert.T(t, errors.Is(err, ErrNoQuorum), err)
		}

		assert.T(t, time.Since(begun) < moveTimeout, time.Since(begun))
		waitForAddr(t, c, "a:1")
		assert.Equal(t, nil, c.Nop(t.Context()))
		w.cut("a:1") // better than nothing
		_, err := c.Rev(t.Context())
		assert.T(t, errors.Is(err, ErrNoQuorum), err)
		waitForAddr(t, c, "b:1")
		c.Close()
	})
}

// A watch leaves a node that has lost its majority, and an open write on the same connection is
// still answered.
func TestCutOffNodeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		watch, err := c.Watch(t.Context(), "/x*", 7)
		assert.Equal(t, nil, err)
		w.do("b:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() != proto.Request_WATCH || q.GetPath() != "/x*" {
					return nil
				}
				assert.Equal(t, int64(7), q.GetRev())
				return []*proto.Response{eventFor(q, 5, "/x", "", 8)}
			}
		})

		var set *proto.Request
		w.do("a:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				switch {
				case q.GetVerb() == proto.Request_REV && !q.GetLocal():
					return []*proto.Response{refusalOf(q, proto.Response_OTHER, "no quorum")}
				case q.GetVerb() == proto.Request_SET:
					set = q
					return []*proto.Response{}
				}
				return nil
			}
		})

		done := make(chan error, 1)
		go func() {
			_, err := c.Set(t.Context(), "/a", Clobber, nil)
			done <- err
		}()

		begun := time.Now()
		ev, err := watch.Next()
		assert.Equal(t, nil, err)
		assert.Equal(t, int64(8), ev.Rev)
		assert.T(t, time.Since(begun) <= (checkEvery+1)*DefaultKeepalive, time.Since(begun))
		waitForAddr(t, c, "b:1")
		w.do("a:1", func(a *fakeMember) {
			_, err := a.conns[0].Write(proto.AppendFrame(nil, answerTo(set, 3)))
			assert.Equal(t, nil, err)
		})

		assert.Equal(t, nil, <-done)
		synctest.Wait()
		_, err = w.nodes["a:1"].conns[0].Write([]byte{0})
		assert.T(t, err != nil, "the old connection is closed")
		c.Close()
	})
}

// A write that is not answered on a connection that was left is given up in
// the end.
func TestDrainIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		c.conns.SetNodeAddr("b", "b:1")
		w.do("a:1", ignoreVerb(proto.Request_SET))
		done := make(chan error, 1)
		go func() {
			_, err := c.Set(t.Context(), "/a", Clobber, nil)
			done <- err
		}()

		synctest.Wait()
		c.conns.SuggestMove(c.conns.Current())
		begun := time.Now()
		err := <-done
		assert.T(t, errors.Is(err, ErrOutcomeUnknown), err)
		assert.Equal(t, drainLimit, time.Since(begun))
		assert.Equal(t, 0, w.got("b:1", proto.Request_SET))
		c.Close()
	})
}

// The secret goes with the client, whether the URI had it or Access.
func TestSecretOnEachConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		assert.Equal(t, 0, w.got("a:1", proto.Request_ACCESS))
		assert.Equal(t, nil, c.Access(t.Context(), "s"))
		c.conns.SetNodeAddr("b", "b:1")
		w.cut("a:1")
		assert.Equal(t, nil, c.Nop(t.Context()))
		assert.Equal(t, 1, w.got("b:1", proto.Request_ACCESS))
		c.Close()

		w.do("a:1", refuseVerb(proto.Request_ACCESS, proto.Response_OTHER, "permission denied"))
		_, err := w.config().Dial(t.Context(), "doozer:?ca=a:1&sk=s")
		assert.Equal(t, "access: permission denied", err.Error())
		assert.T(t, errors.Is(err, ErrOther), err)
	})
}

// If all nodes refuse the secret, calls fail at once instead of waiting.
func TestGiveUpAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		cfg := w.config()
		cfg.GiveUp = time.Second
		c, err := cfg.Dial(t.Context(), "doozer:?ca=a:1&sk=s")
		assert.Equal(t, nil, err)
		synctest.Wait()
		w.do("a:1", refuseVerb(proto.Request_ACCESS, proto.Response_OTHER, "permission denied"))
		w.cut("a:1")
		synctest.Wait()
		_, err = c.Set(t.Context(), "/a", Clobber, nil)
		assert.T(t, errors.Is(err, ErrUnreachable), err)
		assert.T(t, errors.Is(err, ErrOther), err)
		assert.T(t, !errors.Is(err, ErrOutcomeUnknown), err)
		c.Close()
	})
}

// Clients that lose a node together do not come to the others together.
func TestFirstRoundIsSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		var clients []*Client
		for range 100 {
			c := w.client(w.config(), "a:1")
			synctest.Wait()
			c.conns.SetNodeAddr("b:1", "b:1")
			clients = append(clients, c)
		}

		w.do("a:1", func(*fakeMember) { w.dials = nil })
		w.cut("a:1")
		begun := time.Now()
		time.Sleep(firstJitter)
		synctest.Wait()
		assert.Equal(t, len(clients), w.dialed())
		early := 0

		for _, at := range w.dials {
			if at.Sub(begun) < firstJitter/5 {
				early++
			}
		}

		assert.T(t, early < len(clients)/2, early)
		for _, c := range clients {
			assert.Equal(t, "b:1", c.conns.Current().Inspect().Addr)
			c.Close()
		}
	})
}

func TestBackoff(t *testing.T) {
	assert.Equal(t, time.Duration(0), retry.Backoff(0, time.Second))
	for round := 1; round < 100; round++ {
		d := retry.Backoff(round, time.Second)
		most := time.Second
		if round <= 5 {
			most = firstBackoff << (round - 1)
		}
		assert.T(t, d >= most/2 && d <= most, round, d)
	}
}
