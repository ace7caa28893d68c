package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/internal/sys/socket"
	"github.com/ha/doozer/internal/sys/tlsversion"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// clientListener accepts the TCP connections of clients, and makes them use raw system calls, which
// bypass Go's scheduler. The calls never block. Ordinary calls would often wake the runtime's sysmon
// thread, which took a fifth of the program's CPU time.
type clientListener struct {
	net.Listener
	*processors
}

// Accept implements net.Listener.
func (l clientListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &clientConn{TCPConn: nc.(*net.TCPConn), processors: l.processors}
	c.sock.Init(c.TCPConn)
	return c, nil
}

// clientConn is a client's TCP connection that uses raw system calls. Its writes also call
// processors.measure, which adapts GOMAXPROCS to the CPU load.
type clientConn struct {
	*net.TCPConn
	processors *processors

	reading, writing sync.Mutex // sock takes one reader and one writer at a time
	sock             socket.Conn
}

// Read implements net.Conn.
func (c *clientConn) Read(b []byte) (int, error) {
	if !c.sock.OK() || len(b) == 0 {
		return c.TCPConn.Read(b)
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	return c.sock.Read(b)
}

// Write implements net.Conn.
func (c *clientConn) Write(b []byte) (n int, err error) {
	c.processors.measure()
	if !c.sock.OK() {
		return c.TCPConn.Write(b)
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	for n < len(b) && err == nil {
		var some int
		some, err = c.sock.Write(b[n:])
		n += some
	}
	return n, err
}

const (
	// maxStarting limits the accepted connections whose protocol is not yet known. Further connections
	// wait in the kernel's backlog.
	maxStarting = 1000
	// startWithin is how long a new connection may take to finish its TLS handshake and reveal its
	// protocol.
	startWithin = 10 * time.Second
	acceptPause = 100 * time.Millisecond
)

// protocolListener accepts connections, and routes each to the gRPC server or the HTTP server. Clients
// that offer only HTTP/2 go to the gRPC server. All others go to the HTTP server, which serves both the
// JSON API and gRPC.
type protocolListener struct {
	net.Listener
	tls       func() *tls.Config    // nil: no TLS
	secured   func(*tls.Conn) error // called after the TLS handshake; an error rejects the client
	audit     *audit.Log
	starting  chan struct{}
	web, grpc connQueue
	usesGRPC  atomic.Bool     // while false, gRPC connections are refused
	ctx       context.Context // canceled by Close
	cancel    context.CancelFunc
}

// connQueue is the net.Listener from which either the gRPC server or the HTTP server receives its
// connections.
type connQueue struct {
	*protocolListener
	ready chan net.Conn
}

// splitProtocols begins to accept connections from l, and owns l.
func splitProtocols(l net.Listener, cfg func() *tls.Config, secured func(*tls.Conn) error, log *audit.Log) *protocolListener {
	p := &protocolListener{Listener: l, tls: cfg, secured: secured, audit: log, starting: make(chan struct{}, maxStarting)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.web, p.grpc = connQueue{p, make(chan net.Conn)}, connQueue{p, make(chan net.Conn)}
	go p.acceptLoop()
	return p
}

// acceptLoop accepts connections until Close. After an error, such as a lack of file descriptors,
// it waits.
func (p *protocolListener) acceptLoop() {
	for p.ctx.Err() == nil {
		conn, err := p.Listener.Accept()
		if err != nil {
			wait.Sleep(p.ctx, acceptPause)
			continue
		}
		select {
		case p.starting <- struct{}{}:
			go p.start(conn)
		case <-p.ctx.Done():
			conn.Close()
		}
	}
}

// start detects the protocol of a new connection, and hands the connection to the matching server.
func (p *protocolListener) start(raw net.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, startWithin)
	late := context.AfterFunc(ctx, func() { raw.Close() })
	conn, queue, err := p.identify(ctx, raw)
	inTime := late()
	cancel()
	<-p.starting
	refused := queue == &p.grpc && !p.usesGRPC.Load()
	if err != nil || !inTime || refused {
		raw.Close()
		return
	}

	select {
	case queue.ready <- conn:
	case <-p.ctx.Done():
		raw.Close()
	}
}

// identify performs the TLS handshake, if any, and returns the queue of the server that is to handle the
// connection. The first bytes tell the protocol: "PRI" in HTTP/2, and a method such as GET in HTTP/1.
func (p *protocolListener) identify(ctx context.Context, conn net.Conn) (net.Conn, *connQueue, error) {
	knowsHTTP1 := false
	if p.tls != nil {
		cfg := &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			knowsHTTP1 = slices.Contains(hello.SupportedProtos, "http/1.1")
			return tlsversion.Check(hello, p.tls())
		}}
		secured := tls.Server(conn, cfg)
		err := secured.HandshakeContext(ctx)
		if err == nil {
			err = p.secured(secured)
		}
		if err != nil {
			p.audit.FailedHandshake(audit.Client{Addr: conn.RemoteAddr().String(), Port: load.Etcd}, err)
			awaitEnd(conn)
			return nil, nil, err
		}
		conn = secured
	}

	start := make([]byte, 2)
	if _, err := io.ReadFull(conn, start); err != nil {
		return nil, nil, err
	}

	queue := &p.web
	if string(start) == "PR" && !knowsHTTP1 {
		queue = &p.grpc
	}
	return proto.NewWire(conn, start...), queue, nil
}

