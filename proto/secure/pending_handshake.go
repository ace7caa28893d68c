package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/sys/socket"
	"github.com/ha/doozer/internal/sys/tlsversion"
)

// errLeft ends the handshake of a client that closed its connection while the handshake was still
// queued.
var errLeft = fmt.Errorf("the client has left: %w", io.EOF)

// HandshakeCounts counts the ClientHellos that a node has received at both ports, by result. The
// node has computed Completed + Failed handshakes.
type HandshakeCounts struct {
	Completed int64
	Failed    int64 // the node began the handshake, but it failed or the client left
	Skipped   int64 // the connection ended before the node began the handshake
}

// Handshakes returns the counts since the keys were opened.
func (k *Keys) Handshakes() HandshakeCounts {
	return HandshakeCounts{Completed: k.completed.Load(), Failed: k.failed.Load(), Skipped: k.skipped.Load()}
}

// IsOverloaded reports whether many TLS handshakes are queued because the node cannot compute them fast
// enough.
func (k *Keys) IsOverloaded() bool { return k.limiter.queued.Load() >= longQueue }

// pendingHandshake is an accepted connection whose handshake is not complete. crypto/tls reads it,
// and computes only while it holds a permit of the limiter.
type pendingHandshake struct {
	net.Conn
	keys *Keys

	// Only for the goroutine of the handshake.
	hasPermit bool

	isBegun  atomic.Bool // the handshake has received its first permit
	isQueued atomic.Bool // the handshake waits for a permit, and not for the client

	ctx    context.Context // ends with abort; its cause is the reason
	cancel context.CancelCauseFunc
}

func newPendingHandshake(nc net.Conn, k *Keys) *pendingHandshake {
	p := &pendingHandshake{Conn: nc, keys: k}
	p.ctx, p.cancel = context.WithCancelCause(context.Background())
	return p
}

// stallTick is the interval at which limitStall adds up how long a client keeps a handshake waiting.
const stallTick = 500 * time.Millisecond

// limitStall aborts the connection once the client has kept the node waiting for limit in total, unless
// stop is called first. Time spent waiting for a handshake permit is excluded, and a pause of the node's
// process adds only one stallTick. A plain deadline would blame the client for both. Once the node has
// begun to compute, the limit is at least finishTime.
func (p *pendingHandshake) limitStall(limit time.Duration) (stop func()) {
	var mu sync.Mutex
	var timer *time.Timer // nil after stop
	var waited time.Duration

	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(stallTick, func() {
		mu.Lock()
		defer mu.Unlock()
		if !p.isQueued.Load() {
			waited += stallTick
		}
		if p.isBegun.Load() {
			limit = max(limit, finishTime)
		}
		switch {
		case timer == nil:
		case waited < limit:
			timer.Reset(stallTick)
		default:
			p.abort(fmt.Errorf("no handshake within %v", limit))
		}
	})
	return func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		timer = nil
	}
}

// awaitTurn is called when the ClientHello has arrived. It waits for a permit, and returns an error
// if either end has closed the connection by then.
func (p *pendingHandshake) awaitTurn(in lane) error {
	p.isQueued.Store(true)
	defer p.isQueued.Store(false)
	state := socket.StateOf(p.Conn)
	p.hasPermit = !state.Silent() && p.keys.limiter.acquireFirst(in, state.SinceInput(), p.ctx.Done())
	if state.Silent() {
		p.abort(errLeft)
	}

	if !p.hasPermit || p.ctx.Err() != nil {
		p.keys.skipped.Add(1)
		return cmp.Or(context.Cause(p.ctx), errLeft)
	}
	p.isBegun.Store(true)
	return nil
}

// finish releases the permit, and counts the handshake, whose result is err.
func (p *pendingHandshake) finish(err error) {
	p.releasePermit()
	switch {
	case err == nil:
		p.keys.completed.Add(1)
	case p.isBegun.Load():
		p.keys.failed.Add(1)
	}
}

// releasePermit releases the permit, if it has one.
func (p *pendingHandshake) releasePermit() (had bool) {
	had = p.hasPermit
	if p.hasPermit = false; had {
		p.keys.limiter.release()
	}
	return had
}

// Read is called by crypto/tls. While it waits for the network, another handshake can use the
// permit. After an abort, the error is its reason.
func (p *pendingHandshake) Read(b []byte) (int, error) {
	had := p.releasePermit()
	n, err := p.Conn.Read(b)
	if err == nil && had {
		p.isQueued.Store(true)
		p.hasPermit = p.keys.limiter.acquire(laneBegun, p.ctx.Done())
		p.isQueued.Store(false)
	}
	if p.ctx.Err() != nil {
		return 0, context.Cause(p.ctx)
	}
	return n, err
}

// Close also ends the wait for a permit.
func (p *pendingHandshake) Close() error {
	p.cancel(net.ErrClosed)
	return p.Conn.Close()
}

// abort closes a connection whose handshake failed. Only the first reason counts.
func (p *pendingHandshake) abort(why error) {
	p.cancel(why)
	p.Conn.Close()
}

// AcceptPage adds TLS with the settings of Page to a connection of a web server. The caller runs
// handshake once before it reads or writes conn, and conn.Handshake then returns the result. The
// handshake shares the queue of the node's Listener. The client may stall it for the time limit.
func (k *Keys) AcceptPage(nc net.Conn, clients bool, limit time.Duration) (conn *tls.Conn, handshake func()) {
	p := newPendingHandshake(nc, k)
	conn = tls.Server(p, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if err := p.awaitTurn(laneClient); err != nil {
			return nil, err
		}
		cfg, _ := k.Page(clients).GetConfigForClient(hello) // Page's callback never fails
		return tlsversion.Check(hello, cfg)
	}})
	return conn, func() {
		defer p.limitStall(limit)()
		p.finish(conn.Handshake())
	}
}
