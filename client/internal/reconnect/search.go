package reconnect

import (
	"math/bits"
	"slices"
	"time"
)

// Reason is why a client searches for a node. If a search has several reasons, the highest value is the
// most urgent, and decides how the search proceeds.
type Reason uint16

// The reasons to search for a node. A node has to have quorum and belong to the client's cluster. The
// last three reasons also accept a node that fails these tests, as a last resort. The table shows when
// a search begins, how many rounds it has, and which nodes fit. The spread is the period over which a
// node's clients begin their searches. "Within it" and "in a third" refer to that period, and "at a
// call" means as soon as a call waits for a connection.
//
//	             begins                       rounds                fits
//	Far          by backoff, up to maxStay    one                   a nearer, healthy node
//	Crowded      in the spread, or never      one                   a healthy node, about as near
//	Sick         within the spread            one, then by backoff  the same
//	LateCall     after the spread             one, then by backoff  another node that answers first
//	Refused      at once, or not at all       one                   another node that can serve the call
//	LateRenewal  within the spread            until RenewalDone     a node without an open renewal
//	Leaving      within the spread            one                   another node
//	Silent       within it, or at a call      until Heard           any node
//	Lost         in a third, or at a call     any number            any node
//	Start        at once                      one, unless Patient   any node, a sick one last
const (
	Far Reason = 1 << iota
	Crowded
	Sick
	LateCall
	Refused
	LateRenewal
	Leaving
	Silent
	Lost
	Start
)

// String returns the reason for a log.
func (r Reason) String() string {
	switch r {
	case Far:
		return "another node is nearer"
	case Sick:
		return "the node is sick"
	case Crowded:
		return "the node has too many clients"
	case LateCall:
		return "another node has answered a late call first"
	case Refused:
		return "the node has refused a call"
	case LateRenewal:
		return "a renewal is late"
	case Leaving:
		return "the node is about to stop"
	case Silent:
		return "the node is silent"
	}
	return "there is no connection"
}

// blocksCalls reports whether calls have no connection during a search for this reason.
func (r Reason) blocksCalls() bool { return r >= Silent }

// fitsOwnNode reports whether a new connection to the same node can end a search for this reason.
func (r Reason) fitsOwnNode() bool { return r.blocksCalls() || r == LateRenewal }

// stage says what a search waits for, at most until search.at.
type stage int

const (
	pausing   stage = iota // waits for the next round
	surveying              // compares TCP round trips to choose the next address
	waiting                // waits for the latest attempt
	exhausted              // no address is left; waits for the open attempts
)

// search looks for a node in rounds. A round tries each address that has no open attempt. Attempts
// outlast their round, so a node that hangs does not delay the next try of one that has refused.
type search struct {
	reasons    Reason // a bit set of reasons; 0 if there is no search
	begun      Time   // when the latest new reason was added
	stage      stage
	at         Time
	earliest   Time // the earlier end of the current pause that applies if a call waits: see CallWaits
	rounds     int  // the number of failed rounds
	timeouts   int  // the number of handshakes that have timed out
	roundBegun Time
	tried      []string // the addresses already tried in this round
	survey     survey
	latest     *link // the attempt whose answer the search awaits before it tries the next address

	hasAskedAll bool // a whole round has failed since the latest new reason
	// skipsRedials is set if dialing a load balancer again cannot help: for example, a node's own address
	// works, or the load balancer has failed for a lasting cause.
	skipsRedials bool
	// hasBroken is set if a network error has ended an attempt at a load balancer's address since the
	// latest extra dial of such an address (see beginRedial).
	hasBroken bool

	within      time.Duration // caps the search's delays while a late renewal endangers a lock or a session
	urgentUntil Time          // when the limit in search.within expires, unless RenewalLate is repeated
}

// reason returns the most urgent of the search's reasons, or 0.
func (s *search) reason() Reason { return Reason(uint(1) << bits.Len16(uint16(s.reasons)) >> 1) }

func (s *search) noteTried(addr string) { s.tried = append(s.tried, addr) }

// limitDelay caps a delay of the search at search.within while a session is about to lose its locks.
func (m *Machine) limitDelay(d time.Duration) time.Duration {
	if m.now < m.search.urgentUntil {
		return min(d, m.search.within)
	}
	return d
}

