package api

import "time"

// The numbers of a pace.
const (
	// fewClients is the number of clients that may all move at once.
	fewClients = 100

	// minWindow is the least number of clients that move at a time.
	minWindow = 16

	// queueTime is how much longer than at their quickest the moves may take before the window shrinks.
	// The handshakes then queue, and delay renewals by about as much.
	queueTime = 100 * time.Millisecond

	// movePatience is the longest time for which a client occupies its place in the window.
	movePatience = time.Second
)

// pace decides how many clients a stopping node sends away, and when. It has no clock: times count from
// the start of the handover. Its rules:
//
//  1. Up to fewClients leave at once.
//  2. Otherwise a window of clients moves at a time, and the next client follows when one has left.
//  3. The window grows while the moves are about as quick as ever, and otherwise shrinks. So busy machines
//     lower the rate, and a long way to the next node does not.
//  4. A client that has not left after movePatience frees its place.
//  5. While no client leaves at all, as when all nodes stop, the window begins at minWindow again, and
//     doubles with each movePatience.
//  6. The pace never falls behind an even one that ends at the time limit.
type pace[C comparable] struct {
	total        int           // the number of clients at the time begun
	begun, limit time.Duration // the even pace of rule 6 runs between these times
	isFixed      bool          // rule 3 does not apply, because the times of the moves are only assumed
	isHeld       bool          // other clients go first, so the window has no places

	moving map[C]time.Duration // the clients that were sent away and have not left, with the time of their turn
	busy   int                 // the occupied places of the window
	window float64             // how many clients may move at a time: see rule 3

	doublings int           // how often the window has doubled: see rule 5
	movedAt   time.Duration // when a client last left, or the window last doubled

	moves    int           // the number of clients that have left within movePatience
	moveTime time.Duration // the moving average of their times from the turn until they have left
	quickest time.Duration // the lowest moveTime since the first minWindow moves
}

func newPace[C comparable](total int, now, limit time.Duration) *pace[C] {
	return &pace[C]{
		total: total, begun: now, limit: limit,
		moving: make(map[C]time.Duration), window: minWindow, movedAt: now, quickest: movePatience,
	}
}

// advance frees the places of the clients that have left, or have used up movePatience. hasLeft gets the
// time since a client's turn.
func (p *pace[C]) advance(now time.Duration, hasLeft func(c C, took time.Duration) bool) {
	p.busy = 0
	for c, turn := range p.moving {
		switch took := now - turn; {
		case hasLeft(c, took):
			delete(p.moving, c)
			p.doublings, p.movedAt = 0, now
			p.adaptWindow(took)
		case took < movePatience:
			p.busy++
		}
	}
	if p.busy < len(p.moving) && now-p.movedAt >= movePatience && p.places() < p.total {
		p.window, p.movedAt = minWindow, now
		p.doublings++
	}
}

// adaptWindow applies rule 3 after a move. In the time of one move, the window grows by a quarter, or
// shrinks by half.
func (p *pace[C]) adaptWindow(took time.Duration) {
	if took < movePatience {
		p.moves++
		p.moveTime += (took - p.moveTime) / time.Duration(min(p.moves, minWindow))
	}
	if p.moves < minWindow || p.isFixed {
		return
	}
	p.quickest = min(p.quickest, p.moveTime)
	if took < movePatience && p.moveTime <= p.quickest+queueTime {
		p.window += 0.25
	} else {
		p.window = max(minWindow, p.window-0.5)
	}
}

// places returns the number of clients that may move at a time.
func (p *pace[C]) places() int { return int(p.window) << p.doublings }

// room returns how many of the waiting clients may be sent away now.
func (p *pace[C]) room(now time.Duration, waiting int) int {
	if p.total <= fewClients || now >= p.limit {
		return waiting
	}
	mayWait := int(float64(p.total) * float64(p.limit-now) / float64(p.limit-p.begun))
	if p.isHeld {
		return max(0, waiting-mayWait)
	}
	return min(waiting, max(0, p.places()-p.busy, waiting-mayWait))
}

// noteTurn records that a client was sent away.
func (p *pace[C]) noteTurn(c C, now time.Duration) {
	p.moving[c] = now
	p.busy++
}

// isHurried reports whether far more clients move than the machines have managed, because of rule 5 or 6.
func (p *pace[C]) isHurried() bool { return p.total > fewClients && p.busy > 2*int(p.window) }
