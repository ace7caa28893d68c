package proto

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/sys/socket"
)

// The sizes of a connection's buffers, in bytes.
const (
	firstBuffer = 4 << 10  // the first input buffer
	keepBuffer  = 64 << 10 // the largest buffer that an idle connection keeps

	defaultMaxOutput = 64 << 20  // more unsent output than this closes the connection
	defaultSoftLimit = 256 << 10 // with this much unsent output, the server stops reading, and streams pause
	tightSoftLimit   = 16 << 10  // the soft limit while ConnConfig.Budget is short
)

// ErrSlowReader ends a connection whose other end leaves too much output unread.
var ErrSlowReader = errors.New("the other end does not read its data fast enough")

// ConnConfig has the limits of a connection.
type ConnConfig struct {
	MaxFrame  int // bytes of the longest message to accept; 0 for MaxFrame
	MaxOutput int // bytes of waiting output; more ends the connection; 0 for 64 MiB
	// Mark is the soft limit: the bytes of waiting output at which TryQueue refuses and OutputReady
	// waits. 0 means 256 KiB.
	Mark int
	// Budget can lower the soft limit, and shrink the buffers of an idle connection. It may be nil.
	Budget OutputBudget

	Bulk    *ReadBufferBudget // shared by connections, limits their memory for input; nil for no limit
	Traffic *Traffic          // counts the connection's bytes; may be nil
	Own     *Traffic          // a second, unshared byte counter that SetTraffic leaves alone; may be nil
}

// OutputBudget is the memory that the output of several connections shares. Its methods must not use the
// connection.
type OutputBudget interface {
	// MayQueue receives the result of Conn.Buffers, and reports whether more output may wait. It is not called
	// while the output is small.
	MayQueue(buffers int) bool
	// MayKeep is like MayQueue, but reports whether an idle connection may keep its grown buffers.
	MayKeep(buffers int) bool
}

// Conn is a connection that carries frames. InputReady, Read, Next, OutputReady, TryAwait,
// Polled, SetMaxFrame and SetTraffic are for its reader: one goroutine at a time. All other methods are
// safe for concurrent use.
type Conn struct {
	nc  net.Conn
	raw socket.Conn // system calls on nc's descriptor, if it has one
	cfg ConnConfig
	tls tlsState

	buffers *bufferPool

	// entry is the connection's place in its poller, or nil. The reader sets it once, under mu.
	entry *entry

	received, sent atomic.Uint64 // the byte counts that Progress adds up
	input          input
	// released is set when the connection has ended, and so takes no more memory from cfg.Bulk. The mutex
	// of cfg.Bulk protects it.
	released bool

	mu      sync.Mutex
	changed sync.Cond // signalled when output was written, or err was set
	output  output
	err     error // why the connection ended; nil while it is open
}

// NewConn returns a connection that owns c.
func NewConn(c net.Conn, cfg ConnConfig) *Conn {
	cfg.MaxFrame = cmp.Or(cfg.MaxFrame, MaxFrame)
	cfg.MaxOutput = cmp.Or(cfg.MaxOutput, defaultMaxOutput)
	cfg.Mark = cmp.Or(cfg.Mark, defaultSoftLimit)
	if cfg.Traffic == nil {
		cfg.Traffic = new(Traffic)
	}

	conn := &Conn{nc: c, cfg: cfg, buffers: cfg.Bulk.sharedBuffers()}
	conn.changed.L = &conn.mu
	wire := wireOf(c)
	if wire != nil {
		c = wire.Conn
	}
	if sc, ok := c.(syscall.Conn); ok {
		conn.raw.Init(sc)
	}
	if wire != nil && conn.raw.OK() {
		conn.nc, conn.tls.conn, conn.tls.wire, wire.conn = c, conn.nc.(*tls.Conn), wire, conn
	}
	return conn
}

// Silent reports whether the other end will send nothing more, because it closed its side or the
// whole connection. Earlier input may still be unread. It returns false if the system does not
// tell.
func (c *Conn) Silent() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return true
	case c.entry != nil:
		return c.entry.sock.Silent()
	}
	return c.raw.Silent()
}

// Progress counts the bytes that the other end has sent, and those that it made room for: the bytes
// that were written after a partial write. While the number grows the other end is alive, even if
// no frame is complete. Bytes that the network takes immediately prove nothing, and are not
// counted.
func (c *Conn) Progress() uint64 { return c.received.Load() + c.sent.Load() }

// Delivered returns a number that grows while the other end reads waiting output. Where the system tells what the
// other end has acknowledged, it grows also between two writes, which a large socket buffer makes rare.
func (c *Conn) Delivered() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entry != nil {
		return c.sent.Load() + c.entry.sock.Acked()
	}
	return c.sent.Load() + c.raw.Acked()
}

// Received returns the number of bytes that were read so far. Any goroutine may call it.
func (c *Conn) Received() uint64 { return c.received.Load() }

// Close ends the connection immediately. Queued output is lost, except what an earlier Flush wrote.
func (c *Conn) Close() error {
	c.endWith(net.ErrClosed)
	return nil
}

// endWith closes the connection for a reason. Only the first reason counts.
func (c *Conn) endWith(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked(why)
}

func (c *Conn) endLocked(why error) {
	if c.err != nil {
		return
	}
	c.sendCloseNotify()
	c.err = why
	c.output.queued, c.output.spare = outgoing{}, nil
	c.cfg.Bulk.shrink(c, true)
	if c.entry != nil {
		c.entry.sock.Close()
		c.kickLocked() // to notify the reader
	} else {
		c.nc.Close() // no caller could act on its error
	}
	c.changed.Broadcast()
}

// Err returns the reason why the connection ended, or nil while it is open. If the other end is
// gone, a read or a write has to notice that first.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// RemoteAddr returns the address of the other end.
func (c *Conn) RemoteAddr() net.Addr { return c.nc.RemoteAddr() }

// RoundTrip returns the shortest round-trip time of the network that the kernel has measured, or 0
// if that is unknown. The connection must not have a poller.
func (c *Conn) RoundTrip() time.Duration {
	if !c.raw.OK() {
		return 0
	}
	return c.raw.RoundTrip()
}

// LocalAddr returns the address of this end.
func (c *Conn) LocalAddr() net.Addr { return c.nc.LocalAddr() }

// Traffic counts the bytes of connections, including frame headers. Several connections may share
// one.
type Traffic struct{ Received, Sent atomic.Int64 }

// SetTraffic makes t count all later bytes. Only the goroutine that reads may call it.
func (c *Conn) SetTraffic(t *Traffic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cfg.Traffic = t
}