// addReason adds a reason to the search, and schedules a round of dials after pause plus a random part
// of spread. A round that is under way continues instead, and its attempts stay open.
func (m *Machine) addReason(why Reason, pause, spread time.Duration) {
	s := &m.search
	earliest := m.now + pause
	at := earliest + m.upTo(m.limitDelay(spread))
	switch {
	case s.reason() <= Far || s.stage == exhausted:
		m.endSurvey()
		s.stage, s.earliest, s.at = pausing, earliest, at
	case s.stage == pausing:
		s.earliest, s.at = min(s.earliest, earliest), min(s.at, at)
	}
	if s.reasons&why == 0 {
		s.reasons, s.begun, s.tried, s.hasAskedAll = s.reasons|why, m.now, nil, false
		s.skipsRedials = false
	}
}

// removeReasons removes the reasons in the bit set gone from the search. If no reason is left, the
// search ends.
func (m *Machine) removeReasons(gone Reason) {
	s := &m.search
	if s.reasons&gone&(LateRenewal|Silent|Lost) != 0 {
		// After a failover or a stall, the node has a backlog of renewals from many clients. So for a
		// while, late renewals are no sign of a fault.
		m.pauseSearches(&m.lateRenewals)
	}
	s.reasons &^= gone
	if s.reasons == 0 {
		*s = search{}
		m.dropLinks((*link).isAttempt)
		m.releaseCalls()
	}
}

// stepSearch takes the search one stage further. It returns false if the search has to wait.
func (m *Machine) stepSearch() bool {
	if fallback, at := m.bestFallback(); m.now >= at {
		m.useLink(fallback)
		return false
	}
	s := &m.search
	switch {
	case s.stage == surveying:
		return m.stepSurvey()
	case s.stage == pausing && m.now < s.at, m.awaitsLatest():
		return false
	case s.stage == pausing:
		s.tried, s.roundBegun = nil, m.now
		if !s.reason().blocksCalls() && s.rounds == 0 {
			// Advance the watches' revisions before the move. The next node may have just started, and lack
			// earlier history.
			m.emit(AskProgress{})
		}
	}

	if addrs := m.nextAddrs(); len(addrs) > 0 {
		m.beginSurvey(addrs)
		return true
	}
	addr, redialAt := m.nextRedial()
	if m.now >= redialAt {
		m.beginRedial(addr)
		return true
	}
	m.endRound()
	s.at = min(s.at, redialAt)
	s.earliest = min(s.earliest, s.at)
	return false
}

// repeatsRounds reports whether a failed round leads to another one.
func (m *Machine) repeatsRounds() bool {
	return m.search.reasons&(LateRenewal|Silent|Lost) != 0 || m.search.reason() == Start && m.cfg.Patient
}

// awaitsLatest reports whether the search is still waiting for its latest attempt before it tries the
// next address.
func (m *Machine) awaitsLatest() bool {
	return m.search.stage == waiting && m.now < m.search.at && m.search.latest.awaitsNode()
}

// nextAddrs returns the candidates for the search's next attempt. The client chooses among them by
// distance.
func (m *Machine) nextAddrs() []string {
	if m.asksSecondNode() {
		return nil
	}
	s, why := &m.search, m.search.reason()
	isTaken := func(addr string) bool {
		return m.firstLink(func(l *link) bool {
			return l.addr == addr && (l.isBusy() || why == LateRenewal && l.phase == draining && m.now-l.since < DrainLimit)
		}) != nil
	}
	isFree := func(addr string) bool { return !slices.Contains(s.tried, addr) && !isTaken(addr) }
	addrs, rank := m.book.bestAddrs(m.now, m.current, isFree, m.random)
	switch {
	case why == Far && rank < rankFailed && !isTaken(m.current.addr):
		// The current node comes first, so that it wins against equally near nodes.
		return append([]string{m.current.addr}, addrs...)
	case why == Far, rank == rankOwn && !m.mayDialOwnNode():
		return nil
	}
	return addrs
}

// mayDialOwnNode reports whether the search may open a new connection to the node that the client is
// leaving. That helps if only the old connection is broken, which can happen without notice. But while
// other nodes are silent too, the connection is probably not the cause.
func (m *Machine) mayDialOwnNode() bool {
	switch m.search.reason() {
	case Lost:
		return true
	case LateRenewal, Silent:
		return m.firstLink((*link).awaitsNode) == nil || m.now-m.search.begun >= AttemptLimit
	}
	return false
}