// awaitEnd half-closes a connection, and waits until the client closes its side. After an immediate
// Close, the client would often see a connection reset instead of the reason why TLS failed.
func awaitEnd(conn net.Conn) {
	if c, ok := conn.(interface{ CloseWrite() error }); ok && c.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, conn) // cannot hang: start closes conn after startWithin
	}
}

// Accept implements net.Listener.
func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.ready:
		return conn, nil
	case <-q.ctx.Done():
		return nil, net.ErrClosed
	}
}

// stopAccepting closes the port. Connections that were accepted still reach their server.
func (p *protocolListener) stopAccepting() {
	_ = p.Listener.Close() // fails only if the port is closed already
}

// Close stops accepting connections, for both the gRPC server and the HTTP server.
func (p *protocolListener) Close() error {
	p.cancel()
	return p.Listener.Close()
}

// serverFiles are the PEM files for connections from etcd's clients.
type serverFiles struct{ cert, key, ca string }

// config returns a function that builds the TLS configuration, or nil if TLS is off. The function
// rereads the PEM files on each call. If they are invalid, as while they are being replaced, it returns
// the last valid configuration.
func (f serverFiles) config(log *slog.Logger) (func() *tls.Config, error) {
	if f.cert == "" {
		return nil, nil
	}

	first, err := f.load()
	if err != nil {
		return nil, err
	}

	var valid atomic.Pointer[tls.Config]
	valid.Store(first)
	return func() *tls.Config {
		if cfg, err := f.load(); err == nil {
			valid.Store(cfg)
		} else {
			log.Warn("cannot reload the TLS files; keeping the previous ones", "err", err)
		}
		return valid.Load()
	}, nil
}

func (f serverFiles) load() (*tls.Config, error) {
	cert, err := secure.ReadPair(f.cert, f.key)
	if err != nil {
		return nil, fmt.Errorf("-cert-file and -key-file: %w", err)
	}

	cfg := &tls.Config{
		Certificates: []tls.Certificate{cert},
		MinVersion:   tls.VersionTLS12,
		NextProtos:   []string{"h2", "http/1.1"},
	}
	if f.ca == "" {
		return cfg, nil
	}

	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	if cfg.ClientCAs, err = secure.ReadAuthorities(f.ca); err != nil {
		return nil, fmt.Errorf("-trusted-ca-file: %w", err)
	}
	return cfg, nil
}
