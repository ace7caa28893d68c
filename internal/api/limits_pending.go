package api

// A connection is pending while the node owes it nothing: it has made no request yet, has not shown
// the secret that reads need, or is an HTTP connection between two requests. Each port has some
// places for these, and both share the places that clients leave free. When all are taken, the
// oldest pending connection is closed for a new one. So thousands of connections without a secret
// keep nobody out, and thousands of clients that arrive together, after the failure of another
// node, have time to make their first requests.

// Pending is a connection that may be closed to make room. Its dynamic type has to be comparable.
type Pending interface {
	// Evict closes the connection. It must not wait for the other end.
	Evict()
}

// AddPending adds a new connection, and evicts older ones if there are too many. They can be of the
// other port. RemovePending has to follow when the connection has ended.
func (l *Limits) AddPending(port Port, c Pending) {
	for _, oldest := range l.putPending(port, c) {
		oldest.Evict() // without the mutex: the connection may be asking for a place just now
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
		greedy := &l.pending[TCP] // so a flood at one port leaves half of the free places to the other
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

// free returns how many places for clients are free.
func (l *Limits) free() int { return max(0, l.most.Clients-l.clients()) }

// borrowed returns how many free places the pending connections of a port use.
func (l *Limits) borrowed(port Port) int {
	own := l.most.Strangers
	if port == HTTP {
		own = l.most.Spare - l.monitors() + max(0, l.requestRoom()-l.free())
	}
	return max(0, l.pending[port].Size()-own)
}
