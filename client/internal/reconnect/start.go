package reconnect

// When many programs start at once, their handshakes are slow, and further attempts would make them slower. A new
// client has no [Hint] that tells it so. It judges by its attempts instead: a busy node makes slow steps, and a
// node that hangs makes none.

// extendStart gives the attempts of a starting client more time, because l has made a step at the given time.
// The wait for the next step grows with the time that l has taken, apart from its round trips.
func (m *Machine) extendStart(l *link, at Time) {
	if s := &m.search; s.reason() == Start && s.stage == waiting {
		delay := at - l.begun - startRoundTrips*l.distance
		s.at = max(s.at, at+min(max(Stagger, lateFactor*delay), maxStartWait))
	}
}

func (e Active) applyTo(m *Machine) {
	switch l, v := m.findLink(e.Link), &m.search.survey; {
	case l == nil:
	case l.awaitsNode():
		m.extendStart(l, m.now-e.Ago)
	case len(v.probes) == 1 && v.probes[0] == l:
		v.heldUntil = m.now + Stagger
	}
}
