package reads

import (
	"maps"
	"sync"

	"github.com/ha/doozer/internal/api"
)

// Conn is the memory of the reads and responses of one client's connection.
type Conn struct {
	memory    *api.Holder
	most      int              // the memory for all clients
	setUnsent func(exist bool) // called with mu held

	mu       sync.Mutex            // also guards each reservation and Hold of the connection
	buffers  int                   // the bytes of the reservations that have no turn
	holds    map[*Hold]func() bool // the unreleased Holds, with their arguments of ReleaseWhen; nil if there is none
	isClosed bool
}

// NewConn returns a Conn that charges memory. most is the limit of its Ledger. setUnsent is told when responses begin
// to wait for the client, and when none is left.
func NewConn(memory *api.Holder, most int, setUnsent func(exist bool)) *Conn {
	return &Conn{memory: memory, most: most, setUnsent: setUnsent}
}

// NewRead returns the Read for a call whose responses take weight times the memory that they take in gRPC.
func (c *Conn) NewRead(weight int) *Read { return &Read{conn: c, weight: weight} }

// reservation is memory that is charged to a connection, by a turn or as a buffer. Its size is max(owned, held).
type reservation struct {
	conn   *Conn
	turn   *api.Turn
	buffer int // the part of Conn.buffers; 0 if there is a turn

	owned int // the bytes for the Read, which changes them with Read.mu held too; 0 after Read.End
	held  int // the sum of all Holds
}

// grow raises owned to bytes, if that is possible without waiting.
func (s *reservation) grow(bytes int, mayBeBuffer bool) bool {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	size, ok := max(bytes, s.held), true
	switch {
	case s.turn != nil:
		ok = s.turn.Grow(size)
	case mayBeBuffer && !c.memory.IsThrottled():
		s.setBuffer(size)
	default:
		if s.turn, ok = c.memory.TryTurn(size); ok {
			s.setBuffer(0)
		}
	}
	if ok {
		s.owned = bytes
	}
	return ok
}

// change calls edit, and charges the new size. It ends the turn's time to build.
func (s *reservation) change(edit func()) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	edit()
	switch size := max(s.owned, s.held); {
	case s.turn == nil:
		s.setBuffer(size)
	case size > 0:
		s.turn.Built(size)
	default:
		s.turn.End()
		s.turn = nil
	}
}

func (s *reservation) setBuffer(bytes int) {
	c := s.conn
	c.buffers, s.buffer = c.buffers+bytes-s.buffer, bytes
	c.memory.SetBuffer(api.Network, c.buffers)
}

// Hold is the memory of a response that waits for the client. A nil Hold holds nothing.
type Hold struct {
	room  *reservation
	bytes int
}

func (s *reservation) hold(bytes int) *Hold {
	h := &Hold{room: s, bytes: bytes}
	s.change(func() {
		c := s.conn
		if c.isClosed {
			return
		}
		if c.holds == nil {
			c.holds = make(map[*Hold]func() bool)
			c.setUnsent(true)
		}
		s.held, c.holds[h] = s.held+bytes, nil
	})
	return h
}

// update calls edit, unless h was released.
func (h *Hold) update(edit func(*Conn)) {
	h.room.change(func() {
		if _, isHeld := h.room.conn.holds[h]; isHeld {
			edit(h.room.conn)
		}
	})
}

// Resize corrects the size of the response.
func (h *Hold) Resize(bytes int) {
	h.update(func(*Conn) { h.room.held, h.bytes = h.room.held+bytes-h.bytes, bytes })
}

// ReleaseWhen makes Conn.ReleaseForgotten release h once isGone returns true.
func (h *Hold) ReleaseWhen(isGone func() bool) { h.update(func(c *Conn) { c.holds[h] = isGone }) }

// Release frees the memory. Further calls do nothing.
func (h *Hold) Release() {
	if h == nil {
		return
	}
	h.update(func(c *Conn) {
		h.room.held -= h.bytes
		if delete(c.holds, h); len(c.holds) == 0 {
			c.holds = nil
			c.setUnsent(false)
		}
	})
}

// ReleaseForgotten releases the Holds whose responses are gone: see Hold.ReleaseWhen.
func (c *Conn) ReleaseForgotten() {
	c.mu.Lock()
	holds := maps.Clone(c.holds)
	c.mu.Unlock()
	for h, isGone := range holds {
		if isGone != nil && isGone() {
			h.Release()
		}
	}
}

// Close releases all Holds, including later ones, because the connection has ended.
func (c *Conn) Close() {
	c.mu.Lock()
	c.isClosed = true
	holds := maps.Clone(c.holds)
	c.mu.Unlock()
	for h := range holds {
		h.Release()
	}
}
