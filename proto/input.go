package proto

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// input is the receiving direction of a connection. Only the reader uses it, except for partials and
// grown.
type input struct {
	buf      []byte // buf[r:w] was received, and Next has not returned it yet
	r, w     int
	state    inputState
	partials atomic.Uint64 // odd while a frame is incomplete: see setPartial
	grown    atomic.Int32  // the size of buf up to keepBuffer, or 0 while it is the first buffer
}

// inputState says whether the descriptor of a polled connection may have input. Without a poller it
// is not used, because reads wait for input.
//
//	any            -> inputUntilEmpty   event: the other end closed, or sent urgent data
//	inputDrained   -> inputAvailable    event: input arrived
//	inputAvailable -> inputDrained      a read returned less than it had room for
//	any            -> inputDrained      a read found nothing
//
// No input is left behind in inputDrained. The kernel reports each arrival with one event, which
// the poller takes after the data can be read. A read that returns less than it had room for has
// taken all data that had arrived, and later data causes another event. Two things can follow a
// short read without another event: the end of the input, and the data after TCP's urgent data,
// where a read stops. The event that reports them says so, and after it only an empty read proves
// that nothing is left. An empty read after every short one would prove it too, but would cost each
// request a system call.
type inputState int

const (
	inputDrained    inputState = iota // a read would find nothing
	inputAvailable                    // there may be input; a short read takes all of it
	inputUntilEmpty                   // there may be input, even after a short read
)

// noteEvent records an event. plain is false if the other end closed, or sent urgent data.
func (in *input) noteEvent(plain bool) {
	switch {
	case !plain:
		in.state = inputUntilEmpty
	case in.state == inputDrained:
		in.state = inputAvailable
	}
}

// noteRead records a read. short means that it returned less than it had room for, and empty that
// it found nothing.
func (in *input) noteRead(short, empty bool) {
	if empty || short && in.state == inputAvailable {
		in.state = inputDrained
	}
}

// setPartial records whether a frame has arrived only in part.
func (in *input) setPartial(partial bool) {
	if isPartial(in.partials.Load()) != partial {
		in.partials.Add(1)
	}
}

func isPartial(partials uint64) bool { return partials%2 == 1 }

// Owed returns a number other than 0 while a frame is incomplete and all received bytes of it were
// read. Each such frame has its own number. Any goroutine may call it.
func (c *Conn) Owed() uint64 {
	if n := c.input.partials.Load(); isPartial(n) {
		return n
	}
	return 0
}

// InputReady reads until Next can return a frame. If the input is too short for that, the result
// depends on whether the connection has a poller:
//
//   - Without a poller, InputReady waits. ok is false only with an error.
//   - With a poller, InputReady returns false. The poller calls Input when more may have arrived.
//
// Both are necessary. Thousands of connections are cheap only if one goroutine polls them, and it
// must not wait for one of them. A client has one connection, and systems other than Linux have no
// poller, so a goroutine has to wait there. The two differ only in readWire, and in Await and
// TryAwait for the output.
//
// InputReady invalidates the previous results of Next. Errors are final: io.EOF if the other end
// closed between two frames, io.ErrUnexpectedEOF within one, ErrFrameTooBig, ErrBulk, ErrSlowReader,
// net.ErrClosed after Close, or an error of the network.
func (c *Conn) InputReady() (ok bool, err error) {
	in := &c.input
	for {
		frame, _, err := NextFrame(in.buf[in.r:in.w], c.cfg.MaxFrame)
		in.setPartial(frame == nil && in.r < in.w)
		if frame != nil || err != nil {
			return frame != nil, err
		}
		c.makeRoom()
		n, err := c.readSome(in.buf[in.w:])
		c.countInput(n)
		switch {
		case n > 0: // any error will recur on the next read
		case err == errWouldBlock:
			return false, c.Err()
		case err != nil:
			return false, c.readError(err)
		}
	}
}

// Read waits until Next can return a frame. It is for a connection without a poller: see InputReady.
func (c *Conn) Read() error {
	_, err := c.InputReady()
	return err
}

