package api

// A connection is pending while the node owes it nothing: it has made no request yet, has not shown the
// secret that reads need, or is an HTTP connection between two requests. Each port has some slots for
// pending connections, and both ports share the slots that clients leave free. When all are taken, the
// port that uses more of the shared slots closes its oldest pending connection. So thousands of
// connections without a secret keep nobody out, and thousands of clients that arrive together, after the
// failure of another node, have time to make their first requests.

// Pending is a connection that may be closed to make room. Its dynamic type has to be comparable.
type Pending interface {
	// Evict closes the connection. It must not wait for the other end.
	Evict()
}

// AddPending adds a new pending connection, and evicts older ones, of either port, if there are too
// many. The caller must call RemovePending when the connection has ended.
func (l *Limits) AddPending(port Port, c Pending) {
	for _, oldest := range l.putPending(port, c) {
		oldest.Evict() // Evict runs outside the mutex, because the connection may be asking for a slot right now.
	}
}

func (l *Limits) putPending(port Port, c Pending) (evicted []Pending) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepPending(port, c)
	for {
		tcp, http := l.borrowed(TCP), l.borrowed(HTTP)
		if tcp+http <= l.free() {
			return evicted
		}
		// Evict from the port that borrows more slots. A flood at one port then leaves half of the free
		// slots to the other port.
		greedy := &l.pending[TCP]
		if http > tcp {
			greedy = &l.pending[HTTP]
		}
		evicted = append(evicted, greedy.Trim(greedy.Size()-1)...)
	}
}

// RemovePending removes a connection that has ended, or has turned out to be another node's.
func (l *Limits) RemovePending(port Port, c Pending) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending[port].Remove(c)
}

// Room returns how many more connections the TCP port takes at the moment, for callers that accept
// them one by one. It is never 0, since old pending connections make room.
func (l *Limits) Room() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.most.Strangers/2, l.most.Strangers+l.free()-l.borrowed(HTTP)-l.pending[TCP].Size())
}

// The methods below need the mutex.

// keepPending makes c the newest pending connection, and evicts none.
func (l *Limits) keepPending(port Port, c Pending) {
	l.pending[port].Put(c, 1, l.pending[port].Size()+1)
}

// freeSlots returns the number of unused client slots.
func (l *Limits) freeSlots() int { return max(0, l.most.Clients-l.clients()) }

// free returns the number of unused client slots for which there is memory, too.
func (l *Limits) free() int { return min(l.freeSlots(), int(max(0, l.Ledger.free())/HTTPBytes)) }

// borrowed returns how many unused client slots a port's pending connections occupy, beyond the port's
// own slots for them.
func (l *Limits) borrowed(port Port) int {
	own := l.most.Strangers
	if port == HTTP {
		own = l.most.Spare - l.monitors() + max(0, l.requestRoom()-l.freeSlots())
	}
	return max(0, l.pending[port].Size()-own)
}
