package reconnect

import "slices"

// survey chooses a near node among some addresses, by the rule of nextSurveyStep.
//
// Its probes are links without a handshake. The node's kernel answers them, so a busy node does not
// look far away, and a probe that loses costs the node almost nothing.
type survey struct {
	addrs  []string
	probes []*link // the probes begun so far; probes[i] dials addrs[i]
	begun  Time
	// heldUntil delays further probes, because the first one has connected, and its Connected is about to come.
	heldUntil Time
}

func (m *Machine) beginSurvey(addrs []string) {
	m.search.stage, m.search.survey = surveying, survey{addrs: addrs, begun: m.now}
	m.beginProbes(1)
}

// beginProbes dials the survey's next count addresses to measure their distances. A connection that is
// still open from an earlier round (phase parked) can be reused with its known distance, unless it may
// expire during the survey. Its node would then count as unreachable, and a farther one would win.
func (m *Machine) beginProbes(count int) {
	v := &m.search.survey
	for _, addr := range v.addrs[len(v.probes):][:count] {
		l := m.firstLink(func(l *link) bool { return l.addr == addr && l.phase == parked })
		if l != nil && (l.expiry() < m.now+ConnectLimit || m.book.mayBalance(addr) && m.now-l.begun >= m.pace.patience) {
			m.dropLink(l)
			l = nil
		}
		if l == nil {
			l = m.beginAttempt(addr)
		}
		v.probes = append(v.probes, l)
	}
}

// beginAttempt begins to connect to an address.
func (m *Machine) beginAttempt(addr string) *link {
	m.lastID++
	l, isShared := &link{id: m.lastID, addr: addr, begun: m.now, since: m.now}, m.book.mayBalance(addr)
	if isShared {
		m.urgency.dialedAt = m.now
	}
	m.links = append(m.links, l)
	m.emit(Connect{l.id, addr, isShared})
	return l
}

// stepSurvey advances the choice of a near node: it dials more nodes, waits, or begins the handshake
// with the winner. It returns false if the search has to wait.
func (m *Machine) stepSurvey() bool {
	s, v := &m.search, &m.search.survey
	s.at = v.begun + m.pace.headStart
	if until := max(s.at, v.heldUntil); m.now < until && v.probes[0].phase == connecting {
		s.at = until
		return false
	}
	probes := make([]probe, len(v.probes))
	for i, l := range v.probes {
		probes[i] = l.asProbe(m.now)
	}

	switch step := nextSurveyStep(probes, len(v.addrs), nearMargin); {
	case step.won:
		m.tryWinner(v.probes[step.winner])
	case step.begin > 0:
		m.beginProbes(step.begin)
	case step.pause > 0:
		s.at = m.now + step.pause
		return false
	case step.waits && m.now < s.at+Stagger:
		s.at += Stagger
		return false
	default: // No TCP connection is established yet. The pending ones continue as ordinary attempts.
		for _, l := range v.probes {
			s.noteTried(l.addr)
		}
		s.stage, s.at, s.survey = waiting, m.now, survey{}
	}
	return true
}

// tryWinner begins the handshake on the link that the comparison of distances has chosen.
func (m *Machine) tryWinner(winner *link) {
	if sick := m.nearerSickNode(winner); sick != nil {
		m.useLink(sick)
		return
	}
	s := &m.search
	s.noteTried(winner.addr)
	if !m.isNearEnough(winner) { // if the survey's winner is too far away, so are the other nodes
		s.tried = m.book.allAddrs()
	}
	m.beginHandshake(winner)
	m.endSurvey()
	s.stage, s.latest = waiting, winner
	s.at = m.now + m.limitDelay(Stagger+m.jitter(m.pace.patience))
	m.extendStart(winner, m.now)
}

// endSurvey ends the comparison of distances, and closes its TCP connections except those that have
// begun a handshake.
func (m *Machine) endSurvey() {
	m.dropLinks(func(l *link) bool { return l.phase <= connected && slices.Contains(m.search.survey.probes, l) })
	m.search.survey = survey{}
}

// asProbe returns what the link says about the distance so far.
func (l *link) asProbe(now Time) probe {
	switch l.phase {
	case connecting:
		return probe{probeOpen, now - l.since}
	case ended:
		return probe{state: probeFailed}
	}
	return probe{probeAnswered, l.distance}
}
