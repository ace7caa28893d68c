package reconnect

// A node with far more than its share of the clients asks a few of them to move. Such a client makes one
// search, for a healthy node that is about as near. Then it ignores the request for a time: a short one
// after a move, since the next node may be full too, and a long one otherwise.

// crowding limits how often the client looks for another node when its node reports too many clients.
type crowding struct {
	notBefore Time
	searches  int // the number of searches since the latest move
	moves     moveHistory
}

func (NodeCrowded) applyTo(m *Machine) {
	c := &m.crowding
	if !m.choosesNode() || m.search.reasons != 0 || m.now < c.notBefore {
		return
	}
	c.searches++
	c.notBefore = m.now + Backoff(c.searches, pauseAfterStay, maxCrowdedPause)
	m.addReason(Crowded, 0, m.pace.spread)
}

// noteMove records a move away from a crowded node. It replaces the long pause that was set when the
// search began with the shorter pause that follows a move.
func (c *crowding) noteMove(now Time) {
	c.moves.add(now)
	c.searches, c.notBefore = 0, now+Backoff(c.moves.count, pauseAfterMove, maxCrowdedPause)
}
