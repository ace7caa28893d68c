package netenv

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"syscall"
)

// Network is a TCP network in memory. All its addresses are those of one host. The zero value is
// ready to use.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener // by their ports
	lastPort  int
}

// maxBacklog is how many connections a listener keeps that are not accepted yet.
const maxBacklog = 1024

// Listen returns a listener. For port 0 it chooses a free port.
func (n *Network) Listen(addr string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if port == "0" {
		n.lastPort++
		port = strconv.Itoa(n.lastPort)
	}
	if n.listeners[port] != nil {
		return nil, fmt.Errorf("listen tcp %s: %w", addr, syscall.EADDRINUSE)
	}
	if n.listeners == nil {
		n.listeners = make(map[string]*listener)
	}

	l := &listener{
		network: n,
		port:    port,
		addr:    address(net.JoinHostPort(host, port)),
		backlog: make(chan net.Conn, maxBacklog),
	}
	n.listeners[port] = l
	return l, nil
}

func (n *Network) dial(addr string) (net.Conn, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastPort++
	l := n.listeners[port]
	if l == nil || len(l.backlog) == maxBacklog {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", addr, syscall.ECONNREFUSED)}
	}
	mine, other := newPair(address(fmt.Sprint("127.0.0.1:", n.lastPort)), l.addr)
	l.backlog <- other
	return mine, nil
}

// address is a net.Addr. It has the same text as that of a TCP connection.
type address string

// Network implements net.Addr.
func (a address) Network() string { return "tcp" }

// String implements net.Addr.
func (a address) String() string { return string(a) }

type listener struct {
	network *Network
	port    string
	addr    address
	backlog chan net.Conn // written and closed under the network's mutex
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
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.port] != l {
		return errors.New("closed twice")
	}
	delete(l.network.listeners, l.port)
	close(l.backlog)
	for c := range l.backlog {
		c.Close()
	}
	return nil
}
