package reconnect

import "time"

// A call is late if its answer takes much longer than usual: see Backlog. The client then connects to
// one more node, and repeats the call there. If that node answers first, the client moves. Otherwise it
// stays. The pause before the next such search doubles, since an overload or a slow network looks the
// same at first.
//
// A session's renewal counts as such a call if missing it would lose a lock or end the session. For
// every session, the lease limits the wait: from HedgeAfter on, the search has the reason LateRenewal,
// which tries all nodes, and takes the first one with quorum.

// Backlog decides when the open calls of one kind are late on a connection. An answer to any of them
// gives all more time, because a node that works off a queue has not failed.
type Backlog struct {
	open    int
	since   Time          // when the wait for the next answer began, plus TransferTime
	latency time.Duration // moving average of the latency of recent calls
}

// Add records a new open call. valueBytes is the size of all values that may be on their way to the
// node, including those of this call.
func (b *Backlog) Add(now Time, valueBytes int) {
	b.open++
	if b.open == 1 {
		b.NoteProgress(now, valueBytes)
	}
}

// Remove notes the end of a call, with an answer or without.
func (b *Backlog) Remove() { b.open-- }

// NoteProgress notes an answer, or a part of one.
func (b *Backlog) NoteProgress(now Time, valueBytes int) { b.since = now + TransferTime(valueBytes) }

// NoteLatency notes how long a call took. The estimate rises quickly, so that the second call on a
// slow network is not late.
func (b *Backlog) NoteLatency(took time.Duration) {
	if took > b.latency {
		b.latency += (took - b.latency) / 2
	} else {
		b.latency -= (b.latency - took) / 8
	}
}

// LateAt returns when the calls are late, or Never if there are none. least is from [LateAfter].
func (b *Backlog) LateAt(least time.Duration) Time {
	if b.open == 0 {
		return Never
	}
	return b.since + max(least, lateFactor*b.latency)
}

func (e Lateness) applyTo(m *Machine) {
	if e.Link != m.current.id || m.cfg.Pinned {
		return
	}
	if e.Late {
		m.planLateSearch()
	} else {
		m.lateSearchAt = Never
		m.removeReasons(LateCall)
	}
}

// planLateSearch sets when the client asks another node, unless its own one answers before.
func (m *Machine) planLateSearch() {
	pause, spread := m.pace.delaysOfLateCall()
	m.lateSearchAt = max(m.now+pause, m.lateCalls.notBefore) + m.upTo(spread)
}

// beginLateSearch starts looking for a second node to which late calls can be sent, unless a more urgent
// search runs, or a second node is already being asked. It also plans the next such search.
func (m *Machine) beginLateSearch() {
	if l := m.racingLink(); l != nil && m.search.reason() == LateCall {
		m.emit(Repeat{l.id}) // other calls may be late by now
	}
	if m.search.reason() > LateCall || m.asksSecondNode() {
		m.lateSearchAt = m.now + Stagger + m.pace.patience
		return
	}
	m.pauseSearches(&m.lateCalls)
	m.planLateSearch()
	m.addReason(LateCall, 0, 0)
}

// pauseSearches records a search in l, and doubles the pause before l allows the next one.
func (m *Machine) pauseSearches(l *limiter) {
	l.pauseFor(m.now, m.jitter(m.pace.pauseAfterTrouble(l.countSearch(m.now))))
}

// asksSecondNode reports whether a search for late calls is already waiting for a second node. Such a
// search asks only one node at a time.
func (m *Machine) asksSecondNode() bool {
	return m.search.reason() == LateCall && m.firstLink((*link).awaitsNode) != nil
}

func (e Overtook) applyTo(m *Machine) {
	if l := m.findLink(e.Link); l != nil && l.phase == racing {
		m.useLink(l)
	}
}

func (m *Machine) racingLink() *link {
	return m.firstLink(func(l *link) bool { return l.phase == racing })
}

// endRace handles the link on which late calls are being repeated, once LateCall is no longer the
// search's most urgent reason. That link need not answer first any longer, and is judged like any other
// that has finished its handshake.
func (m *Machine) endRace() {
	if l := m.racingLink(); l != nil && m.search.reason() != LateCall {
		m.setPhase(l, proving)
		l.proved.applyTo(m)
	}
}

func (e RenewalLate) applyTo(m *Machine) {
	if m.cfg.Pinned || e.Within == 0 && m.now < m.lateRenewals.notBefore {
		return
	}
	s := &m.search
	if e.Within > 0 {
		s.within, s.urgentUntil = e.Within, m.now+2*e.Within
		s.at = min(s.at, m.now+e.Within)
		s.earliest = min(s.earliest, s.at)
	}
	if s.reasons&LateRenewal == 0 && !s.reason().blocksCalls() {
		pause, spread := m.pace.delaysWhenLate(e.Left)
		m.addReason(LateRenewal, m.limitDelay(pause), spread)
	}
}

func (RenewalDone) applyTo(m *Machine) {
	m.urgency.deadline = min(m.urgency.deadline, m.now)
	m.removeReasons(LateRenewal)
}
