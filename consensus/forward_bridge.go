package consensus

// A partitioned member gets no mutation chosen. If it hears a member that hears a majority, it uses
// that one as a bridge: it forwards its own mutations, and those of followers. So a restarted node
// that reaches only this member can take its slot, and add the vote that this member lacks. If the
// bridge is lost, a follower's mutations end by its own timeout, since no message says "unknown".
// A member whose own quorum needs a lagging member uses a bridge in the same way.

// isCutOff reports whether this node is a member, and has links to less than a majority. Without a
// bridge it then refuses forwarded mutations. A silence does not count, since it mostly ends soon.
func (m *Machine) isCutOff() bool {
	if !m.self.IsPartitioned() || m.isFollower() {
		return false
	}
	return !m.holdsForQuorum(func(x *node) bool { return x == m.self || x.IsLinked() })
}

// isStranded reports whether this node is a member that has neither a quorum nor a bridge. While its
// links last, that counts only after a time: a network that has just slowed down looks the same, and
// there a write that waited for the proof of a quorum would come too late.
func (m *Machine) isStranded() bool {
	if !m.self.IsPartitioned() || m.isFollower() || m.findBridge() != nil {
		return false
	}
	return m.isCutOff() || m.now-m.self.PartitionedAt() > int64(m.cfg.LagTime)
}

// refuseForwardsIfCutOff refuses the waiting mutations of other nodes, which may know a better member.
func (m *Machine) refuseForwardsIfCutOff() {
	for _, x := range m.nodes {
		if x.openForwards > 0 && m.isCutOff() {
			m.refuseQueued(x)
		}
	}
}

// findBridge returns the fittest member that hears this node and a majority that can vote, if this
// node needs one. Otherwise it returns nil.
func (m *Machine) findBridge() (best *node) {
	if !m.self.IsPartitioned() && !m.awaitsLaggingMember() || m.isFollower() {
		return nil
	}
	for _, x := range m.currentConfig().nodes {
		isHeardByX := func(y *node) bool { return x.Hears(y.Peer) && (y == m.self || !y.IsLagging()) }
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
