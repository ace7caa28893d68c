package reconnect

import "time"

// A load balancer can send several connections in a row to a node that has failed. If that node had many
// clients, their long pauses between dials would then outlast a lease. So while a renewal is overdue,
// the lease also limits the time between two connections to a shared address: see pauseWithinLease.
//
// These urgent redials run next to the rounds of the search, and leave the backoff of redial.go alone.
// While the search lasts, an unanswered one stays open until the session's deadline, since a handshake
// at a busy node takes longer than a pause.

// urgency is the state of the extra dials of a load balancer that the client makes while a session's
// renewal is overdue. In the zero value, no renewal is overdue.
type urgency struct {
	deadline Time // the earliest time at which a session loses its locks, or ends
	dialedAt Time // when the client last dialed a load balancer's address
	searchAt Time // the earliest start of another search for the overdue renewal

	session RenewalOverdue // the event that has set the deadline
}

// CheckOverdue returns the event for a session whose renewal has no answer. age is the time since the
// last successful renewal began. If e.Left is not positive, the session sends no event, and checks again
// after the pause, which is Never once the session's deadline has passed.
//
// survivesDoubt is set for a session that loses nothing by being in doubt: it survives outages (see
// client.Session), and holds no lock. Its renewal is overdue only from LostAfter(lease) on. The cluster
// waits for such sessions when it is overloaded, so earlier handshakes would only add to the load.
func CheckOverdue(age, lease, latency time.Duration, survivesDoubt bool) (e RenewalOverdue, pause time.Duration) {
	from, until := renewAfter(lease)+lease/12, LostAfter(lease)
	if survivesDoubt {
		from, until = until, lease
	}
	if age < from {
		return e, from - age
	}
	return RenewalOverdue{until - age, latency, survivesDoubt}, Never
}

func (e RenewalOverdue) applyTo(m *Machine) {
	if u := &m.urgency; u.deadline <= m.now || m.now+e.Left < u.deadline {
		u.deadline, u.session = m.now+e.Left, e
	}
}

// nextUrgentRedial returns when to dial the load balancer again because a session's renewal is overdue,
// or Never.
func (m *Machine) nextUrgentRedial() Time {
	u, s := m.urgency, &m.search
	if m.now >= u.deadline || !m.book.mayBalance(m.current.addr) || !m.mayFindOtherNode() {
		return Never
	}
	if u.session.SurvivesDoubt && m.firstLink(func(l *link) bool { return l.isAttempt() && l.heard }) != nil {
		return Never // a node answers but cannot serve, so the whole cluster may lack quorum
	}
	least := LateAfter(m.cfg.Keepalive)
	switch {
	case s.reason() >= LateCall:
		// A node with many sessions holds a renewal back for up to grid, which is no sign of load.
		late := max(least, lateFactor*(u.session.Latency-grid))
		at := u.dialedAt + pauseWithinLease(u.deadline-u.dialedAt, late)
		return max(at, s.begun+least) // let the search try the nodes' own addresses first
	case m.lateSearchAt != Never:
		return u.searchAt
	}
	return Never // the node answers at its usual pace
}

// stepUrgency dials the load balancer again if an overdue renewal calls for that now. After the
// session's deadline it drops those extra attempts that no node has answered. It returns false if there
// was nothing to do.
func (m *Machine) stepUrgency() bool {
	switch u := &m.urgency; {
	case u.deadline == 0:
		return false
	case m.now >= u.deadline:
		u.deadline = 0
		m.dropLinks(func(l *link) bool { return l.isUrgent && l.isBusy() && !l.heard })
	case m.now < m.nextUrgentRedial():
		return false
	case m.search.reason() < LateCall:
		u.searchAt = m.now + pauseWithinLease(u.deadline-m.now, LateAfter(m.cfg.Keepalive))
		m.addReason(LateCall, 0, 0)
	default:
		m.beginAttempt(m.current.addr).isUrgent = true
	}
	return true
}
