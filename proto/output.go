package proto

import (
	"fmt"
	"syscall"
)

// flushRounds is how often a Flush writes while other goroutines queue more output. After that it
// leaves the rest to another goroutine.
const flushRounds = 4

// output is the sending direction of a connection. The connection's mutex protects it. current and
// piece belong to the writer while there is one.
type output struct {
	state   outputState
	queued  outgoing // frames of which nothing is written
	current outgoing // frames that are being written
	piece   []byte   // the unwritten part of the latest result of current.nextPiece
	left    int      // unwritten bytes of current, including piece
	written uint64   // the bytes that were written since the connection began
	spare   []byte   // a buffer that neither queued nor current uses
	short   bool     // the network took only a part of the last write: see Stuck
	// awaited is set while the reader of a polled connection waits for the output to fall below the soft
	// limit. Other goroutines wait on Conn.changed instead.
	awaited bool
	ahead   bool // Probe has already queued the first byte of the next frame
}

// outputState says what writes the output. At most one goroutine does: the one that entered
// outputWriting.
//
//	outputIdle    -> outputWriting   Flush, or the poller, finds output
//	outputWriting -> outputIdle      all is written, or the connection ended
//	outputWriting -> outputBlocked   the writer leaves the rest to the poller
//	outputBlocked -> outputIdle      event: the network takes more; the poller flushes
//
// All flushed output is written without a further Flush:
//
//   - In outputIdle no flushed output is left. The writer looks for more output and enters outputIdle
//     under one lock, so a Flush that finds a writer can leave its output to it.
//   - In outputBlocked an event follows. The writer asks the kernel for it after the write that
//     took too little, and the kernel also reports room that appeared in between. A writer that has
//     only used up its flushRounds wakes the poller directly. From then until outputIdle the poller is
//     the writer, so it takes no event while a write returns.
//   - Without a poller there is no outputBlocked: a goroutine waits until all is written.
type outputState int

const (
	outputIdle    outputState = iota // no goroutine writes, and all flushed output is written
	outputWriting                    // a goroutine writes, also what others queue meanwhile
	outputBlocked                    // the poller writes the rest when the network takes more
)

// pendingBytes returns the number of bytes that are not written.
func (o *output) pendingBytes() int { return o.queued.len() + o.left }

// addFrame queues the frame with m.
func (o *output) addFrame(m Marshaler, pool *bufferPool) {
	start := len(o.queued.own)
	o.queued.addFrame(m, pool)
	if o.ahead {
		o.queued.removeByte(start)
		o.ahead = false
	}
}

// nextPiece selects the next piece if the current one is written. It returns false if there is
// none.
func (o *output) nextPiece() bool {
	if len(o.piece) == 0 {
		if o.left == 0 && o.queued.len() > 0 {
			o.current, o.queued, o.spare = o.queued, outgoing{own: o.spare}, nil
			o.left = o.current.len()
		}
		o.piece = o.current.nextPiece()
	}
	return len(o.piece) > 0
}

// removeWritten removes the first n bytes of the current piece.
func (o *output) removeWritten(n int, pool *bufferPool) {
	o.piece = o.piece[n:]
	o.left -= n
	o.written += uint64(n)
	o.short = len(o.piece) > 0
	if o.left == 0 {
		o.spare = pool.keepSmall(o.current.own)
		o.current, o.piece = outgoing{}, nil
	}
}

// Queue appends a frame with m to the output, for Flush to write. It never blocks. It returns the
// reason if the connection has ended. This frame may be the reason: too much output ends the
// connection with ErrSlowReader. The value of a Response must not change afterwards, because a
// large one is not copied.
func (c *Conn) Queue(m Marshaler) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	c.output.addFrame(m, c.buffers)
	if n := c.output.pendingBytes(); n > c.cfg.MaxOutput {
		c.endLocked(fmt.Errorf("%w: %d bytes wait to be sent, and %d is the limit", ErrSlowReader, n, c.cfg.MaxOutput))
	}
	return c.err
}

// QueueText appends raw text, without a frame header, to the output. It is for a client that speaks
// another protocol.
func (c *Conn) QueueText(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.output.queued.own = append(c.output.queued.own, text...)
}

