package proto

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"
)

// Wire sits between the network and a tls.Conn. To use it, pass it to tls.Client or tls.Server, and
// pass the tls.Conn to NewConn after the handshake. From then on, TLS only encrypts and decrypts.
// The Conn moves the encrypted bytes like plain ones: without blocking, and with a poller.
type Wire struct {
	net.Conn
	first []byte // input that was read before NewWire; Read returns it first
	conn  *Conn  // moves the bytes; nil before NewConn

	mu  sync.Mutex // guards out: a TLS read can also write, for new keys or an alert
	out []byte     // encrypted output for conn
}

// NewWire returns a Wire for a connection. first is input that was already read from it.
func NewWire(nc net.Conn, first ...byte) *Wire { return &Wire{Conn: nc, first: first} }

// Read is called by crypto/tls.
func (w *Wire) Read(b []byte) (int, error) {
	switch {
	case len(w.first) > 0:
		n := copy(b, w.first)
		w.first = w.first[n:]
		return n, nil
	case w.conn != nil:
		return w.conn.readWire(b)
	}
	return w.Conn.Read(b)
}

// maxSealed limits the encrypted output that waits for the Conn. The Conn takes each piece
// immediately, so only a peer that keeps requesting new keys without reading reaches the limit.
const maxSealed = 2 * keepBuffer

// sealedPiece is how many bytes are encrypted at a time. With the headers and tags of their records
// they fit into a buffer that the connection keeps.
const sealedPiece = keepBuffer - 1<<10

var errSealed = errors.New("too much TLS output is pending, because the other end does not read it")

// Write receives encrypted bytes from crypto/tls. Before NewConn it writes them to the network.
// Afterwards it buffers them for the Conn to send.
func (w *Wire) Write(b []byte) (int, error) {
	if w.conn == nil {
		return w.Conn.Write(b)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.out) > maxSealed {
		return 0, errSealed
	}
	w.out = append(w.conn.buffers.grow(w.out, len(b)), b...)
	return len(b), nil
}

// SetWriteDeadline is called by crypto/tls before its closing message. A Conn does not wait for
// that, so it needs no deadline.
func (w *Wire) SetWriteDeadline(t time.Time) error {
	if w.conn == nil {
		return w.Conn.SetWriteDeadline(t)
	}
	return nil
}

// takeSealed returns the encrypted output, and leaves buf for the next one.
func (w *Wire) takeSealed(buf []byte) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := w.out
	w.out = w.conn.buffers.keepSmall(buf)
	return out
}

// tlsState is the part of a connection that belongs to TLS.
type tlsState struct {
	conn *tls.Conn // nil for a plain connection, or if crypto/tls uses the network directly
	wire *Wire

	hasInput bool // only for the reader: readRecords has bytes to return, and must not wait

	// Only for the writer.
	buf    []byte
	sealed []byte // the part of buf that the network has not taken
	unsent int    // the number of plain bytes in sealed
}

// wireOf returns the Wire of a tls.Conn, or nil.
func wireOf(c net.Conn) *Wire {
	if t, ok := c.(*tls.Conn); ok {
		w, _ := t.NetConn().(*Wire)
		return w
	}
	return nil
}

// readRecords decrypts the records that have arrived into b, as far as they fit. crypto/tls returns
// one record for each call. Each would then be a batch of requests, with a write of its own.
func (c *Conn) readRecords(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var more int
		more, err = c.tls.conn.Read(b[n:]) // calls readWire, unless a whole record is buffered
		n += more
		c.tls.hasInput = n > 0
	}
	c.tls.hasInput = false
	return n, err
}

// writeSealed encrypts b in pieces, and writes as much of it as write takes. It returns how many
// bytes of b are written.
func (c *Conn) writeSealed(b []byte, write func([]byte) (int, error)) (n int, err error) {
	for s := &c.tls; ; {
		if len(s.sealed) == 0 {
			if len(b) == 0 {
				return n, nil
			}
			piece := b[:min(len(b), sealedPiece)]
			if _, err := s.conn.Write(piece); err != nil {
				return n, err
			}
			s.buf = s.wire.takeSealed(s.buf)
			s.sealed, s.unsent = s.buf, len(piece)
		}

		wrote, err := write(s.sealed)
		s.sealed = s.sealed[wrote:]
		left := min(s.unsent, len(s.sealed))
		n, b, s.unsent = n+s.unsent-left, b[s.unsent-left:], left
		if err != nil || len(s.sealed) > 0 {
			return n, err
		}
	}
}

// sendCloseNotify sends the closing message of TLS, if the network takes it immediately. mu must be
// held. If not all frames were written, it sends nothing, so that the other end notices the loss.
func (c *Conn) sendCloseNotify() {
	if c.tls.conn == nil || c.output.state != outputIdle || c.output.pendingBytes() > 0 || len(c.tls.sealed) > 0 {
		return
	}
	if c.tls.conn.CloseWrite() == nil {
		// if this fails, the other end sees only the end of the connection
		_, _ = c.tryWriteWire(c.tls.wire.takeSealed(nil))
	}
}

// TLS returns the state of the TLS connection with the certificates of the other end, or nil if the
// connection is plain.
func (c *Conn) TLS() *tls.ConnectionState {
	t := c.tls.conn
	if t == nil {
		t, _ = c.nc.(*tls.Conn)
	}
	if t == nil {
		return nil
	}
	state := t.ConnectionState()
	return &state
}
