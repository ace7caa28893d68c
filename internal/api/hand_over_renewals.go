package api

import (
	"maps"
	"time"
)

// An HTTP client renews its session on a connection of its own. It listens there only while it waits for an
// answer, so the node cannot call it: a renewal that arrives takes a turn if the pace has room.
//
// A client can return to this node, through a load balancer or because it knows no other one. Its new
// connection is served, and waits for the next round. Rounds follow each other as long as they help.

// renewalSilence ends a round in which no waiting client has renewed for this time. The remaining
// connections are unused, or their leases are so long that they need no turns.
const renewalSilence = 3 * time.Second

// Renewer is an HTTP connection that has carried a session's renewal. Its dynamic type has to be comparable.
type Renewer any

// renewalRound gives a turn to each connection that had carried a renewal when the round began.
type renewalRound struct {
	*pace[*renewalMove]
	waiting group[Renewer]
	heardAt time.Duration // when a waiting client last renewed
	turns   int           // the turns since the last advanceRenewals
}

// renewalMove is the move of a connection to another node.
type renewalMove struct{ hasLeft func() bool }

func newRenewalRound(g group[Renewer], now, limit time.Duration) *renewalRound {
	return &renewalRound{pace: newPace[*renewalMove](len(g), now, limit), waiting: maps.Clone(g), heardAt: now}
}

// AddRenewer registers a connection at its first renewal. The caller must call RemoveRenewer later.
func (h *HandOver) AddRenewer(c Renewer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.renewers.add(c, &h.serial)
}

// RemoveRenewer removes a connection that has ended, if it was added.
func (h *HandOver) RemoveRenewer(c Renewer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.renewers, c)
	if h.round != nil {
		delete(h.round.waiting, c)
	}
}

// TakeTurn reports whether a connection on which a renewal has arrived has to move now. If so, the caller
// must end the connection after its answer, and Run calls hasLeft until that returns true.
func (h *HandOver) TakeTurn(c Renewer, hasLeft func() bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.round
	if r == nil || r.waiting[c] == 0 {
		return false
	}
	r.heardAt = time.Since(h.start)
	if r.room(r.heardAt, len(r.waiting)) == 0 {
		return false
	}
	r.noteTurn(&renewalMove{hasLeft}, r.heardAt)
	r.turns++
	delete(r.waiting, c)
	delete(h.renewers, c)
	return true
}

// advanceRenewals frees the places of clients that have moved, and returns the turns since its last call.
// After a round, it begins another one if at least a third of the clients has left for good.
func (h *HandOver) advanceRenewals(now time.Duration) (turns int) {
	r := h.round
	turns, r.turns = r.turns, 0
	r.advance(now, func(m *renewalMove, _ time.Duration) bool { return m.hasLeft() })
	switch remaining := len(h.renewers); {
	case now >= r.limit:
		h.round = nil
	case len(r.waiting)+r.busy > 0 && now-r.heardAt < renewalSilence:
	case remaining > 0 && 3*remaining <= 2*r.total:
		h.round = newRenewalRound(h.renewers, now, r.limit)
	default:
		h.round = nil
	}
	return turns
}
