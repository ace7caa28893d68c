package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/load"
)

// This file limits connections and calls by the rules of a node's own port: see api.Limits. A
// connection is pending until a call has passed the login, so strangers cannot keep clients out.
//
// Neither etcd nor release 1.1.0 has such limits. So the node's own flags do not apply here, and
// the defaults are near what a machine can serve at all.

const (
	defaultMaxWatches = 10_000_000

	maxStrangers  = 1024 // pending connections, in addition to the free places. The oldest one makes room
	openCalls     = 100  // calls in progress that each connection may always have
	ownFiles      = 128  // file descriptors for the program itself, mostly for its connections to nodes
	strangerShare = 100  // pending connections get further calls up to -max-watches divided by this
)

// portLimits are the flags -max-clients, -max-clients-host and -max-watches. 0 is the default.
type portLimits struct{ clients, hostClients, watches int }

// port accepts the connections of etcd's clients, and counts their load.
type port struct {
	net.Listener
	limits *api.Limits
	load   load.Table
	byID   sync.Map // each open *portConn
	lastID atomic.Int64

	// Calls in progress beyond openCalls, of all connections. Streams and waits for locks can last
	// as long as watches, so the limit is the same.
	extraCalls    atomic.Int64
	maxExtraCalls int64
}

// newPort returns a port that owns l.
func newPort(l net.Listener, most portLimits) *port {
	cfg := most.config(api.OpenFiles())
	return &port{Listener: l, maxExtraCalls: int64(cfg.Watches), limits: api.NewLimits(cfg)}
}

// config returns the limits of a process that can open so many files.
func (p portLimits) config(files int) api.LimitsConfig {
	reserve := max(1, min(ownFiles, files/32))
	clients := min(cmp.Or(p.clients, math.MaxInt), files-2*reserve)
	return api.LimitsConfig{
		Clients:     clients,
		HostClients: cmp.Or(p.hostClients, math.MaxInt),
		Watches:     cmp.Or(p.watches, defaultMaxWatches),
		ConnWatches: math.MaxInt,
		Strangers:   min(maxStrangers, files-reserve-clients),
	}
}

// Accept implements net.Listener.
func (p *port) Accept() (net.Conn, error) {
	nc, err := p.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &portConn{Conn: nc, port: p, id: strconv.FormatInt(p.lastID.Add(1), 10), from: nc.RemoteAddr().String()}
	from, _ := netip.ParseAddrPort(c.from) // it is that of TCP
	c.host = from.Addr().Unmap()
	p.byID.Store(c.id, c)
	p.load.Add(&c.meter, c.from)
	p.limits.AddPending(api.TCP, c)
	return c, nil
}

// senderField is the metadata in which the JSON API passes on the id of its client's connection.
// That selects the certificate, so an address would not do: two connections can have the same one.
const senderField = "doozer-sender"

// connOf returns the connection by which a call has arrived, or nil if that has ended.
func (p *port) connOf(ctx context.Context) *portConn {
	sender, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	addr, ok := sender.Addr.(connAddr)
	if ok {
		return addr.conn
	}

	passed := metadata.ValueFromIncomingContext(ctx, senderField)
	if sender.Addr.Network() != "bufconn" || len(passed) == 0 {
		return portConnIn(ctx)
	}
	found, _ := p.byID.Load(passed[len(passed)-1]) // the client's own headers come first
	c, _ := found.(*portConn)
	return c
}

// portConnOf returns the connection from port.Accept that c wraps.
func portConnOf(c net.Conn) *portConn { return c.RemoteAddr().(connAddr).conn }

type portConnKey struct{}

// withPortConn returns the context for the HTTP requests of a connection.
func withPortConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, portConnKey{}, portConnOf(c))
}

// portConnIn returns the connection of an HTTP request, or nil for another context.
func portConnIn(ctx context.Context) *portConn {
	c, _ := ctx.Value(portConnKey{}).(*portConn)
	return c
}

// portConn is the connection of a client.
type portConn struct {
	net.Conn
	port  *port
	id    string
	from  string // host:port
	host  netip.Addr
	meter load.Meter
	calls atomic.Int64 // in progress

	certified certifiedUser // does not change after the TLS handshake

	mu       sync.Mutex // orders admit and Close
	admitted atomic.Bool
	closed   bool
}

// connAddr is a remote address that leads to its connection. So a call by gRPC needs no lookup.
type connAddr struct {
	net.Addr
	conn *portConn
}

// RemoteAddr implements net.Conn.
func (c *portConn) RemoteAddr() net.Addr { return connAddr{c.Conn.RemoteAddr(), c} }

// Read implements net.Conn.
func (c *portConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.meter.Received.Add(int64(n))
	return n, err
}

// Write implements net.Conn.
func (c *portConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.meter.Sent.Add(int64(n))
	return n, err
}

// CloseWrite closes the sending half, for awaitEnd.
func (c *portConn) CloseWrite() error {
	half, ok := c.Conn.(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	return half.CloseWrite()
}

// Evict implements api.Pending.
func (c *portConn) Evict() { c.Close() }

// Close implements net.Conn.
func (c *portConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && c.admitted.Load() {
		c.port.limits.ReleaseClient(c.host)
	}
	c.closed = true
	c.port.limits.RemovePending(api.TCP, c)
	c.port.byID.Delete(c.id)
	c.port.load.Remove(&c.meter)
	return c.Conn.Close()
}

// admit makes the connection a client, unless it is one. The error matches api.ErrFull.
func (c *portConn) admit() error {
	if c.admitted.Load() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.admitted.Load() {
		return nil
	}
	err := c.port.limits.AdmitClient(c, c.host, api.Ordinary)
	c.admitted.Store(err == nil)
	return err
}

var errManyCalls = fmt.Errorf("too many calls are in progress (-max-watches): %w", api.ErrFull)

// beginCall counts a call in progress. endCall has to follow, also after an error.
func (c *portConn) beginCall() error {
	if c.calls.Add(1) <= openCalls {
		return nil
	}
	limit := c.port.maxExtraCalls
	if !c.admitted.Load() {
		limit /= strangerShare
	}
	if c.port.extraCalls.Add(1) > limit {
		return errManyCalls
	}
	return nil
}

func (c *portConn) endCall() {
	if c.calls.Add(-1) >= openCalls {
		c.port.extraCalls.Add(-1)
	}
}
