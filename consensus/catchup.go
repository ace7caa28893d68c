package consensus

import "slices"

// catchUp is the part of a Machine with the node that sends it what it lacks.
type catchUp struct {
	source       *node
	sourceAt     int64 // when this node chose the source
	sourceTurn   int   // chooses the next source
	followedAt   int64 // when this node last sent FOLLOW
	followedFrom int64 // the learnedIndex at that time
	lackingFrom  *node // the node that announced a value which is missing here
}

// subscription is a node's request for all values that this node applied from a seqn on.
type subscription struct {
	until int64 // it ends then, unless the node repeats its request
	acked int64 // the node has all seqns below
	pos   int64 // all seqns below were sent
	moved int64 // when acked last moved
}

// needsSource reports whether this node needs another one that sends it what was learned: because
// it is no member at the next seqn, or because it is behind and the log does not advance.
func (m *Machine) needsSource() bool {
	if m.currentConfig().self < 0 {
		return true
	}
	still := m.now-m.progressAt > int64(m.cfg.Fill)/4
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

// sourceServes reports whether x can remain the source: this node hears it, and either got
// something new lately or lacks nothing that others have. A sick one remains only for lack of
// another member.
func (m *Machine) sourceServes(x *node) bool {
	wait := max(int64(m.cfg.Fill), m.detector.RepeatWait())
	silent := m.now-m.progressAt > wait && m.now-m.catchUp.sourceAt > wait && m.isBehind()
	hasBetter := x.IsSick() && slices.ContainsFunc(m.currentConfig().nodes, func(y *node) bool {
		return y != m.self && y.IsHealthy() && !y.IsSick()
	})
	return x.IsHeard() && m.trustsValuesOf(x) && !silent && !hasBetter
}

// trustsValuesOf reports whether this node accepts values that x says it learned. It never accepts
// them from a node that is neither a member nor registered.
func (m *Machine) trustsValuesOf(x *node) bool { return m.isMember(x) || x.vouched }

// isBehind reports whether a node that this one hears and trusts, member or not, applied a seqn
// that this node has not learned.
func (m *Machine) isBehind() bool {
	for _, x := range m.nodes {
		if x != m.self && x.applied > m.learnedIndex && x.IsHeard() && m.trustsValuesOf(x) {
			return true
		}
	}
	return false
}

// nextSource returns the next source, a different one with each call if possible. It prefers nodes
// with the data that this node lacks, and among them the members. A follower can be a source too:
// the only node with the data may have lost its membership.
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
			r++
		}
		if x.applied > m.learnedIndex {
			r += 2
		}
		if r > rank {
			best, rank = x, r
		}
	}
	m.catchUp.sourceTurn++
	m.catchUp.sourceAt = m.now
	return best
}

// onFollow starts or extends a subscription.
func (m *Machine) onFollow(x *node, msg *Message) {
	if msg.Lo <= m.log.floor {
		m.send(x, Message{Kind: Behind, Lo: m.log.floor})
		return
	}

	sub := &x.sub
	fresh := sub.until < m.now
	sub.until = m.now + x.SilenceLimit()
	switch {
	case fresh || msg.Lo > sub.pos:
		sub.acked, sub.pos, sub.moved = msg.Lo, msg.Lo, m.now
	case msg.Lo > sub.acked:
		sub.acked, sub.moved = msg.Lo, m.now
	case msg.Lo == sub.acked && m.now-sub.moved > max(int64(m.cfg.Fill)/2, m.detector.RepeatWait()):
		sub.pos, sub.moved = msg.Lo, m.now // messages were lost: send them again
	}
}

// maxAhead limits, in bytes, the values that are sent to a subscriber at once.
const maxAhead = 4 << 20

// streamApplied sends the subscribers what was applied since the last call.
func (m *Machine) streamApplied() {
	for _, x := range m.nodes {
		sub := &x.sub
		if sub.until < m.now || sub.pos > m.applied || !x.IsLinked() {
			continue
		}
		if sub.pos <= m.log.floor {
			m.send(x, Message{Kind: Behind, Lo: m.log.floor})
			sub.until = 0
			continue
		}
		sub.pos = m.tellApplied(x, sub.pos, min(m.applied+1, sub.acked+m.cfg.Alpha/2), maxAhead/entryBytes)
	}
}

// tellApplied sends x what was applied in [lo, hi), up to limit mutations and maxAhead bytes. It
// returns the first seqn that it did not send.
func (m *Machine) tellApplied(x *node, lo, hi int64, limit int) int64 {
	bytes := 0
	for i := m.log.firstFrom(lo); i < m.log.next; i++ {
		e := m.log.at(i)
		if e.Seqn >= hi {
			break
		}
		if limit == 0 || bytes > maxAhead {
			return lo
		}
		limit--
		bytes += len(e.Value) + entryBytes
		if lo < e.Seqn {
			m.send(x, Message{Kind: Value, Lo: lo, Hi: e.Seqn})
		}
		m.send(x, Message{Kind: Value, Lo: e.Seqn, Hi: e.Seqn + 1, Value: e.Value})
		lo = e.Seqn + 1
	}

	if lo < hi {
		m.send(x, Message{Kind: Value, Lo: lo, Hi: hi})
		lo = hi
	}
	return lo
}

// onBehind handles BEHIND: x no longer stores what this node lacks, so this node needs a snapshot.
func (m *Machine) onBehind(x *node, msg *Message) {
	if m.learnedIndex < msg.Lo {
		m.out.Snapshot = x.id
	}
}
