package reconnect

import "time"

// One address can stand for all nodes: that of a load balancer, or a name with several IP addresses.
// So a search that has no other address left dials such a shared address again, even while earlier
// attempts there are open. It does so at once if an attempt has broken or has reached a useless node,
// and after a delay if the attempt is silent.
//
// A single node, an outage and an overload look the same at first. These rules prevent a storm of such
// redials:
//
//   - There is no redial if the cluster lists no other node, or if the search has reached another node
//     at the address that the cluster lists for it.
//   - There is none while another node works on an attempt.
//   - After quickRedials, redials back off until the client finds a node with quorum. The clients of a
//     node that has many back off from the first redial, unless that node is about to stop and an
//     attempt has broken.
//   - At most maxOpenAttempts are open at the address.
//
// An overdue renewal is exempt from the last two rules: see urgent.go.

// maxOpenAttempts limits the unfinished attempts at a load balancer's address. A client that knows the
// addresses of three nodes can have as many.
const maxOpenAttempts = 3

// redials is the backoff state for repeated dials of a load balancer's address. It is kept from one
// search to the next.
type redials struct {
	inARow int
	latest Time
	pause  time.Duration // the pause after the latest redial
}

// nextRedial returns the load balancer's address to dial again, and when to do so, which can be Never.
func (m *Machine) nextRedial() (addr string, at Time) {
	shared := m.book.sharedAddrs()
	if len(shared) == 0 || !m.needsRedial() {
		return "", Never
	}

	at = m.redials.latest
	if !m.mayHaveHitDeadNode() {
		at += m.limitDelay(m.redials.pause)
	}
	open := m.openAtSharedAddrs()
	for _, l := range open {
		silence := Stagger + m.pace.patience + 2*l.distance
		// Wait longer with each open attempt: a new client cannot tell whether many others are connecting
		// too.
		if m.search.reason() == Start {
			silence *= time.Duration(len(open))
		}
		at = max(at, l.since+m.limitDelay(silence))
	}
	return shared[m.redials.inARow%len(shared)], at
}

// needsRedial reports whether to open a further connection to a load balancer's address, in the hope of
// reaching another node.
func (m *Machine) needsRedial() bool {
	switch {
	case m.search.reason() < Sick, m.hasStartExpired():
		return false
	// No extra dial is needed, because the search's next round dials the address anyway.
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
		if s.reason() == Start && l.admitted.Link != 0 { // Dial can use this node, and the client can move later
			return true
		}
		isOwn := l.admitted.Link != 0 && l.admitted.Node == own
		return l.awaitsNode() && !isOwn && (l.heard || !m.book.mayBalance(l.addr))
	}) == nil
}

// mayHaveHitDeadNode reports whether a network error suggests that the load balancer chose a dead node.
// The client then dials again without waiting for the next round. Such a failed attempt costs no node a
// handshake. The clients of a node that has many do so only if that node is about to stop: they get no
// second round, and would otherwise all lose their connections at once.
func (m *Machine) mayHaveHitDeadNode() bool {
	isQuick := !m.pace.isCrowded() || m.search.reason() == Leaving
	return m.search.hasBroken && len(m.book.Found) > 1 && isQuick && m.redials.inARow < quickRedials
}

// hasStartExpired reports whether a Dial without Config.Patient should stop redialing: it has tried for
// at least ConnectLimit, and either has no deadline or could not finish another attempt before it. Dial
// then returns an attempt's error, which says more than an expired deadline.
func (m *Machine) hasStartExpired() bool {
	limit := max(ConnectLimit, m.cfg.StartWithin-ConnectLimit)
	return m.search.reason() == Start && !m.cfg.Patient && m.now-m.search.begun >= limit
}

// openAtSharedAddrs returns the unfinished attempts at load balancers' addresses, oldest first. It
// leaves out those made for an overdue renewal, which have their own limits: see urgent.go.
func (m *Machine) openAtSharedAddrs() (open []*link) {
	for _, l := range m.links {
		if l.isBusy() && !l.isUrgent && m.book.mayBalance(l.addr) {
			open = append(open, l)
		}
	}
	return open
}

// beginRedial opens a further connection to a load balancer's address, and advances the backoff of such
// dials.
func (m *Machine) beginRedial(addr string) {
	r := &m.redials
	if m.now-r.latest-r.pause > maxStay {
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

// noteNotReady handles a node behind a load balancer that does not serve yet. It uses up half of the
// redials that need no pause (quickRedials): after an outage no node is ready, and each redial costs a
// whole handshake.
func (m *Machine) noteNotReady(l *link) {
	if m.book.mayBalance(l.addr) && !m.repeatsRounds() {
		m.redials.inARow += quickRedials / 2
	}
}

// noteFailedAttempt records, for a failed attempt at a load balancer's address, whether dialing that
// address again can help.
func (m *Machine) noteFailedAttempt(l *link, e Ended) {
	s := &m.search
	switch timedOut := m.now-l.since >= ConnectLimit; {
	case !m.book.mayBalance(l.addr):
	case m.repeatsRounds():
		s.hasBroken = e.Broken
	case timedOut && m.hasStartExpired():
		m.dropLinks(func(other *link) bool { return other.addr == l.addr && !other.heard })
	case !timedOut:
		s.hasBroken = e.Broken
		s.skipsRedials = s.skipsRedials || !e.Broken
	}
}