// beginHandshake makes the handshake on a link that TCP has accepted.
func (m *Machine) beginHandshake(l *link) {
	why, limit := m.search.reason(), AttemptLimit
	switch {
	case !m.isNearEnough(l):
		m.dropLink(l)
		return
	case why == Start && !m.cfg.Patient:
		limit = ConnectLimit
	case m.book.mayBalance(l.addr):
		limit = m.pace.limitAtBalancer(m.search.timeouts, 2*m.limitDelay(ConnectLimit/2))
	}
	l.admitted, l.proved, l.limit = Admitted{}, Proved{}, limit
	m.setPhase(l, handshaking)
	m.emit(Handshake{l.id, limit})
}

// isNearEnough reports whether the node of l is near enough to move to. A search for a nearer node needs
// a clearly nearer one. A search that leaves a sick or crowded node needs one that is about as near.
// Other searches accept any distance.
func (m *Machine) isNearEnough(l *link) bool {
	switch m.search.reason() {
	case Far:
		return l.addr != m.current.addr && !m.current.isAboutAsNear(l)
	case Crowded, Sick:
		return l.isAboutAsNear(m.current)
	}
	return true
}

// fitsReason reports whether moving to the node of l would solve the problem that caused the search. It
// does not check whether that node has quorum.
func (m *Machine) fitsReason(l *link) bool {
	why, node := m.search.reason(), l.admitted.Node
	switch {
	case why.blocksCalls():
		return true
	case l.admitted.Foreign:
		return false
	case node == m.current.admitted.Node:
		return why.fitsOwnNode()
	case why == Far && l.proved.InLongRead:
		return false
	case why <= Sick:
		return m.isNearEnough(l) && m.book.isRegistered(node) && !l.sick
	}
	return why != Refused || !l.proved.CannotServe
}

// bestFallback returns the best of the nodes that a client without a connection accepts only as a last
// resort, and the time at which the client takes it. It prefers a sick node, then a node without quorum,
// then a node of another cluster. If there is no such node, the time is Never.
func (m *Machine) bestFallback() (best *link, at Time) {
	at = Never
	if !m.search.reason().blocksCalls() {
		return nil, at
	}
	for _, l := range m.links {
		if !l.isAttempt() || l.admitted.Link == 0 {
			continue
		}
		at = min(at, max(l.since, m.search.begun)+m.pace.waitBeforeFallback())
		if best == nil || l.isBetterFallback(best) {
			best = l
		}
	}
	return best, at
}

func (l *link) isBetterFallback(other *link) bool {
	if l.admitted.Foreign != other.admitted.Foreign {
		return other.admitted.Foreign
	}
	return l.proved.Quorum
}

// endRound decides what follows when no address is left to try.
func (m *Machine) endRound() {
	s, why := &m.search, m.search.reason()
	s.stage, s.at = exhausted, Never
	repeats := m.repeatsRounds()
	isOpen := m.firstLink((*link).isBusy) != nil || why == Start && !repeats && m.book.More
	if fallback, _ := m.bestFallback(); fallback != nil {
		if !isOpen {
			m.useLink(fallback)
		}
		return
	}
	if !isOpen {
		m.releaseCalls()
	}

	switch {
	case repeats:
		m.reportRound()
		s.rounds++
		pause := m.jitter(m.limitDelay(m.pace.pauseAfterRound(s.rounds, m.cfg.MaxBackoff)))
		pause = max(pause-(m.now-s.roundBegun), 1) // the pause counts from the start of the round
		s.stage, s.at, s.hasAskedAll = pausing, m.after(pause), true
		s.earliest = s.at
	case isOpen:
	// End the search. Except during Dial, the search stays open while it has a connection to a node that
	// cannot be used yet (phase parked), so that a later reason to search can reuse that connection.
	case why == Start || m.firstLink((*link).isAttempt) == nil:
		m.reportRound()
		m.removeReasons(s.reasons)
	}
}

// reportRound emits RoundFailed if calls have no connection. While attempts are still open, it does so
// only once the search has lasted for ConnectLimit.
func (m *Machine) reportRound() {
	if !m.search.reason().blocksCalls() {
		return
	}
	var silent []string
	for _, l := range m.links {
		if l.isBusy() {
			silent = append(silent, l.addr)
		}
	}
	if silent == nil || m.now-m.search.begun >= ConnectLimit {
		m.emit(RoundFailed{silent})
	}
}
