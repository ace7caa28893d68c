package consensus

import "slices"

// catchUp is the state of this node's search for missing entries. The source is the node that it asks,
// by FOLLOW, to stream the learned entries.
type catchUp struct {
	source       *node
	sourceAt     int64 // when this node chose the source
	sourceTurn   int   // the index in Machine.nodes at which nextSource starts
	followedAt   int64 // when this node last sent FOLLOW
	followedFrom int64 // learnedIndex when this node last sent FOLLOW
	lackingFrom  *node // the node that announced a value which is missing here
}

// needsSource reports whether this node needs another node to stream the learned entries to it. A
// follower and a lagging member always do. Any other member does if it lacks an announced value, if
// entries beyond its window are in use, or if it is behind and its log does not advance.
func (m *Machine) needsSource() bool {
	if m.currentConfig().self < 0 || m.self.IsLagging() {
		return true
	}
	still := m.now-m.progressAt > int64(m.cfg.Fill)/4 && !m.awaitsTransfer()
	return m.catchUp.lackingFrom != nil || still && m.isBehind() || m.highestInUse > m.win.hi
}

// requestStream sends FOLLOW to the source, and repeats it often enough that the stream does not
// stop. It changes the source if nothing arrives.
func (m *Machine) requestStream() {
	if !m.needsSource() {
		m.catchUp.source = nil
		return
	}

	lacking := m.catchUp.lackingFrom
	m.catchUp.lackingFrom = nil
	if m.catchUp.source != nil && !m.sourceServes(m.catchUp.source) {
		m.catchUp.source = nil
	}

	recent := m.now-m.catchUp.followedAt < int64(m.cfg.Fill)/4 &&
		m.learnedIndex-m.catchUp.followedFrom < max(1, m.cfg.Alpha/8)
	switch {
	case lacking != nil && m.catchUp.source != lacking:
		m.catchUp.source = lacking
	case m.catchUp.source != nil && recent:
		return
	case m.catchUp.source == nil:
		m.catchUp.source = m.nextSource()
	}

	m.catchUp.followedAt, m.catchUp.followedFrom = m.now, m.learnedIndex
	if m.catchUp.source != nil {
		m.send(m.catchUp.source, Message{Kind: Follow, Lo: m.learnedIndex + 1})
	}
}

// sourceServes reports whether x can remain the node that streams missing entries to this node. This
// node must hear and trust x. If this node is behind, it must also have made progress, or chosen x,
// recently. A sick source is replaced if another member is healthy.
//
// A lagging node waits longer before it replaces its source. Its link may be full of entries that the
// source has sent, and a new source would send the same entries again.
func (m *Machine) sourceServes(x *node) bool {
	wait, isHeard := max(int64(m.cfg.Fill), m.detector.Waits().Repeat), x.IsHeard()
	if m.self.IsLagging() && m.isHeardBy(x) {
		wait = int64(m.cfg.LagTime) + 2*x.RTT().Usual
		isHeard = x.IsLinked() && m.now-x.HeardAt() <= wait
	}
	if m.isArriving(x) {
		wait = max(wait, int64(m.cfg.LagTime)/2)
	}
	silent := m.now-m.progressAt > wait && m.now-m.catchUp.sourceAt > wait && m.isBehind()
	hasBetter := x.IsSick() && slices.ContainsFunc(m.currentConfig().nodes, func(y *node) bool {
		return y != m.self && y.IsHealthy()
	})
	return isHeard && m.trustsValuesOf(x) && !silent && !hasBetter
}

// isHeardBy reports whether x hears this node, according to x's heartbeats. Heartbeats list only
// members, so a follower assumes that it is heard.
func (m *Machine) isHeardBy(x *node) bool { return x.Hears(m.self.Peer) || !m.isMember(m.self) }

// trustsValuesOf reports whether this node accepts values that x says it learned. It never accepts
// them from a node that is neither a member nor registered.
func (m *Machine) trustsValuesOf(x *node) bool { return m.isMember(x) || x.vouched }

// isBehind reports whether a node that this one hears and trusts, member or not, applied a seqn
// that this node has not learned.
func (m *Machine) isBehind() bool {
	for _, x := range m.nodes {
		if x != m.self && x.Applied() > m.learnedIndex && x.IsHeard() && m.trustsValuesOf(x) {
			return true
		}
	}
	return false
}

// nextSource chooses the node to ask for missing entries, a different one with each call if possible. It
// prefers nodes with the data that this node lacks, and among them the members that are neither sick nor
// deaf. A follower can be a source too: the only node with the data may have lost its membership.
func (m *Machine) nextSource() *node {
	var best *node
	rank := 0
	for i := range m.nodes {
		x := m.nodes[(m.catchUp.sourceTurn+i)%len(m.nodes)]
		if x == m.self || !x.IsHeard() || !m.trustsValuesOf(x) {
			continue
		}
		r := 0
		if m.isMember(x) {
			r += 2
		}
		if m.isMember(x) && (x.IsSick() || !m.isHeardBy(x)) {
			r--
		}
		if x.Applied() > m.learnedIndex {
			r += 3
		}
		if r > rank {
			best, rank = x, r
		}
	}
	m.catchUp.sourceTurn++
	m.catchUp.sourceAt = m.now
	return best
}
