package consensus

// fitness says how well a member is suited to nominate forwarded mutations. Lower is better.
type fitness uint8

const (
	central fitness = iota // the best choice: its entries add no delay, since the others wait for it anyway
	// the member is far from most others; or it refused recently, and this node's quorum spans regions
	peripheral
	// the member is slow; it is a last resort for a node that cannot get mutations chosen itself
	sluggish
	partitioned // the member seems to have no quorum; a follower with few links cannot be sure
	unfit       // the member cannot take mutations now
)

// forwardTarget returns the member to which this node forwards mutations, or nil if there is none. It
// chooses again if that member is slow, partitioned or unable to take mutations, or if
// reviewForwardTarget has found a better one.
func (m *Machine) forwardTarget() *node {
	if x := m.forwards.via; x == nil || m.fitnessOf(x) >= sluggish {
		m.forwards.via = m.bestTarget(m.rand.IntN(len(m.configs[len(m.configs)-1].nodes)))
	}
	return m.forwards.via
}

// reviewForwardTarget drops the member to which this node forwards mutations if another one is
// fitter or clearly nearer. The next mutation then chooses again. It runs with each heartbeat.
func (m *Machine) reviewForwardTarget() {
	if x := m.forwards.via; x != nil {
		if best := m.bestTarget(0); best != nil && m.isBetterTarget(best, x) {
			m.forwards.via = nil
		}
	}
}

// bestTarget returns the best member for forwarded mutations, or nil. The search begins at the
// index first, and the earliest of equal members wins. A follower measures no RTTs, so different
// indexes spread the followers over the members.
func (m *Machine) bestTarget(first int) (best *node) {
	c := &m.configs[len(m.configs)-1]
	for i := range c.nodes {
		x := c.nodes[(first+i)%len(c.nodes)]
		if f := m.fitnessOf(x); f == unfit || (f >= sluggish && !m.isFollower()) {
			continue
		}
		if best == nil || m.isBetterTarget(x, best) {
			best = x
		}
	}
	return best
}

// isBetterTarget reports whether x is fitter than y, or as fit and clearly nearer.
func (m *Machine) isBetterTarget(x, y *node) bool {
	if fx, fy := m.fitnessOf(x), m.fitnessOf(y); fx != fy {
		return fx < fy
	}
	return m.detector.IsDistant() && x.IsNearerThan(y.Peer)
}

// fitnessOf returns the fitness of x. After a refusal x is unfit for a moment, since an immediate
// second attempt would only keep both busy.
func (m *Machine) fitnessOf(x *node) fitness {
	refusedLately := x.refusesUntil > 0 && m.now-x.refusesUntil < m.detector.LastingTime()
	switch {
	case x == m.self || !m.isMember(x) || x.retired || m.now < x.refusesUntil || !x.IsReachable(x == m.forwards.via):
		return unfit
	case x.IsSurelyPartitioned():
		return partitioned
	case x.IsSlow():
		return sluggish
	case x.IsOutlying() || (m.detector.IsDistant() && refusedLately):
		return peripheral
	}
	return central
}

// leaveFailedTargets requeues the repeatable mutations that were forwarded to a member that is now
// silent, deaf or partitioned, if another member can take them. A wrong suspicion only puts a mutation
// into the log twice.
func (m *Machine) leaveFailedTargets() {
	if len(m.forwards.open) == 0 {
		return
	}
	if best := m.bestTarget(0); best == nil || m.fitnessOf(best) >= partitioned {
		return
	}
	for _, x := range m.currentConfig().nodes {
		if !x.IsReachable(true) || x.IsSurelyPartitioned() {
			m.resendForwardsTo(x)
		}
	}
}

// abandonDeadTargets stops waiting for the mutations that were forwarded to a member which has probably
// died. Those that are safe to repeat are queued again, and the others end with an unknown outcome.
// Without this, their clients would wait for seconds, until the link is closed. So would later writes,
// which must not overtake them.
//
// It does nothing if this node's nearest quorum is in its own region. There a silence is more often a
// pause of the process, after which the mutations succeed.
func (m *Machine) abandonDeadTargets() {
	if !m.detector.IsDistant() || len(m.forwards.open) == 0 {
		return
	}
	for _, x := range m.currentConfig().nodes {
		if x.SeemsDead() {
			m.endForwardsTo(x)
		}
	}
}
