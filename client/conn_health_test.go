package client

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// A watch or WAIT without changes for a while can continue at a node that joined in the meantime.
func TestQuietWatchOutlivesItsNode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := []*testNode{startNode(t, steadyConfig())}
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		w, err := c.Watch(t.Context(), "/config/**", 0)
		assert.Equal(t, nil, err)
		waited := make(chan Event, 1)
		first, err := c.Set(shortContext(t), "/config/a", Missing, nil)
		assert.Equal(t, nil, err)
		go func() {
			ev, err := c.Wait(t.Context(), "/config/*", first+1)
			assert.Equal(t, nil, err)
			waited <- ev
		}()
		ev, err := w.Next()
		assert.T(t, err == nil && ev.Rev == first, ev, err)

		for range 5 {
			_, err := c.Set(shortContext(t), "/elsewhere", Clobber, nil)
			assert.Equal(t, nil, err)
		}
		for _, slot := range []string{"/ctl/cal/1", "/ctl/cal/2"} {
			nodes = append(nodes, startNode(t, steadyConfig(), nodes[0].Started.Addr))
			_, err := c.Set(shortContext(t), slot, Missing, nil)
			assert.Equal(t, nil, err)
		}
		for _, r := range nodes {
			poll.Until(t, "all are members", r.Writable)
		}
		waitForNodes(t, c, 3)
		first = max(nodes[1].Store.FirstKept(), nodes[2].Store.FirstKept())
		poll.Until(t, "the watch is known to be done with what the new nodes do not have", func() bool {
			return w.stream.Inspect().NextRev > first
		})
		assert.Equal(t, nodes[0].Started.Addr, c.Addr())
		nodes[0].Kill(t)
		rev, err := nodes[1].pinnedClient(t).Set(shortContext(t), "/config/b", Missing, nil)
		assert.Equal(t, nil, err)
		ev, err = w.Next()
		assert.T(t, err == nil && ev.Rev == rev && ev.Path == "/config/b", ev, err)
		ev = <-waited
		assert.T(t, ev.Rev == rev, ev)
	})
}

// slowLink forwards connections to an address, at most rate bytes a second in
// either direction. It returns its own address.
func slowLink(t *testing.T, to string, rate int) (addr string) {
	return relay.ForTest(t, relay.Config{Target: to, Wrap: func(client, node net.Conn) (net.Conn, net.Conn, error) {
		return throttledConn{client, rate}, throttledConn{node, rate}, nil
	}}).Addr()
}

// throttledConn reads rate bytes a second, in steps of at most 20 ms.
type throttledConn struct {
	net.Conn
	rate int
}

func (c throttledConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), c.rate/50)])
	time.Sleep(time.Duration(n) * time.Second / time.Duration(c.rate))
	return n, err
}

// Large values get through a slow network, though each takes longer than a node
// may be silent.
func TestSlowNetwork(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startNode(t, steadyConfig())
		addr := slowLink(t, n.Started.Addr, 1<<20)
		c := dialClient(t, Config{Pinned: true, Keepalive: 250 * time.Millisecond}, addr)
		big := make([]byte, proto.MaxValue-100)
		begun := time.Now()
		_, err := c.Set(shortContext(t), "/big", Missing, big)
		assert.Equal(t, nil, err)
		v, _, err := c.Get(shortContext(t), "/big")
		assert.Equal(t, nil, err)
		assert.Equal(t, len(big), len(v))
		assert.T(t, time.Since(begun) > time.Second, "it was slow")
	})
}

// A node that takes nothing more of a large value is left, too.
func TestSilentNodeAmidLargeValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		c := w.client(w.config(), "a:1")
		synctest.Wait()
		w.do("a:1", func(a *fakeMember) { a.mute = true })
		begun := time.Now()
		_, err := c.Set(t.Context(), "/big", Missing, make([]byte, proto.MaxValue-100))
		assert.T(t, errors.Is(err, ErrLost), err)
		took := time.Since(begun)
		most := maxSilent*DefaultKeepalive + proto.MaxValue*time.Second/slowest
		assert.T(t, took > maxSilent*DefaultKeepalive && took <= most, took)
		c.Close()
	})
}

// At a node with many clients, renewals replace the signs of life and the checks of the majority.
// They take the questions for the progress along, so nothing else wakes the node.
func TestRenewalsReplaceChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.do("a:1", namesSpread(500))
		c := w.client(w.config(), "a:1")
		defer c.Close()
		s := bareSession(t, c, proto.DefaultLease)
		alone := 0
		renewFor := func(d time.Duration) (checks, queries int) {
			checks, queries = w.got("a:1", proto.Request_REV), w.got("a:1", proto.Request_PROGRESS)
			for range d / renewAfter(proto.DefaultLease) {
				assert.Equal(t, nil, s.renewOn(t.Context(), c.conns.Current()))
				asked := w.got("a:1", proto.Request_PROGRESS)
				time.Sleep(renewAfter(proto.DefaultLease))
				alone += w.got("a:1", proto.Request_PROGRESS) - asked
			}
			return w.got("a:1", proto.Request_REV) - checks, w.got("a:1", proto.Request_PROGRESS) - queries
		}
		time.Sleep(DefaultKeepalive / 4) // between two ticks
		renewFor(10 * time.Second)
		alone = 0
		checks, queries := renewFor(time.Minute)
		assert.Equal(t, 0, alone)
		assert.Equal(t, 0, checks)
		assert.Equal(t, 60/checkEvery, queries)

		before := w.got("a:1", proto.Request_REV)
		time.Sleep(2 * checkEvery * DefaultKeepalive)
		assert.T(t, w.got("a:1", proto.Request_REV) > before, "without renewals the checks return")
	})
}
