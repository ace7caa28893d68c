package secure

import (
	"context"
	"net"
	"sync"

	"github.com/ha/doozer/internal/sys/bounded"
)

// pendingHandshake is a connection whose handshake is not complete.
type pendingHandshake struct {
	net.Conn
	l *Listener

	// Only for the goroutine of the handshake.
	set       *handshakes // it is in this set
	hasPermit bool        // it has a permit of the limiter

	ctx    context.Context // ends with abort; its cause is the reason
	cancel context.CancelCauseFunc
}

func newPendingHandshake(nc net.Conn, l *Listener) *pendingHandshake {
	c := &pendingHandshake{Conn: nc, l: l, set: &l.silent}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	c.set.add(c)
	return c
}

// requestPermit is called when the client's first message has arrived. It waits for a permit of the
// limiter, and returns an error if the connection ends first.
func (p *pendingHandshake) requestPermit() error {
	p.set.remove(p)
	p.set = &p.l.handshaking
	p.set.add(p)
	return p.acquirePermit()
}

func (p *pendingHandshake) acquirePermit() error {
	if p.hasPermit = p.l.limiter.acquire(p.ctx.Done()); !p.hasPermit {
		return context.Cause(p.ctx)
	}
	return nil
}

// releasePermit releases the permit, if it has one.
func (p *pendingHandshake) releasePermit() (had bool) {
	had = p.hasPermit
	if p.hasPermit = false; had {
		p.l.limiter.release()
	}
	return had
}

// Read is called by crypto/tls. While it waits for the network, another handshake can use the
// permit.
func (p *pendingHandshake) Read(b []byte) (int, error) {
	had := p.releasePermit()
	n, err := p.Conn.Read(b)
	if err == nil && had {
		err = p.acquirePermit()
	}
	return n, err
}

// abort closes a connection whose handshake failed. Only the first reason counts.
func (p *pendingHandshake) abort(why error) {
	p.cancel(why)
	p.Conn.Close()
}

// handshakes is a set of connections with a limit. One more ends the oldest.
type handshakes struct {
	limit   func() int
	errFull error // the reason for the oldest one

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

// abortAll ends all of them.
func (s *handshakes) abortAll(why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all.Trim(0) {
		c.abort(why)
	}
}
