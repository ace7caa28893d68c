package client

import (
	"sync"
	"time"
)

const (
	freeHandshakes  = 3               // that a client may abandon before it slows down
	handshakeRefill = 5 * time.Second // until it may abandon one more
	slowStagger     = 2 * time.Second // replaces dialStagger while the budget is spent
)

// dialBudget is a token bucket for handshakes that a client abandons because their answers are
// late. A busy node still does their work, so thousands of impatient clients keep it busy. A client
// that has spent its budget probes no distances, and waits longer for each node that has accepted
// its connection. A node that is down costs nothing, so it delays no failover.
type dialBudget struct {
	mu     sync.Mutex
	fullAt time.Time // when all tokens are back
}

// spend takes a token. An empty bucket stays empty: a long outage leaves no debt.
func (b *dialBudget) spend(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	missing := max(b.fullAt.Sub(now), 0) + handshakeRefill
	b.fullAt = now.Add(min(missing, freeHandshakes*handshakeRefill))
}

// isSpent reports whether no token is left.
func (b *dialBudget) isSpent(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.fullAt.Sub(now) > (freeHandshakes-1)*handshakeRefill
}