// Probe is like Err, but also finds out whether the other end has closed the whole connection, or only its
// sending half. TCP shows that only by a reset in answer to output. So if the other end is Silent, Probe
// sends the first byte of the next frame early, and the caller has to queue a frame afterwards. That byte is
// 0 for all frames below 16 MiB.
//
// The reset takes a round trip, so a later call may be the first to return an error. If the other end reads
// the byte, and only then closes, nothing shows that before the next frame.
func (c *Conn) Probe() error {
	if !c.Silent() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil && !c.output.ahead {
		c.output.queued.own, c.output.ahead = append(c.output.queued.own, 0), true
		c.flushLocked()
	}
	if c.entry != nil && c.entry.sock.WasReset() || c.entry == nil && c.raw.WasReset() {
		c.endLocked(fmt.Errorf("probe: %w", syscall.ECONNRESET))
	}
	return c.err
}

// TryQueue is Queue for callers that can wait. If the waiting output has reached the soft limit, or
// the connection has ended, it queues nothing and returns false. Await waits until it can succeed,
// and returns the error.
func (c *Conn) TryQueue(m Marshaler) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.atSoftLimitLocked() {
		return false
	}
	c.output.addFrame(m, c.buffers)
	return true
}

// OutputReady flushes, and reports whether the waiting output is below the soft limit. A server
// calls it before it reads requests, so that a client has to read their responses. It waits as
// InputReady does: without a poller, ok is false only with an error. With a poller, ok is false at
// once, and the poller calls Input when the output is below the soft limit.
func (c *Conn) OutputReady() (ok bool, err error) {
	if c.entry != nil {
		return c.TryAwait()
	}
	err = c.Await()
	return err == nil, err
}

// Await flushes, and blocks until the waiting output is below the soft limit. It returns the reason
// if the connection ended. Any goroutine may call it, except that of a poller.
func (c *Conn) Await() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.flushLocked(); c.atSoftLimitLocked(); {
		c.changed.Wait()
	}
	return c.err
}

// TryAwait flushes, and reports without waiting whether the unsent output is below the soft limit. It is
// for a connection with a poller: see OutputReady.
func (c *Conn) TryAwait() (ok bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushLocked()
	c.output.awaited = c.atSoftLimitLocked()
	if c.output.awaited {
		c.input.setPartial(false) // reading is paused, so an incomplete frame is not the sender's fault
	}
	return c.err == nil && !c.output.awaited, c.err
}

// atSoftLimitLocked reports whether the connection is open and its unsent output has reached the soft
// limit, so that Await has to wait.
func (c *Conn) atSoftLimitLocked() bool {
	n := c.output.pendingBytes()
	isTight := n >= tightSoftLimit && c.cfg.Budget != nil && !c.cfg.Budget.MayQueue(c.buffersLocked())
	return c.err == nil && (isTight || n >= c.cfg.Mark)
}

// Buffers returns the bytes of the connection's buffers, without the input that ConnConfig.Bulk limits, and
// without large values, which are not copied. With trim, it first drops the unused buffers for output.
func (c *Conn) Buffers(trim bool) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o := &c.output; trim && o.pendingBytes() == 0 {
		o.queued, o.spare = outgoing{}, nil
	}
	return c.buffersLocked()
}

func (c *Conn) buffersLocked() int {
	o := &c.output
	return cap(o.queued.own) + cap(o.current.own) + cap(o.spare) + int(c.input.grown.Load())
}

// Drain writes all queued output, and waits until the network has taken it. It returns the reason
// if the connection ended.
func (c *Conn) Drain() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.flushLocked(); c.err == nil && c.output.pendingBytes() > 0; {
		c.changed.Wait()
	}
	return c.err
}

// DrainQueued is like Drain, but does not wait for output that is queued after the call.
func (c *Conn) DrainQueued() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	end := c.output.written + uint64(c.output.pendingBytes())
	for c.flushLocked(); c.err == nil && c.output.written < end; {
		c.changed.Wait()
	}
	return c.err
}

// Stuck reports whether the last write was incomplete, so that output waits for the other end to read.
// If Progress then stays the same, the other end has made no room.
func (c *Conn) Stuck() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.output.short
}

// Pending returns the number of bytes that are queued and not written yet.
func (c *Conn) Pending() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.output.pendingBytes()
}

