package client

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/seeded"
	"github.com/ha/doozer/proto"
)

// distantCluster has the nodes a:1, b:1 and c:1 at some distances from its clients.
type distantCluster struct {
	*fakeCluster
	trips map[string]time.Duration
	noise time.Duration // each round trip takes up to so much longer
	rand  seeded.Rand

	keepalive time.Duration // of its clients
}

// withDistances runs a test in virtual time. a, b and c are round trips in milliseconds.
func withDistances(t *testing.T, a, b, c time.Duration, test func(t *testing.T, w *distantCluster)) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		w := &distantCluster{
			fakeCluster: newWorld(t, "a:1", "b:1", "c:1"),
			rand:        modeltest.Rand(t),
			trips:       map[string]time.Duration{"a:1": a * ms, "b:1": b * ms, "c:1": c * ms},
		}
		test(t, w)
		time.Sleep(time.Second) // for the writes of slowConn
		w.serving.Wait()        // so no link was left open
	})
}

// slowConn delays each write by a round trip.
type slowConn struct {
	net.Conn
	trip func() time.Duration
}

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(c.trip())
	return c.Conn.Write(b)
}

// connect returns a client that knows all nodes.
func (w *distantCluster) connect() *Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		trip := func() time.Duration { return w.trips[addr] + w.rand.Duration(w.noise+1) }
		if !retry.Sleep(ctx, trip()) {
			return nil, ctx.Err()
		}
		nc, err := w.dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return slowConn{nc, trip}, nil
	}
	return w.client(Config{DialContext: dial, Keepalive: w.keepalive}, "a:1", "b:1", "c:1")
}

// choices connects so many clients, and counts them by their nodes.
func (w *distantCluster) choices(clients int) map[string]int {
	counts := make(map[string]int)
	for range clients {
		c := w.connect()
		counts[dialedAddr(c)]++
		c.Close()
	}
	return counts
}

func (w *distantCluster) countDials() (n int) {
	w.do("a:1", func(*fakeMember) { n = len(w.dials) })
	return n
}

func dialedAddr(c *Client) string { return c.conns.Current().Inspect().Addr }

// Dial takes the nearest node. It does not wait for a far or a dead one, and they get no handshake.
func TestDialTakesNearNode(t *testing.T) {
	withDistances(t, 0, 12, 1e6, func(t *testing.T, w *distantCluster) {
		for range 30 {
			begun := time.Now()
			c := w.connect()
			assert.Equal(t, "a:1", dialedAddr(c))
			assert.T(t, time.Since(begun) <= 2*nearMargin, time.Since(begun))
			c.Close()
		}
		assert.Equal(t, 0, w.got("b:1", proto.Request_SELF))
	})
}

func TestClientsSpreadOverEquallyNearNodes(t *testing.T) {
	for _, noise := range []time.Duration{0, 30 * time.Millisecond} {
		withDistances(t, 0, 2, 2, func(t *testing.T, w *distantCluster) {
			w.noise = noise
			counts := w.choices(600)
			assert.T(t, min(counts["a:1"], counts["b:1"], counts["c:1"]) > 120, counts)
			assert.T(t, noise > 0 || w.countDials() == 600, w.countDials())
		})
	}
	withDistances(t, 70, 72, 140, func(t *testing.T, w *distantCluster) {
		counts := w.choices(200)
		assert.T(t, min(counts["a:1"], counts["b:1"]) > 60 && counts["c:1"] == 0, counts)
	})
}

// A client stays at a node that is as near as any. It looks for others only if that node is far.
func TestClientStaysAtNearNode(t *testing.T) {
	for trip, maxDials := range map[time.Duration]int{2: 1, 70: 150} {
		withDistances(t, trip, trip, trip-2, func(t *testing.T, w *distantCluster) {
			c := w.connect()
			defer c.Close()
			first := c.conns.Current()
			time.Sleep(10 * time.Minute)
			assert.T(t, first == c.conns.Current())
			assert.T(t, w.countDials() <= maxDials, w.countDials())
		})
	}
}

// The client goes to the next nearest node, and returns only when the nearest one works again.
func TestClientReturnsToNearNode(t *testing.T) {
	for range 10 {
		withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
			c := w.connect()
			defer c.Close()
			w.do("a:1", func(a *fakeMember) { a.refuse = true })
			w.cut("a:1")
			time.Sleep(minProbeInterval / 2)
			assert.Equal(t, "b:1", dialedAddr(c))
			second := c.conns.Current()

			w.do("a:1", refuseVerb(proto.Request_REV, proto.Response_OTHER, "no quorum"))
			w.do("a:1", func(a *fakeMember) { a.refuse = false })
			time.Sleep(3 * maxProbeInterval)
			assert.T(t, second == c.conns.Current())

			w.do("a:1", func(a *fakeMember) { a.answer = nil })
			time.Sleep(maxProbeInterval + time.Second)
			assert.Equal(t, "a:1", dialedAddr(c))
		})
	}
}

// A near node without a majority does not keep a client from the next nearest one.
func TestClientPassesNodeThatIsCutOff(t *testing.T) {
	for range 10 {
		withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
			w.do("a:1", refuseVerb(proto.Request_REV, proto.Response_OTHER, "no quorum"))
			c := w.connect()
			defer c.Close()
			time.Sleep(2 * minProbeInterval)
			assert.Equal(t, "b:1", dialedAddr(c))
		})
	}
}

