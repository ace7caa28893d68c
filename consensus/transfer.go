package consensus

import (
	"slices"
	"time"
)

// A large value can take longer on a busy link than a member may be silent, and heartbeats wait behind
// it. Each remedy for a lost message would then add a copy of the value to the same links. So while a
// message arrives, its sender is heard, and its entries are neither filled nor requested from others.
// And a large value is repeated only when it cannot be on its way. Safety does not depend on this file.

// A value of at least largeValue bytes is large: repeating it needlessly costs more than repeating it
// late. Open entries are repeated together, so every value counts as large while a node has largeLoad
// bytes in flight.
const (
	largeValue = 1 << 10
	largeLoad  = 16 << 10
)

// NoteArriving says that a further part of an incomplete message has arrived from a node.
func (m *Machine) NoteArriving(now int64, from ID) {
	m.advanceClock(now)
	if x := m.byID[from]; x != nil && x != m.self && x.IsLinked() {
		x.NoteMessage()
		if m.now-x.arrivingAt <= int64(m.cfg.Fill) {
			x.ExcuseDelay()
		}
		x.arrivingAt = m.now
	}
}

// isArriving reports whether a long message from x is arriving, or has just done so.
func (m *Machine) isArriving(x *node) bool {
	return x.arrivingAt > 0 && x.IsLinked() && m.now-x.arrivingAt <= x.OwnerWait()
}

// awaitsTransfer reports whether the first unlearned entry is probably just delayed by a long message
// that is still arriving. That message must be from the entry's owner, or from any member if this node
// owns the entry and waits for votes. The wait is limited, because the sender may be the only member
// with a slow link.
func (m *Machine) awaitsTransfer() bool {
	s := m.learnedIndex + 1
	if !m.win.has(s) || m.now-m.progressAt >= int64(m.cfg.LagTime)/2 {
		return false
	}
	c := m.configs.at(s)
	return slices.ContainsFunc(c.nodes, func(x *node) bool {
		return (c.owner(s) == x || c.owner(s) == m.self) && m.isArriving(x) && !x.IsSick() && !x.IsLagging()
	})
}

// mayBeInTransit reports whether a large value that was sent to x at sentAt may still arrive.
func (m *Machine) mayBeInTransit(x *node, value []byte, sentAt int64) bool {
	isLoaded := m.proposals.inflight+m.forwards.bytes >= largeLoad
	return (len(value) >= largeValue || value != nil && isLoaded) && !x.HasReceived(sentAt)
}

// answerKey identifies a large VALUE or RSVP message, so that it is not sent again while it is still in
// transit.
type answerKey struct {
	kind     Kind
	s, round int64
}

// maxNotedAnswers limits the size of node.answers. At the limit the map is cleared, so an answer may be
// sent twice.
const maxNotedAnswers = 1024

// repeatsAnswer reports whether msg is a large answer that is still on its way to x. Otherwise it notes
// that msg is sent. Requests are small, so a member can repeat them faster than it can receive the
// answers.
func (m *Machine) repeatsAnswer(x *node, msg *Message) bool {
	if msg.Kind != Value && msg.Kind != Rsvp || !m.mayBeInTransit(x, msg.Value, m.now) {
		return false
	}
	key := answerKey{msg.Kind, msg.Lo, msg.Round}
	if at, ok := x.answers[key]; ok && m.mayBeInTransit(x, msg.Value, at) && m.now-at < int64(m.cfg.Timeout) {
		return true
	}
	if x.answers == nil || len(x.answers) >= maxNotedAnswers {
		x.answers = make(map[answerKey]int64)
	}
	x.answers[key] = m.now
	return false
}

// RoundTrips returns the median RTT of the nearest quorum, and the current RTT of the slowest member. It
// also returns the longest lag of a member that is not lagging yet, which reveals a queue between two
// other nodes. It ignores members that are suspect, sick or persistently lagging. A follower measures
// none of the three.
func (m *Machine) RoundTrips() (quorum, slowest, lag time.Duration) {
	for _, x := range m.currentConfig().nodes {
		if x != m.self && m.isMember(m.self) && !x.IsSuspect() && !x.IsWeak() {
			slowest = max(slowest, time.Duration(x.QueueGrowth()+x.RTT().Base))
			if !x.IsLagging() {
				lag = max(lag, time.Duration(x.Lag()))
			}
		}
	}
	return time.Duration(m.detector.Network().Nearest.Usual), slowest, lag
}
