package client

import (
	"context"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// namesSpread makes a node ask its clients to spread over so many milliseconds.
func namesSpread(millis int32) func(*fakeMember) {
	return func(a *fakeMember) {
		a.answer = func(q *proto.Request) []*proto.Response {
			if q.GetVerb() != proto.Request_PROGRESS {
				return nil
			}
			r := answerTo(q, 3)
			r.Len = &millis
			return []*proto.Response{r}
		}
	}
}

const crowdSize = 200

// crowd returns clients of the node a:1 that know its spread, and the node b:1. Each has a
// watch, of the list of nodes.
func (w *fakeCluster) crowd(cfg Config, millis int32) (clients []*Client) {
	w.do("a:1", namesSpread(millis))
	for range crowdSize {
		c := w.client(cfg, "a:1")
		w.t.Cleanup(func() { c.Close() })
		synctest.Wait()
		c.conns.SetNodeAddr("b:1", "b:1")
		clients = append(clients, c)
	}
	time.Sleep(retry.StableAfter)
	return clients
}

// expectSpread calls begin, and checks that each client dials once within a time, and that each
// quarter of that time has its share.
func (w *fakeCluster) expectSpread(t *testing.T, spread time.Duration, begin func()) {
	t.Helper()
	w.do("a:1", func(*fakeMember) { w.dials = nil })
	begun := time.Now()
	begin()
	time.Sleep(spread)
	synctest.Wait()
	assert.Equal(t, crowdSize, w.dialed())
	var quarters [4]int
	for _, at := range w.dials {
		quarters[min(3, 4*at.Sub(begun)/spread)]++
	}
	assert.T(t, slices.Min(quarters[:]) >= crowdSize/20, quarters)
}

func TestLossIsSpreadAsTheNodeAsks(t *testing.T) {
	for name, c := range map[string]struct {
		cfg    Config
		millis int32
		want   time.Duration
	}{
		"a third":           {Config{}, 4500, 1500 * time.Millisecond},
		"up to MaxBackoff":  {Config{MaxBackoff: time.Second}, 6000, time.Second},
		"within GiveUp":     {Config{GiveUp: 2 * time.Second}, 3000, time.Second / 2},
		"a huge number":     {Config{MaxBackoff: time.Hour}, math.MaxInt32, maxSpread / 3},
		"a negative number": {Config{}, -1000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, "a:1", "b:1")
				c.cfg.DialContext = w.dial
				w.crowd(c.cfg, c.millis)
				w.expectSpread(t, c.want+firstJitter, func() { w.cut("a:1") })
			})
		})
	}
}

// The node's present spread counts, also if it has just gained clients.
func TestLeavingIsSpreadAsTheNodeAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		clients := w.crowd(w.config(), 1000)
		w.do("a:1", namesSpread(3000))
		w.expectSpread(t, 3*time.Second+leaveSpread, func() {
			for _, c := range clients {
				c.conns.NoteLeaving("a:1")
			}
		})
	})
}

// A call does not wait for the spread. The next loss is spread again, even if it comes before the
// next node has named a spread, and after all nodes have failed.
func TestCallEndsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		clients := w.crowd(w.config(), 6000)
		w.cut("a:1")
		begun := time.Now()
		results := make(chan error)
		for _, c := range slices.Concat(clients, clients) {
			go func() { results <- c.Nop(t.Context()) }()
		}
		for range 2 * crowdSize {
			assert.Equal(t, nil, <-results)
		}
		assert.T(t, time.Since(begun) <= firstJitter, time.Since(begun))

		w.expectSpread(t, 2*time.Second+firstBackoff, func() { w.cut("b:1") })
	})
}

// While a crowd moves, no client dials a second node because the first one takes half a second.
func TestCrowdDialsOneNodeAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		cfg, slow := w.config(), false
		cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := w.dial(ctx, network, addr)
			if slow {
				time.Sleep(time.Second / 2)
			}
			return nc, err
		}
		w.crowd(cfg, 2000)
		w.do("a:1", func(*fakeMember) { w.dials, slow = nil, true })
		w.cut("a:1")
		time.Sleep(5 * time.Second)
		assert.Equal(t, crowdSize, w.dialed())
	})
}

