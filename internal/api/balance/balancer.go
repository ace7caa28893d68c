package balance

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// quietRounds is for how many rounds a client counts as active after the node last answered it. Idle
	// clients get answers to their pings, or heartbeats. A program that has moved may leave unused
	// connections behind.
	quietRounds = int(20 * time.Second / Round)

	// A new client is not asked to move for firstPause rounds: it may have just moved, or be about to
	// end. The pause doubles with each request to move, since a client that stays probably cannot move.
	firstPause = int(30 * time.Second / Round)
	maxPause   = int(time.Hour / Round)
)

// The states of a Client.
const (
	answered int32 = iota // the client got an answer since this round began
	quiet
	asked // the next answer asks the client to move
)

// Client is the part of a connection that a Balancer uses. The zero value is never asked to move.
type Client struct {
	state atomic.Int32

	// answeredAt is the round of the latest answer, dueAt is the first round in which the client may be
	// asked to move, and pause is the number of rounds between two such requests. Balancer.mu guards
	// them.
	answeredAt, dueAt, pause int
}

// TakeHint reports whether an answer has to ask the client to move. Call it for each answer, from
// any goroutine. A nil Client is never asked.
func (c *Client) TakeHint() bool {
	return c != nil && c.state.Load() != answered && c.state.Swap(answered) == asked
}

// Balancer has the clients of one node. The zero value is ready for use by any goroutine.
type Balancer struct {
	mu      sync.Mutex
	clients map[*Client]struct{} // bounded by the node's limits on connections
	round   int
	count   int // active clients at the beginning of the round
	trend   trend
}

// Add adds an authenticated client. The caller must call Remove later.
func (b *Balancer) Add(c *Client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.clients == nil {
		b.clients = make(map[*Client]struct{})
	}
	b.clients[c] = struct{}{}
	c.dueAt, c.pause = b.round+firstPause, firstPause
}

// Remove removes a client if the Balancer has it.
func (b *Balancer) Remove(c *Client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.clients, c)
}

// BeginRound begins a round, and returns the number of active clients, to be sent to the other members.
// The caller must call AskClients next.
func (b *Balancer) BeginRound() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.round, b.count = b.round+1, 0
	for c := range b.clients {
		if c.state.CompareAndSwap(answered, quiet) {
			c.answeredAt = b.round
		}
		if b.isActive(c) {
			b.count++
		}
	}
	return b.count
}

func (b *Balancer) isActive(c *Client) bool { return b.round-c.answeredAt < quietRounds }

// AskClients asks some clients to move to another node if this node has far more than its share. The
// request is a hint in the client's next answer. If no client has to move, AskClients withdraws the
// hints that are still unsent. Clients are asked in turn, so clients that ignore the hint do not prevent
// others from getting it.
func (b *Balancer) AskClients(others []Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var ask int
	b.trend, ask = decide(b.trend, b.count, others)

	var due []*Client
	for c := range b.clients {
		if ask == 0 || !b.isActive(c) {
			c.state.CompareAndSwap(asked, quiet)
		} else if c.dueAt <= b.round {
			due = append(due, c)
		}
	}
	slices.SortFunc(due, func(c, d *Client) int { return cmp.Compare(c.dueAt, d.dueAt) })
	for _, c := range due[:min(ask, len(due))] {
		c.pause = min(2*c.pause, maxPause)
		c.dueAt = b.round + c.pause
		c.state.Store(asked)
	}
}
