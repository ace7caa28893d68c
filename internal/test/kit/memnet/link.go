package memnet

import "time"

// pieceBytes is the most that a connection puts on a narrow link at once, as in a packet of TCP.
const pieceBytes = 1460

// link is one direction of a host's connection to the network.
type link struct {
	capacity int64     // in bytes a second; 0: unlimited
	freeAt   time.Time // when it has carried the pieces that wait for it
	carried  int64     // bytes, while it had a capacity
}

// SetCapacity limits the bytes a second between this host and the others, in each direction. The
// connections that have something to send take turns, so long writes arrive in pieces. 0 ends the
// limit.
func (h *Host) SetCapacity(bytes int64) {
	h.network.change(func() { h.inbound.capacity, h.outbound.capacity = bytes, bytes })
}

// Sent returns how many bytes the host has sent to others while it had a capacity.
func (h *Host) Sent() int64 {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	return h.outbound.carried
}

// carry returns when some bytes have passed the link, which they reach at a time.
func (l *link) carry(bytes int, at time.Time) time.Time {
	if l.capacity == 0 {
		return at
	}
	l.carried += int64(bytes)
	if l.freeAt.Before(at) {
		l.freeAt = at
	}
	l.freeAt = l.freeAt.Add(time.Duration(bytes) * time.Second / time.Duration(l.capacity))
	return l.freeAt
}

// isNarrow reports whether a capacity limits the stream. Bytes for a closed reader use none of it.
func (s *stream) isNarrow() bool {
	from, to := s.from.host, s.to.host
	return from != to && !s.broken && from.outbound.capacity+to.inbound.capacity > 0
}

// releasePiece sends the next piece of the held packets, unless the previous one is still on a link.
func (s *stream) releasePiece() {
	if s.onLink || len(s.held) == 0 {
		return
	}
	piece, bytes := s.cutPiece()
	passed := s.to.host.inbound.carry(bytes, s.from.host.outbound.carry(bytes, time.Now()))
	s.launch(piece, passed)
	s.onLink = true
	time.AfterFunc(time.Until(passed), func() {
		s.change(func() {
			s.onLink = false
			s.release()
		})
	})
}

// cutPiece removes up to pieceBytes from the held packets.
func (s *stream) cutPiece() (piece []packet, bytes int) {
	for len(s.held) > 0 && bytes < pieceBytes {
		p := s.held[0]
		if room := pieceBytes - bytes; len(p.data) > room {
			p.data, s.held[0].data = p.data[:room], p.data[room:]
		} else {
			s.held = s.held[1:]
		}
		piece, bytes = append(piece, p), bytes+len(p.data)
	}
	return piece, bytes
}
