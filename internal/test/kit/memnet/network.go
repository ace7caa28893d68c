// Package memnet is a TCP network in memory, for tests in the virtual time of testing/synctest.
//
// A Network alone acts as one host without faults. For faults, add hosts, and start processes on
// them. Both a Network and a Process are a netenv.Env.
//
// As with TCP, a connection loses no bytes and keeps their order. While the way is cut, bytes wait,
// and they arrive as soon as it is open again: there is no backoff between retransmissions.
package memnet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/wait"
)

// Network connects hosts. The zero value is ready to use.
type Network struct {
	// Seed determines the jitter and the losses of routes. Set it before the first route.
	Seed uint64

	mu       sync.Mutex // for everything in the network
	hosts    map[string]*Host
	local    *Process // of the host that has all addresses which no other host has
	cuts     map[way]bool
	routes   map[way]Route
	draws    map[way]*rand.Rand // one for each route, so that traffic on the others does not affect it
	conns    map[*conn]bool     // the ends of all connections that can still carry something
	dialing  map[chan struct{}]bool
	lastPort int // that a listener got for port 0
	accepted int // how many connections were made
}

// way is one direction between two hosts.
type way struct{ from, to *Host }

// firstFreePort is the first choice for port 0. Tests use low ports for nodes that are absent.
const firstFreePort = 10000

// Connections come from these ports, in turn.
const firstDialPort, dialPorts = 32768, 32768

// maxBacklog is how many connections a listener keeps that are not accepted yet.
const maxBacklog = 1024

// localProcess returns the process that Listen and Dial of the Network use.
func (n *Network) localProcess() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.init()
	return n.local
}

func (n *Network) init() {
	if n.local != nil {
		return
	}
	n.hosts, n.cuts = make(map[string]*Host), make(map[way]bool)
	n.routes, n.draws = make(map[way]Route), make(map[way]*rand.Rand)
	n.conns, n.dialing = make(map[*conn]bool), make(map[chan struct{}]bool)
	n.local = &Process{host: newHost(n, "127.0.0.1")}
}

// Listen implements netenv.Env. For port 0 it chooses a free port.
func (n *Network) Listen(addr string) (net.Listener, error) { return n.localProcess().Listen(addr) }

// Dial implements netenv.Env.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.localProcess().Dial(ctx, addr)
}

// WallTime implements netenv.Env.
func (n *Network) WallTime() time.Time { return time.Now() }

// ClockRate implements netenv.Env.
func (n *Network) ClockRate() int64 { return 100 }

// Cut lets nothing pass from one host to another. The other direction stays as it is.
func (n *Network) Cut(from, to *Host) { n.change(func() { n.cuts[way{from, to}] = true }) }

// Reconnect ends all cuts.
func (n *Network) Reconnect() { n.change(func() { clear(n.cuts) }) }

// change calls do under the mutex. Then everything that has waited for a fault to end tries again.
func (n *Network) change(do func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do()
	for c := range n.conns {
		c.out.release()
	}
	for retry := range n.dialing {
		close(retry)
	}
	clear(n.dialing)
}

// isOpen reports whether packets pass from one host to another.
func (n *Network) isOpen(from, to *Host) bool { return !from.off && !to.off && !n.cuts[way{from, to}] }

// Host returns the host on which the process runs.
func (p *Process) Host() *Host { return p.host }

// Listen implements netenv.Env. For port 0 it chooses a free port.
func (p *Process) Listen(addr string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}

	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if port == "0" {
		n.lastPort = max(n.lastPort+1, firstFreePort)
		port = strconv.Itoa(n.lastPort)
	}
	switch {
	case p.killed:
		return nil, errKilled
	case p.host.listeners[port] != nil:
		return nil, fmt.Errorf("listen tcp %s: %w", addr, syscall.EADDRINUSE)
	}

	l := &listener{
		owner:   p,
		port:    port,
		addr:    address(net.JoinHostPort(host, port)),
		backlog: make(chan *conn, maxBacklog),
	}
	p.host.listeners[port] = l
	return l, nil
}

// Dial implements netenv.Env. It waits while the other host cannot be reached, or cannot answer.
func (p *Process) Dial(ctx context.Context, addr string) (net.Conn, error) {
	for p.host.network.awaitDialTrips(ctx, p.host, addr) {
		c, retry, err := p.tryDial(addr)
		switch {
		case err != nil:
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", addr, err)}
		case c != nil:
			return c, nil
		}
		if !wait.ForChange(ctx, retry, 0) {
			break
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", addr, ctx.Err())}
}

// tryDial returns a connection, an error, or a channel that is closed when another attempt may end
// differently.
func (p *Process) tryDial(addr string) (c *conn, retry chan struct{}, err error) {
	ip, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}

	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.hosts[ip]
	if to == nil {
		to = n.local.host
	}
	if p.killed {
		return nil, nil, errKilled
	}
	if p.paused || !n.isOpen(p.host, to) || !n.isOpen(to, p.host) {
		retry = make(chan struct{})
		n.dialing[retry] = true
		return nil, retry, nil
	}

	l := to.listeners[port]
	if l == nil || len(l.backlog) == maxBacklog {
		return nil, nil, syscall.ECONNREFUSED
	}
	// A test may make more connections than there are ports.
	from := address(fmt.Sprint(p.host.ip, ":", firstDialPort+n.accepted%dialPorts))
	n.accepted++
	mine, other := newPair(p, l.owner, from, l.addr)
	l.backlog <- other
	return mine, nil, nil
}

// address is a net.Addr. It has the same text as that of a TCP connection.
type address string

// Network implements net.Addr.
func (a address) Network() string { return "tcp" }

// String implements net.Addr.
func (a address) String() string { return string(a) }

type listener struct {
	owner   *Process
	port    string
	addr    address
	backlog chan *conn // written and closed under the network's mutex
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }

// Close implements net.Listener. It ends the connections that were not accepted.
func (l *listener) Close() error {
	host := l.owner.host
	host.network.mu.Lock()
	defer host.network.mu.Unlock()
	if host.listeners[l.port] != l {
		return errors.New("closed twice")
	}
	l.close()
	return nil
}

func (l *listener) close() {
	delete(l.owner.host.listeners, l.port)
	close(l.backlog)
	for c := range l.backlog {
		c.close()
	}
}