// A client does not move to a node that is about to stop, or while its own node sends a list.
func TestClientDelaysMoveToNearNode(t *testing.T) {
	withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
		w.do("a:1", func(a *fakeMember) { a.refuse = true })
		c := w.connect()
		defer c.Close()
		time.Sleep(time.Second)
		c.conns.SetNodeAddr("b:1", "b:1")
		w.do("a:1", func(a *fakeMember) { a.refuse = false })
		time.Sleep(2 * maxProbeInterval)
		assert.Equal(t, "b:1", dialedAddr(c))

		w.do("b:1", ignoreVerb(proto.Request_WALK))
		ctx, endList := context.WithCancel(t.Context())
		go func() {
			for range c.Walk(ctx, "/**", At(1)) { // a future revision, so the list is not late
			}
		}()
		time.Sleep(time.Second)
		c.conns.SetNodeAddr("a:1", "a:1")
		time.Sleep(2 * maxProbeInterval)
		assert.Equal(t, "b:1", dialedAddr(c))

		endList()
		time.Sleep(maxProbeInterval + time.Second)
		assert.Equal(t, "a:1", dialedAddr(c))
	})
}

// A substitute for a near node that hangs is the next nearest one, although that node still accepts
// connections, also under another name.
func TestSubstituteIsAnotherNode(t *testing.T) {
	withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
		w.nodes["alias:1"] = w.nodes["a:1"]
		c := w.connect()
		defer c.Close()
		time.Sleep(time.Second)
		c.conns.ReplaceNodes(map[string]string{"a:1": "a:1", "b:1": "b:1", "c:1": "c:1"})
		w.do("a:1", func(a *fakeMember) { a.mute = true })
		before := w.got("a:1", proto.Request_SELF)

		c.conns.ReplaceGivenAddrs([]string{"alias:1"})
		assert.Equal(t, nil, c.Nop(t.Context()))
		assert.Equal(t, "b:1", dialedAddr(c))
		assert.Equal(t, before, w.got("a:1", proto.Request_SELF))
	})
}

// atSecondNearest returns a client at b:1. The nearer a:1 works again from now on.
func (w *distantCluster) atSecondNearest() *Client {
	w.do("a:1", func(a *fakeMember) { a.refuse = true })
	c := w.connect()
	w.do("a:1", func(a *fakeMember) { a.refuse = false })
	return c
}

// A journal may take long to answer, and that of the near node may not go back so far.
func TestClientStaysWhileJournalIsRead(t *testing.T) {
	for _, read := range []func(context.Context, *Client){
		func(ctx context.Context, c *Client) { c.Get(ctx, "/f", Past(1)) },
		func(ctx context.Context, c *Client) { c.RevAt(ctx, time.Now()) },
		func(ctx context.Context, c *Client) { c.LastChange(ctx, "/f") },
	} {
		withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
			c := w.atSecondNearest()
			defer c.Close()
			w.do("b:1", func(b *fakeMember) {
				b.answer = func(q *proto.Request) []*proto.Response {
					if q.GetPast() || q.Time != nil {
						return []*proto.Response{}
					}
					return nil
				}
			})
			ctx, endRead := context.WithCancel(t.Context())
			go read(ctx, c)
			time.Sleep(2 * maxProbeInterval)
			assert.Equal(t, "b:1", dialedAddr(c))

			endRead()
			time.Sleep(maxProbeInterval + time.Second)
			assert.Equal(t, "a:1", dialedAddr(c))
		})
	}
}

// A near node that has just started has no earlier history. So a quiet watch continues there from
// the present, also without the questions of Config.Keepalive.
func TestQuietWatchMovesFromThePresent(t *testing.T) {
	withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
		w.keepalive = -1
		c := w.atSecondNearest()
		defer c.Close()
		w.do("b:1", func(b *fakeMember) {
			b.answer = func(q *proto.Request) []*proto.Response {
				if q.GetVerb() != proto.Request_PROGRESS {
					return nil
				}
				return []*proto.Response{eventFor(q, 3, "", "", 50)}
			}
		})
		var from int64
		w.do("a:1", func(a *fakeMember) {
			a.answer = func(q *proto.Request) []*proto.Response {
				if q.GetPath() == "/quiet*" {
					from = q.GetRev()
				}
				return nil
			}
		})
		go c.Wait(t.Context(), "/quiet*", 1)
		time.Sleep(2 * maxProbeInterval)
		w.do("a:1", func(*fakeMember) { assert.Equal(t, int64(51), from) })
	})
}

// A net.Dialer divides the time until the deadline among the addresses of a name. Without one it
// would wait for the first address alone.
func TestDialContextHasDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if end, _ := ctx.Deadline(); time.Until(end) != answerTimeout {
				t.Error("the deadline is", end)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		_, err := cfg.Dial(t.Context(), "a:1,b:1")
		assert.Equal(t, 2, strings.Count(fmt.Sprint(err), "no answer within 5s"), err)
	})
}

// An idle client learns of a sickness by its regular questions, and a new one in its handshake.
func TestClientsAvoidSickNode(t *testing.T) {
	withDistances(t, 1, 1, 1, func(t *testing.T, w *distantCluster) {
		c := w.connect()
		defer c.Close()
		sick := dialedAddr(c)
		w.do(sick, func(a *fakeMember) { a.sick = true })
		time.Sleep(2 * DefaultKeepalive)
		assert.NotEqual(t, sick, dialedAddr(c))
		assert.Equal(t, 0, w.choices(50)[sick])
	})
}

func TestClientsPreferSickNodeToFarOnes(t *testing.T) {
	withDistances(t, 0, 20, 70, func(t *testing.T, w *distantCluster) {
		w.do("a:1", func(a *fakeMember) { a.sick = true })
		c := w.connect()
		defer c.Close()
		time.Sleep(time.Minute)
		assert.Equal(t, "a:1", dialedAddr(c))
		assert.Equal(t, 0, w.got("b:1", proto.Request_SELF))
	})
}