// Next returns the message of the next buffered frame, without waiting. ok is false if there is
// none. The message is valid until the next call of InputReady.
func (c *Conn) Next() (frame []byte, ok bool) {
	in := &c.input
	frame, rest, err := NextFrame(in.buf[in.r:in.w], c.cfg.MaxFrame)
	if err != nil || frame == nil {
		return nil, false
	}
	in.r = in.w - len(rest)
	return frame, true
}

// SetMaxFrame changes the limit for messages that are not returned yet, including buffered ones.
// Only the goroutine that reads may call it.
func (c *Conn) SetMaxFrame(n int) { c.cfg.MaxFrame = n }

func (c *Conn) countInput(n int) {
	c.input.w += n
	c.received.Add(uint64(n))
	c.cfg.Traffic.Received.Add(int64(n))
	if c.cfg.Own != nil {
		c.cfg.Own.Received.Add(int64(n))
	}
}

// makeRoom moves the remaining input to the front, and doubles a full buffer. It replaces a large
// buffer by a small one when that is empty, and by the smallest one if the budget is short.
func (c *Conn) makeRoom() {
	in := &c.input
	left := in.buf[in.r:in.w]
	switch {
	case len(left) == 0 && len(in.buf) > firstBuffer && c.isOverBudget():
		c.buffers.put(in.buf)
		in.buf = make([]byte, firstBuffer)
		in.grown.Store(0)
		c.cfg.Bulk.shrink(c, false)
	case len(left) == 0 && len(in.buf) > keepBuffer:
		c.buffers.put(in.buf)
		in.buf = c.buffers.grow(nil, keepBuffer)[:keepBuffer]
		c.cfg.Bulk.shrink(c, false)
	case in.buf == nil:
		in.buf = make([]byte, firstBuffer)
	case len(left) == len(in.buf):
		c.cfg.Bulk.grow(c, 2*len(in.buf))
		in.buf = c.buffers.grow(left, len(left))[:2*len(left)]
		in.grown.Store(int32(min(len(in.buf), keepBuffer)))
	case in.r > 0:
		copy(in.buf, left)
	}
	in.r, in.w = 0, len(left)
}

// isOverBudget charges the connection's buffers to ConnConfig.Budget, and reports whether that is short.
func (c *Conn) isOverBudget() bool {
	if c.cfg.Budget == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.cfg.Budget.MayKeep(c.buffersLocked())
}

// readSome reads at least one byte into b, or returns an error. With TLS, b receives decrypted
// bytes.
func (c *Conn) readSome(b []byte) (int, error) {
	if c.tls.conn != nil {
		return c.readRecords(b)
	}
	return c.readWire(b)
}

// readWire reads at least one byte from the network, or returns an error. It waits for input,
// unless the connection has a poller or readRecords has input: then it returns errWouldBlock.
func (c *Conn) readWire(b []byte) (int, error) {
	switch {
	case c.entry != nil:
		return c.readPolled(b)
	case c.tls.hasInput:
		return 0, errWouldBlock
	case c.raw.OK():
		return c.raw.Read(b)
	}
	return c.nc.Read(b)
}

func (c *Conn) readPolled(b []byte) (int, error) {
	if c.input.state == inputDrained {
		return 0, errWouldBlock
	}
	n, err := c.entry.sock.Read(b)
	if err == syscall.EAGAIN {
		n, err = 0, errWouldBlock
	}
	c.input.noteRead(n < len(b), err == errWouldBlock)
	return n, err
}

// errWouldBlock means that a connection has no input now. It is a temporary net.Error, after
// which crypto/tls can be called again.
var errWouldBlock net.Error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "nothing is there yet" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// readError returns the reason for the end of the input.
func (c *Conn) readError(err error) error {
	if ended := c.Err(); ended != nil {
		return ended
	}
	if errors.Is(err, io.EOF) && c.input.r < c.input.w {
		return io.ErrUnexpectedEOF
	}
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	return fmt.Errorf("read: %w", err)
}

// SetReadDeadline sets a time limit for Read. The zero time means none.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.nc.SetReadDeadline(t) }