// At a node with many clients, a client with a call every 2 s sends one more request in between,
// and none if they are thousands. Its watches still advance, also if it is never silent, and it
// still notices a silent node.
func TestCrowdAsksLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", namesSpread(50))
		c := w.client(w.config(), "a:1")
		defer c.Close()
		time.Sleep(retry.StableAfter + time.Millisecond)
		c.conns.SetNodeAddr("b:1", "b:1")
		askedInAMinute := func(callEvery time.Duration) (progress, rev int) {
			w.do("a:1", func(a *fakeMember) { clear(a.got) })
			for range time.Minute / callEvery {
				assert.Equal(t, nil, c.Nop(t.Context()))
				time.Sleep(callEvery)
			}
			return w.got("a:1", proto.Request_PROGRESS), w.got("a:1", proto.Request_REV)
		}

		progress, rev := askedInAMinute(2 * time.Second)
		assert.T(t, progress >= 10 && progress+rev <= 48, progress, rev)
		w.do("a:1", namesSpread(3000))
		time.Sleep(retry.StableAfter)
		progress, rev = askedInAMinute(2 * time.Second)
		assert.Equal(t, []int{12, 12}, []int{progress, rev}) // both in one moment, every 5 s
		w.do("a:1", namesSpread(50))
		progress, _ = askedInAMinute(time.Second / 10)
		assert.T(t, progress >= 10 && progress <= 12, progress)
		_, err := c.WatchPrevious(t.Context(), "/cached*", 1) // it keeps the usual pace
		assert.Equal(t, nil, err)
		progress, _ = askedInAMinute(time.Second / 10)
		assert.T(t, progress >= 48, progress)

		w.do("a:1", func(a *fakeMember) { a.mute = true })
		time.Sleep(maxSilent*DefaultKeepalive + 50*time.Millisecond + firstJitter)
		waitForAddr(t, c, "b:1")
	})
}

// Before a client leaves a node that is about to stop, it learns how far its watches have come.
func TestWatchesAreCurrentBeforeLeaving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		defer c.Close()
		synctest.Wait()
		c.conns.SetNodeAddr("b:1", "b:1")
		c.conns.NoteLeaving("a:1")
		time.Sleep(leaveSpread)
		waitForAddr(t, c, "b:1")
		assert.Equal(t, 2, w.got("a:1", proto.Request_PROGRESS)) // the first one is for the hint
	})
}

// A client of a crowded node finishes a slow move, also after that node has closed the connection.
func TestCrowdFinishesSlowMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		w.do("a:1", namesSpread(100))
		dials := 0
		c := w.client(Config{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == "b:1" {
				w.do(addr, func(*fakeMember) { dials++ })
				if !retry.Sleep(ctx, moveTimeout+time.Second) {
					return nil, ctx.Err()
				}
			}
			return w.dial(ctx, network, addr)
		}}, "a:1")
		defer c.Close()
		time.Sleep(retry.StableAfter)
		c.conns.SetNodeAddr("b:1", "b:1")
		w.do("a:1", func(a *fakeMember) { a.refuse = true })
		c.conns.NoteLeaving(c.conns.Current().Inspect().NodeID)
		time.Sleep(time.Second)
		w.cut("a:1")
		_, _, err := c.Get(t.Context(), "/a")
		assert.Equal(t, nil, err)
		w.do("b:1", func(*fakeMember) { assert.Equal(t, 1, dials) })
	})
}

// The clients of a large fleet dial rarely while all nodes are down. They return soon, also if a
// minority stays down or hangs.
func TestCrowdSlowsDownInOutage(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, c := range []struct {
		nodes  int
		hangs  bool
		within time.Duration
	}{{3, false, proto.DefaultLease}, {5, false, proto.DefaultLease}, {3, true, 10 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			addrs := []string{"a:1", "b:1", "c:1", "d:1", "e:1"}[:c.nodes]
			w := newWorld(t, addrs...)
			clients := w.crowd(w.config(), 3000)
			for i, addr := range addrs {
				hangs := c.hangs && i == 0
				w.do(addr, func(m *fakeMember) { m.mute, m.refuse = hangs, !hangs })
				for _, one := range clients {
					one.conns.SetNodeAddr(addr, addr)
				}
			}
			w.cut("a:1")
			time.Sleep(20 * time.Second)
			w.do("a:1", func(*fakeMember) { w.dials = nil })
			time.Sleep(30 * time.Second)
			each := w.dialed() / crowdSize / c.nodes
			assert.T(t, 2 <= each && each <= 7, c, "dials of a client at a node:", each)

			for _, addr := range addrs[c.nodes/2:] {
				w.do(addr, func(m *fakeMember) { m.refuse = false })
			}
			time.Sleep(c.within)
			synctest.Wait()
			for _, one := range clients {
				assert.Equal(t, nil, one.conns.Current().Inspect().EndReason, c)
			}
		})
	}
}

