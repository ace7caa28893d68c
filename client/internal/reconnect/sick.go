package reconnect

// A client leaves a node that a majority of the members calls sick. That node still serves, so the
// client takes only a healthy one that is about as near. It does not return when the node recovers, so a
// flapping member costs each of its clients one move.
//
// A client that needs any node soon also takes a sick one, and leaves it afterwards. Only a new client
// looks further at once, since it may not live long enough to move.
//
// A node without quorum also marks its answers as sick, and its watches miss changes. So that mark
// prompts a check of the quorum. If that check is late, the client moves as for a late call, to a node
// at any distance.

func (e Sickness) applyTo(m *Machine) {
	l := m.findLink(e.Link)
	if l == nil || !m.choosesNode() {
		return
	}
	l.sick = e.Sick
	if l == m.current {
		m.removeReasons(Sick)
		m.planSickSearch()
		if l.sick {
			m.emit(CheckQuorum{Timed: true})
		}
	}
}

// planSickSearch sets when the client looks for a healthy node.
func (m *Machine) planSickSearch() {
	m.sickSearchAt = Never
	if m.current.sick {
		spread := m.pace.spreadOfSickness(m.sickMoves.countRecent(m.now))
		m.sickSearchAt = max(m.now, m.current.sickSearches.notBefore) + m.upTo(spread)
	}
}

// beginSickSearch begins a search, unless a more urgent one runs. It also plans the next one.
func (m *Machine) beginSickSearch() {
	searches := &m.current.sickSearches
	searches.pauseFor(m.now, m.jitter(Backoff(searches.countSearch(m.now), FirstStay, maxSickDelay)))
	m.planSickSearch()
	if m.search.reason() <= Sick {
		m.addReason(Sick, 0, 0)
	}
}

// noteSickMove records a move away from a sick node, and delays the next one in case the new node
// becomes sick too.
func (m *Machine) noteSickMove(to *link) {
	m.sickMoves.add(m.now)
	to.sickSearches.pauseFor(m.now, maxStay)
}

// postponeMeasure delays the next search for a nearer node, after a search has found a nearer node that
// is sick. Repeated handshakes by all clients in that node's region could keep it sick.
func (m *Machine) postponeMeasure() {
	m.current.sickNearer++
	m.measureAt = max(m.measureAt, m.now+m.jitter(Backoff(m.current.sickNearer, maxStay, maxSickDelay)))
}

// nearerSickNode returns a link that Dial has set aside because its node is sick, if that node is
// clearly nearer than candidate. Otherwise it returns nil.
func (m *Machine) nearerSickNode(candidate *link) *link {
	if m.search.reason() != Start {
		return nil
	}
	return m.firstLink(func(l *link) bool { return l.proved.Quorum && !candidate.isAboutAsNear(l) })
}

// moveHistory counts moves that are less than sickMemory apart.
type moveHistory struct {
	count  int
	latest Time
}

func (h *moveHistory) add(now Time) { h.count, h.latest = h.countRecent(now)+1, now }

func (h *moveHistory) countRecent(now Time) int {
	if now-h.latest >= sickMemory {
		return 0
	}
	return h.count
}
