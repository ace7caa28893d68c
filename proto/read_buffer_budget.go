package proto

import (
	"container/list"
	"context"
	"errors"
	"sync"

	"github.com/ha/doozer/internal/sys/bounded"
)

// ErrBulk ends the connection with the oldest incomplete frame if all such frames need too much
// memory.
var ErrBulk = errors.New("incomplete frames use too much memory, and this connection has the oldest one")

// ReadBufferBudget limits the memory for incomplete frames of all its connections. Each connection may
// use keepBuffer bytes outside the budget. If their memory beyond that exceeds the limit, the
// connections whose frames began first are ended. A large frame normally takes milliseconds, so these
// are usually clients that stall on purpose. A nil budget has no limit.
type ReadBufferBudget struct {
	Most int // the limit, in bytes

	mu       sync.Mutex
	large    *bounded.Set[*Conn] // see largeConns; a pointer, so that budgets are comparable
	reserved int                 // the bytes that Reserve has granted
	waiting  list.List           // the waiting *reservation values, oldest first
	buffers  *bufferPool
}

// sharedBuffers returns the pool of the budget's connections, or a new one for a nil budget.
func (b *ReadBufferBudget) sharedBuffers() *bufferPool {
	if b == nil {
		return new(bufferPool)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.buffers == nil {
		b.buffers = new(bufferPool)
	}
	return b.buffers
}

// largeConns returns the connections with a large buffer, and its size. mu is held.
func (b *ReadBufferBudget) largeConns() *bounded.Set[*Conn] {
	if b.large == nil {
		b.large = new(bounded.Set[*Conn])
	}
	return b.large
}

// grow records that c needs a buffer of that size.
func (b *ReadBufferBudget) grow(c *Conn, bytes int) {
	if b == nil || bytes <= keepBuffer {
		return
	}
	b.mu.Lock()
	var oldest []*Conn
	if !c.released {
		oldest = b.largeConns().Put(c, bytes, b.Most-b.reserved)
	}
	b.mu.Unlock()
	endBulky(oldest)
}

// endBulky closes the connections that were evicted from the budget, with ErrBulk.
func endBulky(oldest []*Conn) {
	for _, c := range oldest {
		c.endWith(ErrBulk)
	}
}

// shrink records that c has a small buffer again, or has ended.
func (b *ReadBufferBudget) shrink(c *Conn, ended bool) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c.released = c.released || ended
	b.largeConns().Remove(c)
}

// reservation waits for a part of a budget.
type reservation struct {
	bytes int
	ready chan struct{} // closed when the bytes are reserved
}

// Reserve reserves bytes for a request whose length is known before it arrives, as with HTTP, until
// release is called. All reservations together get at most half of the budget. Reserve waits for
// room until ctx ends, and then returns its error.
func (b *ReadBufferBudget) Reserve(ctx context.Context, bytes int) (release func(), err error) {
	if b == nil {
		return func() {}, nil
	}
	r := &reservation{min(bytes, b.Most/2), make(chan struct{})}
	b.mu.Lock()
	place := b.waiting.PushBack(r)
	b.mu.Unlock()
	b.releaseBytes(0)
	select {
	case <-r.ready:
		return func() { b.releaseBytes(r.bytes) }, nil
	case <-ctx.Done():
	}

	b.mu.Lock()
	b.waiting.Remove(place) // does nothing if the reservation was granted meanwhile
	b.mu.Unlock()
	select {
	case <-r.ready:
		b.releaseBytes(r.bytes)
	default:
		b.releaseBytes(0) // wake smaller reservations that were queued behind this one
	}
	return nil, ctx.Err()
}

// releaseBytes returns reserved bytes, and serves waiting reservations. If necessary, it ends
// connections with large frames.
func (b *ReadBufferBudget) releaseBytes(bytes int) {
	b.mu.Lock()
	b.reserved -= bytes
	for first := b.waiting.Front(); first != nil; first = b.waiting.Front() {
		r := first.Value.(*reservation)
		if b.reserved+r.bytes > b.Most/2 {
			break
		}
		b.reserved += r.bytes
		b.waiting.Remove(first)
		close(r.ready)
	}
	oldest := b.largeConns().Trim(b.Most - b.reserved)
	b.mu.Unlock()
	endBulky(oldest)
}
