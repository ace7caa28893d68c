package consensus

// A member without links to a majority gets a mutation chosen only if another one finds it while it
// fills that member's slots. That takes several round trips and attempts. So if it hears a member
// that hears a majority, it uses that one as a bridge: it forwards its own mutations, and those of
// followers. A restarted node may reach only this member, and needs writes to take its slot.

// isCutOff reports whether this node is a member, and has links to less than a majority. A silence
// does not count, since it mostly ends before forwarding would pay.
func (m *Machine) isCutOff() bool {
	if !m.self.IsPartitioned() || m.isFollower() {
		return false
	}
	return !m.holdsForQuorum(func(x *node) bool { return x == m.self || x.IsLinked() })
}

// findBridge returns the fittest member that hears this node and a majority, or nil.
func (m *Machine) findBridge() (best *node) {
	for _, x := range m.currentConfig().nodes {
		isHeardByX := func(y *node) bool { return x.Hears(y.Peer) }
		isBridge := m.fitnessOf(x) != unfit && !x.IsSuspect() && m.holdsForQuorum(isHeardByX)
		if isBridge && (best == nil || m.fitnessOf(x) < m.fitnessOf(best)) {
			best = x
		}
	}
	return best
}

// holdsForQuorum reports whether a condition holds for a majority of the members in force.
func (m *Machine) holdsForQuorum(holds func(*node) bool) bool {
	c, count := m.currentConfig(), 0
	for _, x := range c.nodes {
		if holds(x) {
			count++
		}
	}
	return count >= quorum(c)
}
