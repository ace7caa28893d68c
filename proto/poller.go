package proto

import "errors"

// Handler processes the input of a connection that a Poller reads.
type Handler interface {
	// Input is called when there may be input, for Conn.InputReady. The
	// poller's goroutine makes one call at a time, so Input must not block. If again
	// is true, it is called again after the other connections, even without new input.
	// After an error it is not called again.
	Input() (again bool, err error)
}

var (
	// ErrNotPolled means that a connection cannot be polled. Its reader
	// needs a goroutine.
	ErrNotPolled = errors.New("the connection cannot be polled")
	// errWriting is temporary: the output is being written.
	errWriting = errors.New("the connection cannot move to the poller yet: a write is in progress")
)

// Polled reports whether a poller reads the connection. Only the reader may call it.
func (c *Conn) Polled() bool { return c.entry != nil }

// Kick makes the poller call Input soon, if the connection has a poller.
func (c *Conn) Kick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.kickLocked()
}

func (c *Conn) kickLocked() {
	if c.entry != nil {
		c.entry.poller.kick(c.entry)
	}
}
