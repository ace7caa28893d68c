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

	"github.com/ha/doozer/internal/audit"
	"github.com/ha/doozer/internal/load"
	"github.com/ha/doozer/internal/sys/socket"
	"github.com/ha/doozer/internal/sys/tlsversion"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// clientListener accepts the TCP connections of clients. Their system calls never block, so Go's
// scheduler need not know of them: it would wake its monitor for most, which took a fifth of the
// program's CPU time.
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

// clientConn also measures the load when it writes.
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
	maxStarting = 1000             // connections that have not shown their protocol. The system queues further ones
	startWithin = 10 * time.Second // how long a connection may take for that, with its TLS handshake
	acceptPause = 100 * time.Millisecond
)

// protocolListener accepts connections, and passes each one to the server for its clients. Those
// that only know HTTP/2 use gRPC. All others can use the JSON API as well, by HTTP/1 or HTTP/2.
type protocolListener struct {
	net.Listener
	tls       func() *tls.Config    // nil: no TLS
	secured   func(*tls.Conn) error // is called after a handshake, before the first request
	audit     *audit.Log
	starting  chan struct{}
	web, grpc connQueue
	usesGRPC  atomic.Bool     // otherwise connections by gRPC are refused
	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
}

// connQueue is the listener of one server.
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

// start passes a connection on once its protocol is known.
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

// identify reads the beginning of a connection: "PRI" in HTTP/2, and a method such as GET or POST
// in HTTP/1.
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

// awaitEnd sends the end of a connection, and waits until the client has ended it, too. If it was
// closed at once, the client would often get an error of the system before it reads why TLS has
// failed.
func awaitEnd(conn net.Conn) {
	if c, ok := conn.(interface{ CloseWrite() error }); ok && c.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, conn) // start closes it in time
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

// Close ends both queues.
func (p *protocolListener) Close() error {
	p.cancel()
	return p.Listener.Close()
}

// serverFiles are the PEM files for connections from etcd's clients.
type serverFiles struct{ cert, key, ca string }

// config returns a function for the settings of TLS, or nil for none. Each call reads the files
// again. If they are invalid at that time, such as while they are replaced, it returns the settings
// of the last valid ones.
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