// Flush writes as much of the output as the network takes. It never blocks: the poller writes the
// rest, or a goroutine that ends with the output. If the connection has no descriptor, that
// goroutine writes everything.
func (c *Conn) Flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushLocked()
}

func (c *Conn) flushLocked() {
	if c.output.state != outputIdle || !c.beginWrite() {
		return
	}
	for range flushRounds {
		if !c.raw.OK() || !c.writeOnce(c.tryWrite) {
			break
		}
		if !c.beginWrite() {
			return
		}
	}

	if c.entry != nil {
		c.leaveToPoller()
		return
	}
	go c.drainOutput()
}

// beginWrite prepares the next write, and returns true. If there is no output, or the connection
// ended, it ends the writing and returns false.
func (c *Conn) beginWrite() bool {
	if c.err != nil || !c.output.nextPiece() {
		c.output.state = outputIdle
		return false
	}
	c.output.state = outputWriting
	return true
}

// writeOnce writes the current piece with one call, without holding the mutex. It reports whether
// all of the piece was taken.
func (c *Conn) writeOnce(write func([]byte) (int, error)) bool {
	o := &c.output
	piece := o.piece
	c.mu.Unlock()
	n, err := write(piece)
	c.mu.Lock()
	c.cfg.Traffic.Sent.Add(int64(n))
	if c.cfg.Own != nil {
		c.cfg.Own.Sent.Add(int64(n))
	}
	if o.short {
		c.sent.Add(uint64(n))
	}

	hasGrown := cap(o.current.own) > firstBuffer
	if o.removeWritten(n, c.buffers); hasGrown && o.pendingBytes() == 0 {
		c.trimIdleLocked()
	}
	if err != nil {
		c.endLocked(fmt.Errorf("write: %w", err))
	}

	c.changed.Broadcast()
	if o.awaited && !c.atSoftLimitLocked() {
		o.awaited = false
		c.kickLocked()
	}
	return !o.short
}

// trimIdleLocked charges the buffers of a connection without output to ConnConfig.Budget, and returns them to the
// pool if that is short.
func (c *Conn) trimIdleLocked() {
	if budget, o := c.cfg.Budget, &c.output; budget != nil && !budget.MayKeep(c.buffersLocked()) {
		c.buffers.put(o.queued.own)
		c.buffers.put(o.spare)
		o.queued, o.spare = outgoing{}, nil
		budget.MayKeep(c.buffersLocked())
	}
}

// leaveToPoller makes the poller continue when the network takes more output. That may already be
// the case.
func (c *Conn) leaveToPoller() {
	c.output.state = outputBlocked
	if c.output.short {
		c.entry.poller.reportWritable(c.entry, true)
	} else {
		c.kickLocked()
	}
}

// onWritable is called by the poller when the network takes output again.
func (c *Conn) onWritable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.output.state != outputBlocked {
		return
	}

	c.output.state = outputIdle
	c.flushLocked()
	if c.output.state == outputIdle {
		c.entry.poller.reportWritable(c.entry, false)
	}
}

// drainOutput writes all output, and waits for the other end.
func (c *Conn) drainOutput() {
	write := c.writePiece
	switch {
	case c.tls.conn != nil:
		write = func(b []byte) (int, error) { return c.writeSealed(b, c.raw.Write) }
	case c.raw.OK():
		write = c.raw.Write
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.beginWrite() {
		c.writeOnce(write)
	}
}

// tryWrite writes as much of b as the network takes without waiting.
func (c *Conn) tryWrite(b []byte) (int, error) {
	if c.tls.conn != nil {
		return c.writeSealed(b, c.tryWriteWire)
	}
	return c.tryWriteWire(b)
}

// tryWriteWire is tryWrite for the bytes that the other end receives, which TLS has encrypted.
func (c *Conn) tryWriteWire(b []byte) (int, error) {
	if c.entry != nil {
		return c.entry.sock.Write(b)
	}
	return c.raw.TryWrite(b)
}

// writePiece writes the first part of b. It is short, so that the progress of a long output is
// visible.
func (c *Conn) writePiece(b []byte) (int, error) {
	return c.nc.Write(b[:min(len(b), keepBuffer)])
}
