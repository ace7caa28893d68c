package memnet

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
// them, unless that side has called SetReadBuffer.
const maxBuffered = 1 << 20

// delay is how long bytes travel. Without it, programs that send one request after the other would
// never let virtual time advance.
const delay = 50 * time.Microsecond

// conn is one end of a connection.
type conn struct {
	in, out       *stream
	other         *conn
	local, remote address
}

// newPair returns the two ends of a connection. The caller holds the network's mutex.
func newPair(from, to *Process, fromAddr, toAddr address) (a, b *conn) {
	there, back := newStream(from, to), newStream(to, from)
	a = &conn{in: back, out: there, local: fromAddr, remote: toAddr}
	b = &conn{in: there, out: back, local: toAddr, remote: fromAddr, other: a}
	a.other = b
	there.network.conns[a], there.network.conns[b] = true, true
	return a, b
}

// stream is one direction of a connection.
type stream struct {
	network  *Network
	from, to *Process
	changed  sync.Cond
	packets  []packet  // on their way, or not read yet; the oldest first
	held     []packet  // the later ones, which wait for the end of a fault, or for a narrow link
	onLink   bool      // a piece has not passed the narrow links yet
	buffered int       // the bytes of both
	window   int       // the limit on buffered
	arrived  time.Time // when the packet that was read last arrived

	ended     bool // the writer is closed
	broken    bool // the reader is closed
	forgotten bool // the writer's host has lost power, so the reader gets a reset in place of the end

	readDeadline, writeDeadline time.Time
}

func newStream(from, to *Process) *stream {
	s := &stream{network: from.host.network, from: from, to: to, window: maxBuffered}
	s.changed.L = &s.network.mu
	return s
}

// packet has bytes that arrive together, or the end of a stream.
type packet struct {
	data   []byte
	end    error // what the reader gets from then on
	at     time.Time
	paused bool // its process was paused when it wrote it
}

// isOpen reports whether packets get on their way.
func (s *stream) isOpen() bool { return !s.from.paused && s.network.isOpen(s.from.host, s.to.host) }

// send adds a packet to the stream.
func (s *stream) send(p packet) {
	p.paused = s.from.paused
	s.held = append(s.held, p)
	s.buffered += len(p.data)
	s.release()
}

// release sends the packets that are held, unless the way is still closed. It wakes the reader and
// the writer.
func (s *stream) release() {
	defer s.changed.Broadcast()
	switch {
	case !s.isOpen():
	case s.isNarrow():
		s.releasePiece()
	default:
		s.launch(s.held, time.Now())
		s.held = slices.Delete(s.held, 0, len(s.held))
	}
}

// launch puts packets on their route at a time.
func (s *stream) launch(packets []packet, at time.Time) {
	if s.from.host != s.to.host {
		at = at.Add(s.from.host.delay + s.to.host.delay + s.network.drawWay(s.from.host, s.to.host))
	}
	for _, p := range packets {
		switch {
		case p.end == nil:
			p.at = at.Add(delay)
		case s.forgotten:
			p.end, p.at = syscall.ECONNRESET, at.Add(keepalive)
		default: // time stops at the end of a test, and readers still have to see that end
			p.at = at
		}
		s.packets = append(s.packets, p)
	}
}

// dropHeld loses the bytes that have not left the writer's host.
func (s *stream) dropHeld() {
	s.held = slices.DeleteFunc(s.held, func(p packet) bool { return p.end == nil })
}

// dropPaused loses the bytes that a process has written in a pause which has not ended.
func (s *stream) dropPaused() {
	if s.from.paused {
		s.held = slices.DeleteFunc(s.held, func(p packet) bool { return p.paused && p.end == nil })
	}
}

// hurryReset lets a reset arrive now that would otherwise be the answer to a keepalive.
func (s *stream) hurryReset() {
	if last := len(s.packets) - 1; s.forgotten && last >= 0 && s.packets[last].end != nil {
		s.packets[last].at = time.Now()
		s.changed.Broadcast()
	}
}

// change calls do under the mutex, and wakes the reader and the writer. It returns nil, for the
// methods of net.Conn.
func (s *stream) change(do func()) error {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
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

// take moves the bytes that have arrived to p, as far as they fit. After the last one it returns
// the end of the stream.
func (s *stream) take(p []byte) (n int, err error) {
	if len(p) > 0 && s.packets[0].end != nil {
		return 0, s.packets[0].end
	}
	for n < len(p) && isReached(s.nextArrival()) && s.packets[0].end == nil {
		first := &s.packets[0]
		s.arrived = first.at
		part := copy(p[n:], first.data)
		if n, first.data = n+part, first.data[part:]; len(first.data) == 0 {
			first.data, s.packets = nil, s.packets[1:]
		}
	}
	s.buffered -= n
	s.changed.Broadcast()
	return n, nil
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	for {
		switch {
		case s.broken:
			return 0, net.ErrClosed
		case s.to.paused:
			s.await()
			continue
		case isReached(s.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case isReached(s.nextArrival()) || len(p) == 0:
			return s.take(p)
		}
		s.await(s.readDeadline, s.nextArrival())
	}
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (n int, err error) {
	s := c.out
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	for {
		switch {
		case s.ended:
			return n, net.ErrClosed
		case s.broken && s.isOpen() && c.in.isOpen():
			c.in.hurryReset()
			return n, syscall.EPIPE
		case isReached(s.writeDeadline):
			return n, os.ErrDeadlineExceeded
		}

		if part := min(len(p)-n, s.window-s.buffered); part > 0 {
			s.send(packet{data: slices.Clone(p[n : n+part])})
			n += part
		}
		if n == len(p) {
			return n, nil
		}
		s.await(s.writeDeadline)
	}
}

// Close implements net.Conn.
func (c *conn) Close() error { return c.out.change(c.close) }

func (c *conn) close() {
	if c.out.ended {
		return
	}
	c.in.broken, c.out.ended = true, true
	c.in.changed.Broadcast()
	c.out.send(packet{end: io.EOF})
	if c.in.ended {
		delete(c.out.network.conns, c)
		delete(c.out.network.conns, c.other)
	}
}

// Silent implements socket.State.
func (c *conn) Silent() bool {
	c.in.network.mu.Lock()
	defer c.in.network.mu.Unlock()
	return slices.ContainsFunc(c.in.packets, func(p packet) bool { return p.end != nil && isReached(p.at) })
}

// SinceInput implements socket.State, for the data that was read.
func (c *conn) SinceInput() time.Duration {
	c.in.network.mu.Lock()
	defer c.in.network.mu.Unlock()
	if c.in.arrived.IsZero() {
		return 0
	}
	return time.Since(c.in.arrived)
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

// SetReadBuffer sets how many bytes the other side can send before this side reads them.
func (c *conn) SetReadBuffer(bytes int) error { return c.in.change(func() { c.in.window = bytes }) }

// Buffered returns the bytes that were written to all connections, and are not read yet. On a real network
// they would be in the kernels, and not in the heap.
func (n *Network) Buffered() (bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		bytes += c.out.buffered
	}
	return bytes
}
