package client

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// All nodes pause. The client dials each other node once, and continues on its old connection.
func TestSilentConnectionIsKept(t *testing.T) {
	for _, giveUp := range []time.Duration{0, time.Second} {
		virtual.Run(t, func(t *testing.T) {
			nodes, n := startCluster(t, 3, steadyConfig()), newNetwork(t)
			var dials atomic.Int32
			c := dialClient(t, Config{GiveUp: giveUp, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
				dials.Add(1)
				return n.dial(ctx, network, addr)
			}}, nodes[0].Started.Addr)
			waitForNodes(t, c, 3)
			first := c.conns.Current()
			watch, err := c.Watch(t.Context(), "/x", 0)
			assert.Equal(t, nil, err)
			for _, r := range nodes {
				n.stall(r.Started.Addr)
			}
			rev, err := nodes[1].pinnedClient(t).Set(t.Context(), "/x", Missing, nil)
			assert.Equal(t, nil, err)

			time.Sleep(13 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err = c.Set(ctx, "/x", Clobber, nil)
			assert.T(t, errors.Is(err, ErrUnreachable) && !conn.IsUnknown(err), err)
			assert.Equal(t, giveUp == 0, errors.Is(err, context.DeadlineExceeded), err)

			n.resume(first.Inspect().Addr)
			time.Sleep(10 * time.Millisecond)
			expectChange(t, watch, rev)
			rev, err = c.Set(t.Context(), "/x", rev, nil)
			assert.Equal(t, nil, err)
			expectChange(t, watch, rev)
			assert.T(t, first == c.conns.Current())
			assert.Equal(t, int32(3), dials.Load())
		})
	}
}

// A handshake is not begun again before its limit, and does not delay the next try of another node.
func TestOneAttemptForEachNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1", "b:1")
		c := w.client(w.config(), "a:1")
		defer c.Close()
		synctest.Wait()
		c.conns.SetNodeAddr("b:1", "b:1")
		w.do("a:1", setDown(true))
		w.do("b:1", setMute(true))
		w.cut("a:1")
		time.Sleep(attemptLimit)
		assert.Equal(t, 1, w.got("b:1", proto.Request_SELF))
		time.Sleep(2 * DefaultMaxBackoff)
		assert.Equal(t, 2, w.got("b:1", proto.Request_SELF))

		w.do("a:1", setDown(false))
		begun := time.Now()
		assert.Equal(t, nil, c.Nop(t.Context()))
		assert.T(t, time.Since(begun) <= DefaultMaxBackoff, time.Since(begun))
	})
}

// A node that waits for its cluster is asked again on the same connection. An only address is dialed
// again, since a load balancer may choose another node then.
func TestWaitingNodeIsDialedOnce(t *testing.T) {
	for _, addrs := range [][]string{{"a:1", "down:1"}, {"a:1"}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1")
			w.do("a:1", func(a *fakeMember) {
				a.answer = func(q *proto.Request) []*proto.Response {
					return []*proto.Response{refusalOf(q, proto.Response_READONLY, "")}
				}
			})
			time.AfterFunc(time.Minute, func() { w.do("a:1", func(a *fakeMember) { a.answer = nil }) })
			w.client(Config{DialContext: w.dial, Patient: true}, addrs...).Close()
			w.do("a:1", func(a *fakeMember) { assert.Equal(t, len(addrs) > 1, len(a.conns) == 1, len(a.conns)) })
		})
	}
}

// Renewals queue behind a large value on a slow line. The transfer ends, and the session lives.
func TestSlowReadNextToSession(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		_, err := n.pinnedClient(t).Set(t.Context(), "/big", Missing, make([]byte, 1<<20))
		assert.Equal(t, nil, err)
		line := slowLink(t, n.Started.Addr, 50<<10)
		c := dialClient(t, Config{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return virtual.Dialer(t)(ctx, network, line)
		}}, n.Started.Addr)
		s := newSession(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), 22*time.Second)
		defer cancel()
		value, _, err := c.Get(ctx, "/big")
		assert.Equal(t, []any{1 << 20, nil, nil}, []any{len(value), err, s.Err()})
	})
}

// The only address is a load balancer. Its first node hangs, and may get the next connection too.
func TestSilentNodeBehindBalancer(t *testing.T) {
	for _, misses := range []time.Duration{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1", "b:1")
			c := w.client(Config{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				if w.dialed() <= int(misses) {
					return w.dial(ctx, network, "a:1")
				}
				return w.dial(ctx, network, "b:1")
			}}, "balancer:1")
			defer c.Close()
			w.do("a:1", setMute(true))
			begun := time.Now()
			assert.Equal(t, nil, c.Nop(t.Context()))
			limit := lateAfter + misses*reconnect.Stagger
			assert.T(t, time.Since(begun) <= limit, time.Since(begun))
		})
	}
}

func TestRestartIsNoAlarm(t *testing.T) {
	for lossless, alarms := range map[string]bool{"A 1001 B 2000": false, "": true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "a:1")
			w.do("a:1", recoveredNode("A", 1000, ""))
			var log strings.Builder
			c := w.client(Config{DialContext: w.dial, Log: slog.New(slog.NewTextHandler(&log, nil))}, "a:1")
			synctest.Wait()
			w.do("a:1", recoveredNode("B", 2500, lossless))
			w.cut("a:1")
			time.Sleep(time.Second)
			c.Close()
			assert.Equal(t, alarms, strings.Contains(log.String(), clientlog.OtherCluster), log.String())
		})
	}
}