// A session in a crowd leaves a node that hangs: before its doubt if that would end it, and
// otherwise within its lease.
func TestCrowdHedgesInTime(t *testing.T) {
	const lease = proto.DefaultLease
	for persistent, within := range map[bool]time.Duration{false: lostAfter(lease), true: lease * 9 / 10} {
		synctest.Test(t, func(t *testing.T) {
			w, s, _ := sessionInCrowd(t, persistent)
			defer s.client.Close()
			time.Sleep(renewAfter(lease) - time.Millisecond)
			w.do("a:1", setMute(true))
			time.Sleep(within - renewAfter(lease) + 2*time.Millisecond)
			assert.T(t, w.got("b:1", proto.Request_TXN) > 0, "persistent:", persistent)
			assert.Equal(t, SessionAlive, s.State())
		})
	}
}

// A session counts its pause from the answer, so sessions that were answered together renew
// together. That must not shorten the outage which a lock survives.
func TestRenewalFollowsTheAnswer(t *testing.T) {
	const lease, ms = proto.DefaultLease, time.Millisecond
	for name, c := range map[string]struct {
		persistent, locks bool
		took, lag         time.Duration
	}{
		"a quick answer":    {persistent: true, took: 40 * ms, lag: 40 * ms},
		"a slow answer":     {persistent: true, took: 500 * ms, lag: lease / 60},
		"a lock after that": {persistent: true, locks: true, took: 40 * ms},
		"not persistent":    {took: 40 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, s, delay := sessionInCrowd(t, c.persistent)
				defer s.client.Close()
				time.Sleep(renewAfter(lease) - ms)
				delay.Store(int64(c.took))
				time.Sleep(2 * ms)
				delay.Store(0)
				sent := w.got("a:1", proto.Request_TXN)
				time.Sleep(time.Second)
				if c.locks {
					s.grantLock(new(queueEntry))
				}
				time.Sleep(renewAfter(lease) + c.lag - time.Second - 2*ms)
				assert.Equal(t, sent, w.got("a:1", proto.Request_TXN))
				time.Sleep(2 * ms)
				assert.Equal(t, sent+1, w.got("a:1", proto.Request_TXN))
			})
		})
	}
}

// A late renewal stays open after the client has moved, and its answer counts. Neither node gets a
// second one meanwhile.
func TestLateRenewalStillCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease = proto.DefaultLease
		w, s, delay := sessionInCrowd(t, false)
		defer s.client.Close()
		s.client.conns.SetNodeAddr("a:1", "a:1") // an unlisted address may be a load balancer, and gets earlier hedges
		w.do("b:1", func(b *fakeMember) {
			usual := b.answer
			b.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() == proto.Request_TXN {
					return []*proto.Response{}
				}
				return usual(q)
			}
		})
		before := w.got("a:1", proto.Request_TXN)
		time.Sleep(renewAfter(lease) - time.Millisecond)
		delay.Store(int64(2400 * time.Millisecond))
		time.Sleep(2 * time.Millisecond)
		delay.Store(0)

		time.Sleep(lostAfter(lease) - renewAfter(lease))
		assert.Equal(t, nil, s.Err())
		assert.Equal(t, []int{1, 1}, []int{w.got("a:1", proto.Request_TXN) - before, w.got("b:1", proto.Request_TXN)})
	})
}

// sessionInCrowd returns a session at a node with many clients, and the delay of its answers.
func sessionInCrowd(t *testing.T, persistent bool) (*fakeCluster, *Session, *atomic.Int64) {
	w := newWorld(t, "a:1", "b:1")
	w.do("a:1", namesSpread(3000))
	cfg := w.config()
	cfg.Persistent = persistent
	var delay atomic.Int64
	cfg.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := w.dial(ctx, network, addr)
		return lateConn{nc, &delay}, err
	}
	c := w.client(cfg, "a:1")
	time.Sleep(retry.StableAfter)
	c.conns.SetNodeAddr("b:1", "b:1")
	for _, addr := range []string{"a:1", "b:1"} {
		w.do(addr, func(a *fakeMember) {
			namesSpread(3000)(a)
			spread := a.answer
			a.answer = func(q *proto.Request) []*proto.Response {
				switch {
				case q.GetVerb() == proto.Request_REV:
					return []*proto.Response{eventFor(q, 3, "", "", 1)}
				case strings.HasPrefix(q.GetPath(), ctl.Sessions): // an unanswered read would move the client
					return []*proto.Response{eventFor(q, 5, q.GetPath(), "", 1), answerTo(q, 2)}
				case strings.HasPrefix(q.GetPath(), ctl.Ended): // the session's watch of its end
					return []*proto.Response{}
				}
				return spread(q)
			}
		})
	}
	s, err := c.NewSession(t.Context())
	assert.Equal(t, nil, err)
	return w, s, &delay
}

// lateConn delays what it reads.
type lateConn struct {
	net.Conn
	delay *atomic.Int64
}

func (c lateConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Duration(c.delay.Load()))
	return n, err
}
