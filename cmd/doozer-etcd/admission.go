package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/load"
)

// This file limits connections and calls in the same way as a node's own port: see api.Limits. A
// connection is pending, and does not count as a client, until one of its calls has been authenticated.
// So unauthenticated connections ("strangers") cannot keep clients out.
//
// etcd has no such limits. So the node's own flags do not apply here, and the defaults are close to the
// most that a machine can serve.

const (
	defaultMaxWatches = 10_000_000

	// maxStrangers is how many unauthenticated connections may be open in addition to the unused client
	// slots. Beyond that, the oldest such connection is closed.
	maxStrangers = 1024
	openCalls    = 100 // calls in progress that each connection may always have
	ownFiles     = 128 // file descriptors for the program itself, mostly for its connections to nodes
	// strangerShare limits unauthenticated connections. Such a connection may have more than openCalls
	// calls only while port.extraCalls <= port.maxExtraCalls / strangerShare.
	strangerShare = 100
)

// portLimits are the flags -max-clients, -max-clients-host and -max-watches, and the bytes that clients may
// make the process keep. 0 selects a default.
type portLimits struct{ clients, hostClients, watches, memory int }

// port accepts the connections of etcd's clients, and counts their load.
type port struct {
	net.Listener
	limits *api.Limits
	load   load.Table

	jsonCalls sync.Map // maps the ID of each call of the JSON API to its *jsonCall
	lastID    atomic.Int64

	readers sync.Map // its keys are the *portConn values with unsent responses

	// extraCalls counts the calls in progress beyond each connection's allowance of openCalls, summed
	// over all connections. Its limit, maxExtraCalls, equals -max-watches, since streams and waits for
	// locks can last as long as watches.
	extraCalls    atomic.Int64
	maxExtraCalls int64
}

// newPort returns a port that owns l.
func newPort(l net.Listener, most portLimits) *port {
	cfg := most.config(api.OpenFiles())
	return &port{Listener: l, maxExtraCalls: int64(cfg.Watches), limits: api.NewLimits(cfg)}
}

// config returns the limits to enforce. files is the process's limit on open file descriptors.
func (p portLimits) config(files int) api.LimitsConfig {
	reserve := max(1, min(ownFiles, files/32))
	clients := min(cmp.Or(p.clients, math.MaxInt), files-2*reserve)
	return api.LimitsConfig{
		Clients:     clients,
		HostClients: cmp.Or(p.hostClients, math.MaxInt),
		Watches:     cmp.Or(p.watches, defaultMaxWatches),
		ConnWatches: math.MaxInt,
		Memory:      cmp.Or(p.memory, memoryForClients()),
		Strangers:   min(maxStrangers, files-reserve-clients),
	}
}

// Accept implements net.Listener.
func (p *port) Accept() (net.Conn, error) {
	nc, err := p.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &portConn{Conn: nc, port: p, from: nc.RemoteAddr().String()}
	from, _ := netip.ParseAddrPort(c.from) // a TCP address always parses
	c.host = from.Addr().Unmap()
	c.reads = reads.NewConn(&c.memory, p.limits.Most().Memory, c.setUnsent)
	p.load.Add(&c.meter, c.from)
	p.limits.AddPending(api.TCP, c)
	return c, nil
}

// senderField is the gRPC metadata key under which the JSON API passes on the ID of a call, which leads
// to its client's connection. The connection determines the client's certificate. A remote address could
// not replace the ID, since two connections can have the same address.
const senderField = "doozer-sender"

// connOf returns the client connection on which a call arrived, or nil if the connection is no longer
// known. json is set for a call of the JSON API.
func (p *port) connOf(ctx context.Context) (conn *portConn, json *jsonCall) {
	sender, ok := peer.FromContext(ctx)
	if !ok {
		return nil, nil
	}
	addr, ok := sender.Addr.(connAddr)
	if ok {
		return addr.conn, nil
	}

	passed := metadata.ValueFromIncomingContext(ctx, senderField)
	if sender.Addr.Network() != "bufconn" || len(passed) == 0 {
		return portConnIn(ctx), nil
	}
	// Only the last value is from the JSON API itself. Earlier values come from the client's headers.
	found, ok := p.jsonCalls.Load(passed[len(passed)-1])
	if !ok {
		return nil, nil
	}
	json = found.(*jsonCall)
	return json.conn, json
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
	from  string // the client's address, as host:port
	host  netip.Addr
	meter load.Meter
	calls atomic.Int64 // the number of calls in progress

	memory api.Holder // what the connection makes the process keep: see memory.go
	reads  *reads.Conn

	certified certifiedUser // the user in the client's certificate; fixed after the TLS handshake

	mu       sync.Mutex // serializes admit and Close
	admitted atomic.Bool
	closed   bool
}

// connAddr is a remote address that also points to its connection, so that a gRPC handler finds the
// connection without a lookup.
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

// Write implements net.Conn. It writes in parts, so that the meter shows the progress of a slow client.
func (c *portConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		n, err = c.Conn.Write(b[written:min(written+minProgress, len(b))])
		written += n
		c.meter.Sent.Add(int64(n))
	}
	return written, err
}

// CloseWrite shuts down the sending half of the TCP connection. awaitEnd needs this method.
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
	c.port.limits.Ledger.Close(&c.memory)
	c.reads.Close()
	c.port.load.Remove(&c.meter)
	return c.Conn.Close()
}

// admit counts the connection against the limits on clients, unless it is counted already. If a limit is
// reached, the error matches api.ErrFull.
func (c *portConn) admit() error {
	if c.admitted.Load() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.admitted.Load() {
		return nil
	}
	if err := c.port.limits.ReserveClient(&c.memory, connBytes, api.Ordinary); err != nil {
		return err
	}
	err := c.port.limits.AdmitClient(c, c.host, api.Ordinary)
	if err != nil {
		c.memory.Release(connBytes)
	}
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
