package reconnect

import "time"

// One address can stand for all nodes: that of a load balancer, or a name with several IP addresses.
// So a search that has no other address left dials such a shared address again, even while earlier
// attempts there are open. It does so at once if an attempt has broken or has reached a useless node,
// and after a delay if the attempt is silent.
//
// A single node, an outage and an overload look the same at first. These rules prevent a storm:
//
//   - There is no redial if the cluster lists no other node, or if a listed address works.
//   - There is none while another node works on an attempt.
//   - Redials back off until one finds a node with quorum. A crowd backs off from the first one.
//   - At most maxOpenAttempts are open at the address.
//
// An overdue renewal is exempt from the last two rules: see urgent.go.

// maxOpenAttempts is as many as a client with the addresses of three nodes can have.
const maxOpenAttempts = 3

// redials is the backoff of the redials. It outlasts a search.
type redials struct {
	inARow int
	latest Time
	pause  time.Duration // the pause after the latest redial
}

// nextRedial returns the address of the next redial, and its time, which can be Never.
func (m *Machine) nextRedial() (addr string, at Time) {
	shared := m.book.sharedAddrs()
	if len(shared) == 0 || !m.needsRedial() {
		return "", Never
	}

	at = m.redials.latest + m.limitDelay(m.redials.pause)
	open := m.openAtSharedAddrs()
	for _, l := range open {
		silence := Stagger + m.pace.patience + 2*l.distance
		if m.search.reason() == Start { // a new client does not know yet whether it is part of a crowd
			silence *= time.Duration(len(open))
		}
		at = max(at, l.since+m.limitDelay(silence))
	}
	return shared[m.redials.inARow%len(shared)], at
}

// needsRedial reports whether a further connection to a shared address can help the search.
func (m *Machine) needsRedial() bool {
	switch {
	case m.search.reason() < Sick, m.hasStartExpired():
		return false
	// the next round dials the address
	case m.repeatsRounds() && len(m.openAtSharedAddrs()) == 0 && !m.mayHaveHitDeadNode():
		return false
	}
	return m.mayFindOtherNode()
}

// mayFindOtherNode reports whether the cluster may have a further node, and no attempt has reached one.
func (m *Machine) mayFindOtherNode() bool {
	s, own := &m.search, m.current.admitted.Node
	if m.cfg.Pinned || s.skipsRedials || !m.book.mayHaveOtherNode(own) {
		return false
	}
	return m.firstLink(func(l *link) bool {
		if s.reason() == Start && l.admitted.Link != 0 { // the client will start there, and can move later
			return true
		}
		isOwn := l.admitted.Link != 0 && l.admitted.Node == own
		return l.awaitsNode() && !isOwn && (l.heard || !m.book.mayBalance(l.addr))
	}) == nil
}

// mayHaveHitDeadNode reports whether a broken attempt is worth a quick redial, before the pause of
// its round. That costs no node a handshake.
func (m *Machine) mayHaveHitDeadNode() bool {
	return m.search.hasBroken && len(m.book.Found) > 1 && !m.pace.isCrowded() && m.redials.inARow < quickRedials
}

// hasStartExpired reports whether an impatient start has had the time of one attempt, and a further
// one would outlast its deadline. So the start ends with the error of an attempt, which says more.
func (m *Machine) hasStartExpired() bool {
	limit := max(ConnectLimit, m.cfg.StartWithin-ConnectLimit)
	return m.search.reason() == Start && !m.cfg.Patient && m.now-m.search.begun >= limit
}

// openAtSharedAddrs returns the attempts at shared addresses whose result is open, the oldest first.
// Urgent redials do not count.
func (m *Machine) openAtSharedAddrs() (open []*link) {
	for _, l := range m.links {
		if l.isBusy() && !l.isUrgent && m.book.mayBalance(l.addr) {
			open = append(open, l)
		}
	}
	return open
}

// beginRedial begins a further attempt at a shared address.
func (m *Machine) beginRedial(addr string) {
	r := &m.redials
	if m.now-r.latest-r.pause > MaxStay {
		r.inARow = 0
	}
	r.inARow++
	m.search.hasBroken = false
	r.latest, r.pause = m.now, m.jitter(m.pace.pauseAfterRedial(r.inARow))

	if open := m.openAtSharedAddrs(); len(open) >= maxOpenAttempts {
		m.dropLink(open[1]) // keep the oldest attempt, which may be queued at a busy node
	}
	m.beginSurvey([]string{addr})
}

// noteNotReady handles a node behind a shared address that does not serve yet. It uses up half of the
// redials that need no pause (quickRedials): after an outage no node is ready, and each redial costs a
// whole handshake.
func (m *Machine) noteNotReady(l *link) {
	if m.book.mayBalance(l.addr) && !m.repeatsRounds() {
		m.redials.inARow += quickRedials / 2
	}
}

// noteFailedAttempt notes whether the end of an attempt calls for a redial, or shows that none helps.
func (m *Machine) noteFailedAttempt(l *link, e Ended) {
	s := &m.search
	switch timedOut := m.now-l.since >= ConnectLimit; {
	case !m.book.mayBalance(l.addr):
	case m.repeatsRounds():
		s.hasBroken = e.Broken
	case timedOut && m.hasStartExpired():
		m.dropLinks(func(other *link) bool { return other.addr == l.addr && !other.heard })
	case !timedOut && !e.Broken:
		s.skipsRedials = true
	}
}
