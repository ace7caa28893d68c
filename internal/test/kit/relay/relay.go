// Package relay forwards TCP connections, so that a test can break them without root privileges. It
// works on the real network, and on that of package virtual.
package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// Config describes a relay. It needs Target or Dial. An error of Dial or Wrap closes the client's
// connection.
type Config struct {
	Addr   string // where the relay listens; by default at a free port of 127.0.0.1
	Target string // the server's address

	// Dial connects to a server for a new client, in place of Target.
	Dial func(client net.Conn) (server net.Conn, err error)

	// Wrap replaces both ends of a new connection, to watch or change its bytes.
	Wrap func(client, server net.Conn) (newClient, newServer net.Conn, err error)
}

// Relay forwards the connections at its address. Its methods are safe for concurrent use.
type Relay struct {
	cfg      Config
	listener net.Listener
	cancel   context.CancelFunc

	mu         sync.Mutex
	target     string
	resumed    chan struct{} // closed at the end of a stall; nil without one
	isRefusing bool
	open       map[net.Conn]context.CancelFunc // ends the connection of each client
}

// To starts a relay to an address, which runs until the test ends.
func To(t testing.TB, target string) *Relay {
	t.Helper()
	return ForTest(t, Config{Target: target})
}

// ForTest starts a relay on the test's network, which runs until the test ends.
func ForTest(t testing.TB, cfg Config) *Relay {
	t.Helper()
	r, err := Start(virtual.Context(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

// Start starts a relay on the network of ctx. It outlives ctx, because clients still need it during
// a test's cleanup. The caller must close it.
func Start(ctx context.Context, cfg Config) (*Relay, error) {
	if (cfg.Target == "") == (cfg.Dial == nil) {
		return nil, errors.New("start a relay: set either Target or Dial")
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l, err := netenv.Listen(ctx, cmp.Or(cfg.Addr, "127.0.0.1:0"))
	if err != nil {
		cancel()
		return nil, fmt.Errorf("start a relay: %w", err)
	}

	r := &Relay{cfg: cfg, listener: l, cancel: cancel, target: cfg.Target, open: map[net.Conn]context.CancelFunc{}}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go r.serve(ctx, client)
		}
	}()
	return r, nil
}

// Addr returns the address for clients.
func (r *Relay) Addr() string { return r.listener.Addr().String() }

// Stall holds back bytes, new connections and the ends of connections until Resume, as TCP does
// while all packets are lost.
func (r *Relay) Stall() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resumed == nil {
		r.resumed = make(chan struct{})
	}
}

// Refuse closes all connections, and each new one until Resume.
func (r *Relay) Refuse() {
	r.mu.Lock()
	r.isRefusing = true
	r.mu.Unlock()
	r.Disconnect()
}

// Resume ends Stall and Refuse.
func (r *Relay) Resume() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.resumed != nil {
		close(r.resumed)
	}
	r.resumed, r.isRefusing = nil, false
}

// Disconnect closes all connections, and drops the bytes that a stall holds. New connections work.
func (r *Relay) Disconnect() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for client, end := range r.open {
		end()
		client.Close()
	}
}

// MoveTo closes all connections, and leads new ones to another target.
func (r *Relay) MoveTo(target string) {
	r.mu.Lock()
	r.target = target
	r.mu.Unlock()
	r.Disconnect()
}

// StopListening frees the relay's address. Open connections continue.
func (r *Relay) StopListening() { r.listener.Close() }

// Close frees the relay's address, and closes all connections.
func (r *Relay) Close() {
	r.StopListening()
	r.cancel()
	r.Disconnect()
}

// serve forwards one connection until both directions have ended.
func (r *Relay) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	ctx, end := context.WithCancel(ctx)
	defer end()

	r.mu.Lock()
	r.open[client] = end
	target, isRefusing := r.target, r.isRefusing
	r.mu.Unlock()
	defer r.forget(client)
	if isRefusing || !r.awaitResume(ctx) {
		return
	}

	server, err := r.dial(ctx, client, target)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { server.Close() })
	near, far := client, server
	if r.cfg.Wrap != nil {
		if near, far, err = r.cfg.Wrap(client, server); err != nil {
			return
		}
		defer near.Close()
		defer far.Close()
	}

	var answers sync.WaitGroup
	answers.Go(func() { r.forward(ctx, near, far) })
	r.forward(ctx, far, near)
	answers.Wait()
}

func (r *Relay) forget(client net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, client)
}

func (r *Relay) dial(ctx context.Context, client net.Conn, target string) (net.Conn, error) {
	if r.cfg.Dial != nil {
		return r.cfg.Dial(client)
	}
	return netenv.Dial(ctx, "tcp", target)
}

// awaitResume waits for the end of a stall, and reports whether the connection is still open.
func (r *Relay) awaitResume(ctx context.Context) bool {
	r.mu.Lock()
	resumed := r.resumed
	r.mu.Unlock()
	if resumed != nil {
		select {
		case <-resumed:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// forward copies the bytes of one direction, and then their end.
func (r *Relay) forward(ctx context.Context, to, from net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if !r.awaitResume(ctx) {
			return
		}
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return // the other direction still forwards that side's last bytes
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			_ = closeWrite(to) // the other direction notices a failure
			return
		case err != nil:
			to.Close()
			return
		}
	}
}

// closeWrite closes the sending half of a connection, or all of one that has no halves.
func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

// Tap returns a connection for Config.Wrap that calls see after each read, also the last one. The
// relay holds the bytes back until see returns.
func Tap(c net.Conn, see func(read []byte)) net.Conn { return tapped{c, see} }

type tapped struct {
	net.Conn
	see func([]byte)
}

func (c tapped) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.see(p[:n])
	return n, err
}

func (c tapped) CloseWrite() error { return closeWrite(c.Conn) }
