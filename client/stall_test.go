package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// network connects clients to nodes through relays. A relay can stall, as if the node was stopped
// or all packets were lost.
type network struct {
	t *testing.T

	mu     sync.Mutex
	relays map[string]*relay.Relay // by the node's address
}

// newNetwork returns a network that outlasts the clients that the test dials afterwards.
func newNetwork(t *testing.T) *network {
	n := &network{t: t, relays: make(map[string]*relay.Relay)}
	t.Cleanup(func() {
		for _, r := range n.relays {
			r.Close()
		}
	})
	return n
}

// dial is for Config.DialContext.
func (n *network) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return virtual.Dialer(n.t)(ctx, network, n.relayTo(addr).Addr())
}

func (n *network) relayTo(addr string) *relay.Relay {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.relays[addr] == nil {
		r, err := relay.Start(virtual.Context(n.t), relay.Config{Target: addr})
		assert.Equal(n.t, nil, err)
		n.relays[addr] = r
	}
	return n.relays[addr]
}

func (n *network) stall(addr string)  { n.relayTo(addr).Stall() }
func (n *network) resume(addr string) { n.relayTo(addr).Resume() }

// Nodes stall one after the other and come back. The guarantees are the same as when they are
// killed.
func TestStallUnderFire(t *testing.T) {
	nodes := startFireCluster(t)
	net := newNetwork(t)
	c := dialClient(t, Config{Keepalive: 100 * time.Millisecond, DialContext: net.dial}, nodes[0].Started.Addr)
	waitForNodes(t, c, 3)
	scribe := nodes[0].pinnedClient(t)
	f := newFire(t, scribe)
	f.through("c", c, 8)

	for range 3 {
		f.goesOn(200)
		its, _ := nodeOf(t, c, nodes)
		net.stall(its.Started.Addr)
		poll.Until(t, "the client went elsewhere", func() bool { return c.conns.Current().Inspect().NodeID != its.ID })
		f.goesOn(200)
		net.resume(its.Started.Addr)
	}
	f.verify(scribe)
	c.Close()
}

// All nodes stall: contexts end calls, and Close does not wait for anybody.
func TestAllStalled(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		net := newNetwork(t)
		c := dialClient(t, Config{Keepalive: 50 * time.Millisecond, DialContext: net.dial}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		w, err := c.Watch(t.Context(), "/none", 0)
		assert.Equal(t, nil, err)
		for _, r := range nodes {
			net.stall(r.Started.Addr)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		_, _, err = c.Get(ctx, "/a")
		assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		c.Close()
		_, err = w.Next()
		assert.T(t, errors.Is(err, ErrClosed), err)
		noneLeft(t)
	})
}
