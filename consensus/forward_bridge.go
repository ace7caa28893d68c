package consensus

// A partitioned member cannot get a mutation chosen. If it hears another member that hears a quorum, it
// uses that member as a bridge: it forwards its own mutations there, and those of followers. So a
// restarted node that reaches only the partitioned member can still write itself into /ctl/cal, and then
// supply the missing vote. If the bridge is lost, a follower's mutations end by the follower's own
// timeout, since no message says "outcome unknown". A member whose own quorum needs a lagging member
// uses a bridge in the same way.

// isCutOff reports whether this node is a member, and has connections to less than a majority. It then
// refuses forwarded mutations, unless it can forward them onwards. Connections to silent members are
// included, since most silences end soon.
func (m *Machine) isCutOff() bool {
	if !m.self.IsPartitioned() || m.isFollower() {
		return false
	}
	return !m.holdsForQuorum(func(x *node) bool { return x == m.self || x.IsLinked() })
}

// isStranded reports whether this node is a member that reaches no quorum, and has no other member to
// forward through (a bridge), so that its writes must wait. If it is still connected to a quorum, it is
// stranded only after Config.LagTime. The reason is that a network which has just slowed down looks like
// a partition. On such a network, writes would time out if they were held back until heartbeats confirm
// the quorum.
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

// findBridge returns the best member to forward mutations to while this member cannot get them chosen
// itself. The bridge must hear this node and a quorum that can vote. findBridge returns nil if no bridge
// is needed, or none exists.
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

// holdsForQuorum reports whether a condition holds for a majority of the current members.
func (m *Machine) holdsForQuorum(holds func(*node) bool) bool {
	c, count := m.currentConfig(), 0
	for _, x := range c.nodes {
		if holds(x) {
			count++
		}
	}
	return count >= quorum(c)
}
