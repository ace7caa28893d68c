package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/sys/bounded"
	"github.com/ha/doozer/internal/sys/tlsversion"
	"github.com/ha/doozer/proto"
)

// The limits of handshakes.
const (
	handshakeTime = 5 * time.Second // how long a client may take to send its ClientHello
	// finishTime replaces handshakeTime once the node has begun to compute. It is longer, because a slow
	// client that is dropped would return, and make the node compute again.
	finishTime = 30 * time.Second
	// maxHandshakes limits the handshakes in progress, and separately the connections that have sent no
	// ClientHello. Above the limit, the oldest one is closed.
	maxHandshakes = 8192
	firstRequest  = 64 << 10 // the largest first request of a rejected client, in bytes
)

// ErrPlain is sent to clients that connect without TLS. Released tools compare its text, so the text
// must not change.
var ErrPlain = errors.New("this node speaks TLS alone, and the connection is plain (DOOZER_TLSCA, -tlsca)")

var (
	errSilent   = errors.New("it began no handshake, and was closed to make room for newer connections")
	errReplaced = errors.New("its handshake was unfinished, and was aborted to make room for newer handshakes")
	errProbe    = errors.New("nothing was said") // a port scan or a health check
)

// Listener accepts the connections of clients and nodes that completed a TLS handshake. Clients
// without TLS get an error in Doozer's protocol.
type Listener struct {
	net.Listener
	keys    *Keys
	clients bool                              // clients must present a certificate
	refused func(from net.Addr, reason error) // is called for failures other than errProbe and errLeft
	ready   chan accepted
	closed  chan struct{}
	close   sync.Once

	silent      handshakes // connections whose ClientHello has not arrived
	handshaking handshakes // connections in a handshake, or not accepted yet
}

type accepted struct {
	conn net.Conn
	err  error
}

// Listen adds TLS to l. If clients is true, clients must present a certificate. room returns how
// many connections may wait to be accepted. refused is called for failed connections; strangers can
// cause these at will.
func (k *Keys) Listen(
	l net.Listener,
	clients bool,
	room func() int,
	refused func(from net.Addr, reason error),
) *Listener {
	most := func() int { return min(room()/2, maxHandshakes) }
	s := &Listener{
		Listener:    l,
		keys:        k,
		clients:     clients,
		refused:     refused,
		ready:       make(chan accepted),
		closed:      make(chan struct{}),
		silent:      handshakes{limit: most, errFull: errSilent},
		handshaking: handshakes{limit: most, errFull: errReplaced},
	}
	go s.acceptLoop()
	return s
}

// Accept returns the next connection.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close also ends the connections that are in a handshake.
func (l *Listener) Close() error {
	l.close.Do(func() { close(l.closed) })
	l.silent.abortAll(net.ErrClosed)
	l.handshaking.abortAll(net.ErrClosed)
	return l.Listener.Close()
}

// acceptLoop accepts connections until Close. It passes errors on to the caller of Accept, which
// knows how long to wait after one.
func (l *Listener) acceptLoop() {
	for {
		nc, err := l.Listener.Accept()
		if err == nil {
			c := newPendingHandshake(nc, l.keys)
			l.silent.add(c) // add it here, so that the limit on silent connections applies before the next Accept
			go l.runHandshake(c)
		} else if !l.deliver(accepted{err: err}) {
			return
		}
	}
}

// deliver passes a connection or an error to the caller of Accept.
func (l *Listener) deliver(a accepted) bool {
	select {
	case l.ready <- a:
		return true
	case <-l.closed:
		return false
	}
}

// runHandshake does the handshake, and delivers the connection.
func (l *Listener) runHandshake(c *pendingHandshake) {
	defer l.silent.remove(c)
	defer l.handshaking.remove(c)
	stop := c.limitStall(handshakeTime)
	conn, err := l.serveHandshake(c)
	stop()
	if err == nil && l.deliver(accepted{conn: conn}) {
		return
	}
	c.abort(cmp.Or(err, net.ErrClosed)) // without an error, the listener is closed
	if why := context.Cause(c.ctx); why != errProbe && why != errLeft && why != net.ErrClosed {
		l.keys.count.Add(1)
		l.refused(c.RemoteAddr(), why)
	}
}

// recordHandshake is the first byte of a TLS handshake. In Doozer's protocol it would be part of
// the length of a frame, and mean hundreds of megabytes.
const recordHandshake = 22

// serveHandshake does the server's side of the TLS handshake. If the first byte shows that the client
// does not use TLS, it answers with ErrPlain instead.
func (l *Listener) serveHandshake(c *pendingHandshake) (net.Conn, error) {
	first := make([]byte, 1)
	if _, err := c.Read(first); err != nil {
		return nil, errProbe
	}
	if first[0] != recordHandshake {
		return nil, turnAway(proto.NewWire(c.Conn, first...), ErrPlain)
	}

	var k *keys
	wire := proto.NewWire(c, first...)
	conn := tls.Server(wire, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		l.silent.remove(c)
		l.handshaking.add(c)
		if err := c.awaitTurn(laneOf(hello)); err != nil {
			return nil, err
		}
		k = l.keys.handshakeKeys()
		return tlsversion.Check(hello, k.serverConfig(protocol, tls.RequestClientCert))
	}})
	var stranger error
	err := conn.Handshake()
	if err == nil && l.clients {
		state := conn.ConnectionState()
		stranger = k.verifyClient(&state)
	}

	c.finish(err)
	wire.Conn = c.Conn
	switch {
	case err != nil:
		return nil, fmt.Errorf("the handshake: %w", err)
	case stranger != nil:
		return nil, turnAway(conn, stranger)
	}
	return conn, nil
}

// laneOf returns the lane in which a ClientHello waits.
func laneOf(hello *tls.ClientHelloInfo) lane {
	if slices.Contains(hello.SupportedProtos, nodeHint) {
		return laneNode
	}
	return laneClient
}

// turnAway answers the first request of a rejected client, and returns the reason.
func turnAway(c net.Conn, why error) error {
	in := proto.NewConn(c, proto.ConnConfig{MaxFrame: firstRequest})
	defer in.Close()
	if err := in.Read(); err != nil {
		return why
	}

	frame, _ := in.Next()
	var q proto.Request
	if err := q.UnmarshalVT(frame); err != nil {
		return why
	}

	if in.Queue(&proto.Response{
		Tag:       q.Tag,
		Flags:     new(int32(proto.Response_VALID | proto.Response_DONE)),
		ErrCode:   proto.Response_OTHER.Enum(),
		ErrDetail: new(why.Error()),
	}) == nil {
		_ = in.Drain() // the client may be gone
	}
	return why
}

// handshakes is a set of connections with a limit. One more ends the oldest.
type handshakes struct {
	limit   func() int
	errFull error // the error with which the oldest connection is closed

	mu  sync.Mutex
	all bounded.Set[*pendingHandshake]
}

func (s *handshakes) add(c *pendingHandshake) {
	limit := s.limit()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, oldest := range s.all.Put(c, 1, limit) {
		oldest.abort(s.errFull)
	}
}

func (s *handshakes) remove(c *pendingHandshake) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all.Remove(c)
}

// abortAll closes all connections in the set.
func (s *handshakes) abortAll(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all.Trim(0) {
		c.abort(why)
	}
}
