package consensus

// subscription is a node's request for all values that this node applied from a seqn on.
type subscription struct {
	until int64 // when the subscription ends, unless the subscriber repeats its request
	acked int64 // the subscriber has all seqns below acked
	pos   int64 // all seqns below pos have been sent
	moved int64 // when subscription.acked last changed, or the first unacknowledged entry was sent

	// taken holds the bytes that the subscriber has acknowledged in the current period and in the
	// previous one.
	taken       [2]int64
	periodBegun int64
}

// onFollow starts or extends x's subscription to the entries that this node applies. It resends entries
// only when the earlier copies cannot still be in transit, since duplicates would clog a slow link.
func (m *Machine) onFollow(x *node, msg *Message) {
	if msg.Lo <= m.log.floor {
		m.sendBehind(x)
		return
	}

	if m.shouldCopy(x, msg.Lo) { // keep streaming entries, since the snapshot may fail
		m.send(x, Message{Kind: Behind, Lo: m.applied})
	}

	sub := &x.sub
	if upTo := min(msg.Lo, sub.pos); upTo > sub.acked {
		sub.noteTaken(m.now, m.log.bytesIn(sub.acked, upTo), int64(m.cfg.LagTime)/4)
	}
	isOverdue := sub.until < m.now || m.now-sub.moved > max(int64(m.cfg.Fill)/2, m.detector.Waits().Repeat)
	sub.until = m.now + x.SilenceLimit()
	switch {
	case msg.Lo > sub.acked:
		sub.acked, sub.pos, sub.moved = msg.Lo, max(sub.pos, msg.Lo), m.now
	case isOverdue && x.HasReceived(sub.moved):
		sub.acked, sub.pos, sub.moved = msg.Lo, msg.Lo, m.now // messages were lost: send them again
	}
}

func (s *subscription) noteTaken(now, bytes, period int64) {
	switch age := now - s.periodBegun; {
	case age > 2*period:
		s.taken, s.periodBegun = [2]int64{}, now
	case age > period:
		s.taken, s.periodBegun = [2]int64{0, s.taken[0]}, now
	}
	s.taken[0] += bytes
}

// Limits on the values for a subscriber, in bytes.
const (
	maxAhead    = 4 << 20  // the most that is sent at once
	maxWindow   = 8 << 20  // the most that may be unacknowledged
	firstWindow = 64 << 10 // the initial and lowest limit on unacknowledged bytes
)

const windowParts = 8

// window returns how many bytes a member may have unacknowledged.
func (s *subscription) window() int64 { return min(firstWindow+s.taken[0]+s.taken[1], maxWindow) }

// roomFor returns how many bytes may be sent to the subscriber x now. Heartbeats and votes for a member
// queue behind these bytes. So a member may have only as many unacknowledged bytes as it acknowledged in
// about the last second, plus firstWindow. That limit doubles with each round trip until the link is
// full. The bytes are sent in parts, since a node hears nothing while it waits for the end of a long
// frame.
func (m *Machine) roomFor(x *node) int64 {
	if !m.isMember(x) {
		return maxAhead
	}
	window := x.sub.window()
	return min(window-m.log.bytesIn(x.sub.acked, x.sub.pos), window/windowParts)
}

// streamApplied sends the subscribers what was applied since the last call.
func (m *Machine) streamApplied() {
	for _, x := range m.nodes {
		sub := &x.sub
		if sub.until < m.now || sub.pos > m.applied || !x.IsLinked() {
			continue
		}
		if sub.pos <= m.log.floor {
			m.sendBehind(x)
			sub.until = 0
			continue
		}
		if sub.pos == sub.acked {
			sub.moved = m.now
		}
		span := m.cfg.Alpha / 2
		if x.IsLagging() {
			span = m.cfg.Alpha // x has to catch up with a log that can advance half a window per round trip
		}
		sub.pos = m.tellApplied(x, sub.pos, min(m.applied+1, sub.acked+span), maxAhead/entryBytes, m.roomFor(x))
	}
}

// tellApplied sends x what was applied in [lo, hi), up to limit mutations, and until they fill room
// bytes. It returns the first seqn that it did not send.
func (m *Machine) tellApplied(x *node, lo, hi int64, limit int, room int64) int64 {
	for i := m.log.firstFrom(lo); i < m.log.next; i++ {
		e := m.log.at(i)
		if e.Seqn >= hi {
			break
		}
		if limit == 0 || room <= 0 {
			return lo
		}
		limit--
		room -= int64(len(e.Value)) + entryBytes
		if lo < e.Seqn {
			m.sendRequested(x, Message{Kind: Value, Lo: lo, Hi: e.Seqn})
		}
		m.sendRequested(x, Message{Kind: Value, Lo: e.Seqn, Hi: e.Seqn + 1, Value: e.Value})
		lo = e.Seqn + 1
	}

	if lo < hi {
		m.sendRequested(x, Message{Kind: Value, Lo: lo, Hi: hi})
		lo = hi
	}
	return lo
}
