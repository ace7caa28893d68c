package consensus

import "github.com/ha/doozer/consensus/internal/detector"

// A lagging member cannot keep up with the cluster's writes. It must cost the others no more than a dead
// one (TestWeakMembersCostNothing in package sim). Package detector says when a member is lagging.
// Safety does not depend on this file: it only withholds messages, and starts rounds.
//
//   - The others fill its slots ahead of use, since its own skips end with its window.
//   - They send it no messages about open entries, which would only queue. It gets applied entries by
//     FOLLOW, and of these only as many as it has lately taken: see subscription.
//   - It votes again when it has caught up. If the quorum needs it, the log stops until then
//     (TestQuorumWaitsForWeakMember).
//   - When the entries that it lacks are no longer stored, it copies the tree only if it may keep up
//     afterwards: see copying.go.

// isWithheld reports whether messages of kind k are not sent to x. A lagging node gets no messages about
// open entries.
func (x *node) isWithheld(k Kind) bool { return x.IsLagging() && k.ranged() }

// resumeCaughtUp makes this node's open rounds due again when a member has stopped lagging. That
// member got none of their messages, and the time between repetitions has grown meanwhile.
func (m *Machine) resumeCaughtUp() {
	for _, x := range m.nodes {
		if x.wasLagging && !x.IsLagging() && x != m.self {
			for _, in := range m.win.instances(m.win.lo, min(m.filling.coordinated, m.win.hi)) {
				in.sent, in.times = 0, 0
			}
		}
		x.wasLagging = x.IsLagging()
	}
}

// needsFilling reports whether other members should turn x's unused log slots into nops in advance. That
// is the case if x is partitioned or far behind, and so cannot give the slots up before writes wait for
// them.
func (m *Machine) needsFilling(x *node) bool {
	return x.IsSurelyPartitioned() || x.IsLagging() || m.holdsWindowBack(x)
}

// holdsWindowBack reports whether x is so far behind that it will soon be unable to skip the slots that
// others need, since it can skip only within its own window. The log would then advance at x's speed,
// and x would never count as lagging. The result is true only if x forwards its writes. Otherwise x
// needs its slots, and its own writes slow down with it.
func (m *Machine) holdsWindowBack(x *node) bool {
	forwards := x.IsSlow() || x.IsOutlying() && m.now-x.nominatedAt > int64(m.cfg.Timeout)
	if !forwards || x == m.self {
		return false
	}
	lacks := int64(m.log.next - m.log.firstFrom(x.Applied()+1))
	return lacks*int64(len(m.currentConfig().nodes)) > m.cfg.Alpha/8 || x.Applied() < m.log.floor
}

// mayBeFilledAhead reports whether this node takes part in another member's rounds that turn x's unused
// slots into nops. The test is looser than needsFilling, by which that member starts the rounds, because
// that member's measurements may be one heartbeat newer.
func (m *Machine) mayBeFilledAhead(x *node) bool {
	return x.IsPartitioned() || x.IsLagging() || x.Lag() > int64(m.cfg.LagTime)/2 || x.Pace() > detector.Quick
}

// newestApplied returns the highest seqn that this node, or a trusted one with a link, has applied.
func (m *Machine) newestApplied() int64 {
	newest := m.applied
	for _, x := range m.nodes {
		if x.Applied() > newest && x.IsLinked() && m.trustsValuesOf(x) {
			newest = x.Applied()
		}
	}
	return newest
}
