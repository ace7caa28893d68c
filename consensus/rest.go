package consensus

import "slices"

// A cluster in which nothing waits need not notice a death within Fill. So after a round of heartbeats,
// a node may rest: the clock of its failure detector stands still, and its next heartbeats are that much
// later.
//
//	|- round -|------------ rest ------------|-- remaining interval --|
//	beats     answers have arrived                                    beats
//
// Any input ends a rest, and the clock runs on. A write thus detects a dead member as quickly as if the
// member had died just before the write.
//
// Nodes do not agree on a rest, and no message mentions it. A heartbeat ends the receiver's rest, and
// its next heartbeats are due as if there had been none. So all nodes keep the pace of the most
// impatient one: one that reads, misses an answer, or may not rest (see AllowRest).
//
// Safety does not depend on this file. Read leases and timeouts use the real clock.

// rest is the state of the pause in heartbeats that an idle node takes.
type rest struct {
	allowed     bool  // the driver permits pauses in heartbeats: see AllowRest
	from, until int64 // the start and end of the current pause in heartbeats, or 0 if there is none
	taken       int64 // by how much the next heartbeats are postponed
}

// AllowRest says whether heartbeats may pause because the cluster is idle, as far as the driver knows:
// its only writes are periodic ones, for which a delay of Fill does no harm. The default is false.
func (m *Machine) AllowRest(allowed bool) { m.rest.allowed = allowed }

// restTime returns how long an idle node pauses its heartbeats: by default 175 ms. The pause does not
// grow if Config.Fill exceeds its default, since heartbeats are then rare anyway.
func (m *Machine) restTime() int64 { return int64(min(m.cfg.Fill, DefaultFill)) * 5 / 2 }

// roundTime returns how long the heartbeats of all nodes and their answers may take together.
func (m *Machine) roundTime() int64 { return m.detector.BusyBeatInterval() / 2 }

// mayRest reports whether this node may pause its heartbeats: the driver allows it, this node waits for
// nothing, and all members are healthy.
func (m *Machine) mayRest() bool {
	return m.rest.allowed && !m.workPending() && len(m.forwards.open) == 0 && len(m.configs) == 1 &&
		!(m.mayRequestReadLeases() && m.wantsReadLeases()) && !m.retirement.begun && m.detector.IsCalm()
}

// beginRest schedules a pause in this node's heartbeats if it has just sent some, has heard all members,
// and mayRest agrees.
func (m *Machine) beginRest() {
	if m.beats.sentAt == m.now && m.beats.heardAll && m.mayRest() {
		m.rest.from = m.now + m.roundTime()
		m.rest.until = m.rest.from + m.restTime()
	}
}

// restLeft returns how much remains of the current pause in this idle node's heartbeats.
func (m *Machine) restLeft() int64 { return m.rest.until - m.rest.from }

// isRestOver reports whether an input has ended the current pause in this idle node's heartbeats, so
// that a tick is due.
func (m *Machine) isRestOver() bool {
	return m.rest.until > 0 && (m.now > m.rest.from || !m.mayRest())
}

// takeRest accounts for the time since the last input during which this idle node has paused its
// heartbeats. That time postpones the next heartbeats. It does not make other nodes look silent, and
// does not use up their subscriptions.
func (m *Machine) takeRest(now int64) {
	rested := min(now, m.rest.until) - max(m.now, m.rest.from)
	if rested <= 0 {
		return
	}
	m.rest.taken += rested
	m.detector.NoteRest(rested)
	for _, x := range m.nodes {
		if x.sub.until >= m.now {
			x.sub.until += rested // the subscriber pauses too, so extend its subscription
		}
	}
}

// keepPaceWith is called when a heartbeat from x arrives. It cancels the delay that an idle pause (a
// rest) has added to this node's next heartbeats. If x is a member, they may go out at once, so that
// both nodes pause at the same time. A follower may be too far away to synchronize with.
func (m *Machine) keepPaceWith(x *node) {
	if m.rest.taken == 0 {
		return
	}
	m.rest.taken, m.beats.tickDue = 0, m.now
	if m.isMember(x) && m.now-m.beats.sentAt >= m.detector.BusyBeatInterval() {
		m.beats.early = true
	}
}

// hasHeardAll reports whether each member has sent a message during or since the latest exchange of
// heartbeats. Messages from just before this node's own heartbeats count too, because a follower gets no
// answers, and the members' heartbeats can precede its own.
func (m *Machine) hasHeardAll() bool {
	return !slices.ContainsFunc(m.currentConfig().nodes, func(x *node) bool {
		return x != m.self && x.spokeAt < m.beats.sentAt-m.roundTime()
	})
}
