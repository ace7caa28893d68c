package consensus

// If the quorum needs a weak member, nominations queue on the way to it. Once that takes longer than
// Config.Timeout, each write fails and still uses the member's capacity. So a node that has waited
// for a lagging member limits its bytes in flight to what the quorum takes in time. Quick answers
// double the limit with each round trip, up to Config.MaxInflight (TestQuorumWaitsForWeakMember).

// pacing is the part of a Machine with the limit of its bytes in flight.
type pacing struct {
	limit int64 // the limit on the bytes in flight; at most Config.MaxInflight

	// latest is how long the latest nomination took to be chosen, capped at the target time of
	// adjustPacing. shortest is the shortest time that a nomination has taken since pacing began.
	latest, shortest int64

	neededAt int64 // when the limit last held a proposal back
}

const (
	minInflight = 32 << 10 // the lowest limit on the bytes in flight that pacing sets
	queueShare  = 8        // nominations may queue for Config.Timeout/queueShare
)

// awaitsLaggingMember reports whether this node has a quorum only with a member that is lagging.
func (m *Machine) awaitsLaggingMember() bool {
	isHeard := func(x *node) bool { return x.IsHeard() }
	canVote := func(x *node) bool { return x == m.self || x.IsHeard() && !x.IsLagging() }
	return m.currentConfig().suspects() != 0 && !m.holdsForQuorum(canVote) && m.holdsForQuorum(isHeard)
}

// isPaced reports whether the limit is below Config.MaxInflight, and has lately held a proposal back. A
// limit that holds nothing back has to expire. Otherwise, if the network slowed down later,
// adjustPacing would blame the delay on nominations that queue at a weak member, and throttle writes
// for no reason.
func (m *Machine) isPaced() bool {
	return m.pacing.limit < m.cfg.MaxInflight && m.now-m.pacing.neededAt < 2*int64(m.cfg.Timeout)
}

// beginPacing lowers the limit of the bytes in flight to its minimum.
func (m *Machine) beginPacing() {
	m.pacing = pacing{limit: min(minInflight, m.cfg.MaxInflight), neededAt: m.now}
}

// adjustPacing sets the limit by the speed at which p, and the bytes ahead of it, were chosen.
func (m *Machine) adjustPacing(p *proposal) {
	if !m.isPaced() {
		return
	}
	c, took := &m.pacing, max(1, m.now-p.sentAt)
	if c.shortest == 0 || took < c.shortest {
		c.shortest = took
	}
	target := min(c.shortest, int64(m.cfg.Timeout)/3) + int64(m.cfg.Timeout)/queueShare
	c.latest = min(took, target)

	fits := int64(min(float64(p.inflight)*float64(target)/float64(took), float64(m.cfg.MaxInflight)))
	switch {
	case took > target:
		c.limit = max(fits, min(minInflight, m.cfg.MaxInflight))
	case fits > c.limit:
		// Raise the limit gradually: answers come in bursts, so one quick answer proves little.
		c.limit = min(fits, c.limit+int64(len(p.value)))
	}
}

// admitBytes reports whether p may be nominated within the limit of the bytes in flight. If the pacing
// limit holds p back, it records the time.
func (m *Machine) admitBytes(p *proposal) bool {
	bytes := m.proposals.inflight + int64(len(p.value))
	if m.proposals.inflight > 0 && bytes > m.pacing.limit && m.isPaced() {
		m.pacing.neededAt = m.now
		return false
	}
	return m.proposals.inflight == 0 || bytes <= m.cfg.MaxInflight
}

// forwardLimit returns how many bytes of forwarded mutations may be unanswered. The pacing limit applies
// to them too: a weak member's queue can make a paced node look partitioned for a moment, and the node's
// bridge would then flood the same weak member with the waiting proposals. Forwarded mutations do not
// keep the pacing limit from expiring, since their answers do not raise it.
func (m *Machine) forwardLimit() int64 {
	if m.isPaced() {
		return m.pacing.limit
	}
	return m.cfg.MaxInflight
}

// isTooLate reports whether p has too little time left to succeed. It is then refused. Otherwise an
// overload would nominate each write just before its deadline.
func (m *Machine) isTooLate(p *proposal) bool {
	return m.isPaced() && p.deadline-m.now < min(3*m.pacing.latest, int64(m.cfg.Timeout)*3/4)
}
