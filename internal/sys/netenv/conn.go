package netenv

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// maxBuffered is how many bytes one side of a connection may have sent before the other side reads
// them.
const maxBuffered = 1 << 20

// delay is how long bytes travel. Without it, programs that send one request after the other would
// never let virtual time advance.
const delay = 50 * time.Microsecond

// conn is one end of a connection.
type conn struct {
	in, out       *stream
	local, remote address
}

// newPair returns the two ends of a connection.
func newPair(from, to address) (a, b *conn) {
	there, back := newStream(), newStream()
	return &conn{in: back, out: there, local: from, remote: to}, &conn{in: there, out: back, local: to, remote: from}
}

// stream is one direction of a connection.
type stream struct {
	mu       sync.Mutex
	changed  sync.Cond
	packets  []packet // that were not read yet, the oldest first
	buffered int      // their bytes
	ended    bool     // the writer is closed
	broken   bool     // the reader is closed

	readDeadline, writeDeadline time.Time
}

func newStream() *stream {
	s := new(stream)
	s.changed.L = &s.mu
	return s
}

// packet has bytes that arrive together.
type packet struct {
	data []byte
	at   time.Time
}

// change calls do under the mutex, and wakes the reader and the writer. It returns nil, for the
// methods of net.Conn.
func (s *stream) change(do func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	s.changed.Broadcast()
	return nil
}

// await waits for a change, or for the first of some times. Zero times do not count.
func (s *stream) await(times ...time.Time) {
	for _, at := range times {
		if !at.IsZero() {
			defer time.AfterFunc(time.Until(at), func() { s.change(func() {}) }).Stop()
		}
	}
	s.changed.Wait()
}

// isReached reports whether a time is not zero, and has come.
func isReached(at time.Time) bool { return !at.IsZero() && !time.Now().Before(at) }

// nextArrival returns when the oldest packet arrives, or the zero time if there is none.
func (s *stream) nextArrival() time.Time {
	if len(s.packets) == 0 {
		return time.Time{}
	}
	return s.packets[0].at
}

// take moves the bytes that have arrived to p, as far as they fit.
func (s *stream) take(p []byte) (n int) {
	for n < len(p) && isReached(s.nextArrival()) {
		first := &s.packets[0]
		part := copy(p[n:], first.data)
		if n, first.data = n+part, first.data[part:]; len(first.data) == 0 {
			s.packets = s.packets[1:]
		}
	}
	s.buffered -= n
	s.changed.Broadcast()
	return n
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.broken:
			return 0, net.ErrClosed
		case isReached(s.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case isReached(s.nextArrival()) || len(p) == 0:
			return s.take(p), nil
		case s.ended && s.buffered == 0:
			return 0, io.EOF
		}
		s.await(s.readDeadline, s.nextArrival())
	}
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (n int, err error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.ended:
			return n, net.ErrClosed
		case s.broken:
			return n, syscall.EPIPE
		case isReached(s.writeDeadline):
			return n, os.ErrDeadlineExceeded
		}

		if part := min(len(p)-n, maxBuffered-s.buffered); part > 0 {
			s.packets = append(s.packets, packet{slices.Clone(p[n : n+part]), time.Now().Add(delay)})
			s.buffered, n = s.buffered+part, n+part
			s.changed.Broadcast()
		}
		if n == len(p) {
			return n, nil
		}
		s.await(s.writeDeadline)
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.in.change(func() { c.in.broken = true })
	return c.out.change(func() { c.out.ended = true })
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(at time.Time) error {
	return errors.Join(c.SetReadDeadline(at), c.SetWriteDeadline(at))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(at time.Time) error {
	return c.in.change(func() { c.in.readDeadline = at })
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(at time.Time) error {
	return c.out.change(func() { c.out.writeDeadline = at })
}
