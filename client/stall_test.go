package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// network connects clients to nodes through proxies. A proxy can stop forwarding, as if the node
// was stopped or all packets were lost.
type network struct {
	t *testing.T

	mu      sync.Mutex
	proxies map[string]*proxy // by the node's address
}

type proxy struct {
	net.Listener
	to string

	mu    sync.Mutex
	stall chan struct{} // closed to continue; nil while the proxy forwards
	conns []net.Conn
}

func newNetwork(t *testing.T) *network {
	n := &network{t: t, proxies: make(map[string]*proxy)}
	t.Cleanup(func() {
		for addr, p := range n.proxies {
			n.resume(addr)
			p.close()
		}
	})
	return n
}

// dial is for Config.DialContext.
func (n *network) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return virtual.Dialer(n.t)(ctx, network, n.proxy(addr).Addr().String())
}

func (n *network) proxy(addr string) *proxy {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.proxies[addr]
	if p == nil {
		l, err := netenv.Listen(virtual.Context(n.t), "127.0.0.1:0")
		if err != nil {
			n.t.Fatal(err)
		}
		p = &proxy{Listener: l, to: addr}
		n.proxies[addr] = p
		go p.serve(n.t)
	}
	return p
}

func (n *network) stall(addr string) {
	p := n.proxy(addr)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stall == nil {
		p.stall = make(chan struct{})
	}
}

func (n *network) resume(addr string) {
	p := n.proxy(addr)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stall != nil {
		close(p.stall)
		p.stall = nil
	}
}

func (p *proxy) serve(t *testing.T) {
	for {
		in, err := p.Accept()
		if err != nil {
			return
		}
		out, err := virtual.Dialer(t)(context.Background(), "tcp", p.to)
		if err != nil {
			in.Close()
			continue
		}
		p.mu.Lock()
		p.conns = append(p.conns, in, out)
		p.mu.Unlock()
		go p.pass(in, out)
		go p.pass(out, in)
	}
}

// pass forwards until either end closes, also while it is stalled: the end of
// a connection is held back like all else.
func (p *proxy) pass(from, to net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		p.mu.Lock()
		stall := p.stall
		p.mu.Unlock()
		if stall != nil {
			<-stall
		}
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				break
			}
		}
		if err != nil {
			break
		}
	}
	from.Close()
	to.Close()
}

func (p *proxy) close() {
	p.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, nc := range p.conns {
		nc.Close()
	}
}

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
		poll.Until(t, "the client went elsewhere", func() bool { return c.conns.current.Load().id != its.ID })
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
