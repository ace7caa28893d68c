package reconnect

import (
	"math/rand/v2"
	"slices"
	"time"
)

// State is the state of a client's connection. Only updateState changes it.
type State string

// The states. A search runs in all but Ready and Closed, and its winner leads to Ready.
const (
	Starting  State = "starting"  // there has been no connection yet
	Ready     State = "ready"     // calls use the connection
	Moving    State = "moving"    // as Ready, but the client wants a better node
	Suspect   State = "suspect"   // the connection is open, but silent; calls wait
	Searching State = "searching" // the connection has ended; calls wait
	Failing   State = "failing"   // there has been no usable connection for Config.GiveUp; calls fail
	Closed    State = "closed"    // the first connect failed without Patient, or a Pinned connection ended
)

// Serves reports whether calls use the connection in this state.
func (s State) Serves() bool { return s == Ready || s == Moving }

// Config has the settings of client.Config that concern the machine, without defaults.
type Config struct {
	Keepalive, MaxBackoff, GiveUp time.Duration
	Pinned, Patient               bool

	AnyDistance bool // the client looks for no nearer, healthier or less crowded node

	StartWithin time.Duration // the time until Dial's deadline; 0: none; ignored if Patient is set
}

// phase says how far a link has come.
type phase int

const (
	connecting  phase = iota // the TCP handshake is in progress
	connected                // TCP is established; the client is still comparing the nodes' distances
	handshaking              // the node has not let the client in yet
	proving                  // the node has not shown its quorum yet
	racing                   // late calls are repeated here, to see which node answers first
	parked                   // the node cannot be used yet; the connection stays open for the next round
	inUse                    // the link is the current one
	draining                 // the link was replaced, and waits for its last answers
	ended
)

// link is an attempt to connect, and the connection that it becomes.
type link struct {
	id       LinkID
	addr     string
	phase    phase
	begun    Time
	since    Time          // when the current phase began
	limit    time.Duration // timeout for each round trip of the latest handshake
	lingers  bool          // once replaced, the link may outlive DrainLimit as long as the node answers
	heard    bool          // its node has answered a step of the handshake
	isUrgent bool          // an extra dial for an overdue renewal, outside the search's rounds
	distance time.Duration
	admitted Admitted // the Admitted event of the latest handshake, or zero
	proved   Proved   // the Proved event of the latest handshake, or zero
	health   health

	sick         bool // the node marks its answers as sick
	sickSearches limiter
	sickNearer   int // how often a search has found a nearer node, which was sick
}

func (l *link) isAttempt() bool { return l.phase < inUse }

// isBusy reports whether the link is an attempt whose result is still open.
func (l *link) isBusy() bool { return l.phase < parked }

// awaitsNode reports whether a node has accepted the attempt, and owes an answer.
func (l *link) awaitsNode() bool { return l.phase >= handshaking && l.isBusy() }

// isAboutAsNear reports whether the link's round trip exceeds that of other by at most nearMargin.
func (l *link) isAboutAsNear(other *link) bool { return l.distance <= other.distance+nearMargin }

// expiry returns when the machine drops the link.
func (l *link) expiry() Time {
	switch {
	case l.phase == parked:
		return l.since + AttemptLimit
	case l.phase == draining && (!l.lingers || l.health.suspended):
		return l.since + DrainLimit
	}
	return Never
}

// Machine makes the decisions about the connections of one client. It is not safe for concurrent
// use.
type Machine struct {
	cfg     Config
	random  *rand.Rand
	now     Time     // the time of the current Step
	actions []Action // the actions that the current Step has emitted

	state   State
	pace    pace
	book    addressBook
	links   []*link // the links that have not ended, oldest first
	lastID  LinkID
	current *link // the link last in use, even if ended; a placeholder in Starting
	search  search

	giveUpAt   Time // when the state becomes Failing, unless a node answers first
	stayAt     Time // when refused calls stop waiting for the search; Never: none waits
	measureAt  Time // when a client at a far node looks for a nearer one
	measures   int  // how often measureAt was set at the current node, for its backoff
	shortLinks int  // connections in a row that ended before StableAfter

	sickSearchAt Time // when a client at a sick node looks for a healthy one
	sickMoves    moveHistory

	lateSearchAt Time // when a client with late calls asks another node
	crowding     crowding
	redials      redials
	urgency      urgency

	refusals, lateCalls, lateRenewals limiter // backoff of the searches for each of these reasons
}

// New returns a machine in the state Starting. Its first event has to be [Addresses].
func New(cfg Config, random *rand.Rand) *Machine {
	m := &Machine{
		cfg: cfg, random: random, state: Starting, current: &link{phase: ended},
		giveUpAt: Never, stayAt: Never, measureAt: Never, sickSearchAt: Never, lateSearchAt: Never,
	}
	m.search.reasons = Start
	return m
}

// State returns the state after the latest step.
func (m *Machine) State() State { return m.state }

// Step handles an event, and returns what the client has to do, in order. The result is valid until
// the next step.
func (m *Machine) Step(now Time, e Event) []Action {
	if m.state == Closed {
		return nil
	}
	m.now, m.actions = now, m.actions[:0]
	e.applyTo(m)
	m.runTimers()
	m.endRace()
	for m.search.reasons != 0 && m.stepSearch() || m.stepUrgency() {
	}
	m.updateState()
	return m.actions
}

// Deadline returns when the machine needs a [Timer] event, or Never. Each step can change it.
func (m *Machine) Deadline() Time {
	if m.state == Closed {
		return Never
	}
	at := min(m.measureAt, m.sickSearchAt, m.lateSearchAt, m.nextUrgentRedial())
	if m.state.Serves() {
		at = min(at, m.stayAt)
	} else if m.state != Failing {
		at = min(at, m.giveUpAt)
	}
	if m.search.reasons != 0 {
		_, fallbackAt := m.bestFallback()
		at = min(at, m.search.at, fallbackAt)
	}
	for _, l := range m.links {
		at = min(at, l.expiry())
	}
	return at
}

// updateState derives the state from the current link and the reasons of the search.
func (m *Machine) updateState() {
	next := Moving
	switch why := m.search.reason(); {
	case why == 0 && m.current.phase == ended:
		next = Closed
	case why == 0:
		next = Ready
	case why == Start:
		next = Starting
	case m.now >= m.giveUpAt:
		next = Failing
	case why == Lost:
		next = Searching
	case why == Silent:
		next = Suspect
	}
	if next != m.state {
		m.emit(Enter{m.state, next})
		m.state = next
	}
}

// runTimers does what is due, apart from the steps of the search.
func (m *Machine) runTimers() {
	m.dropLinks(func(l *link) bool { return m.now >= l.expiry() })
	if m.now >= m.stayAt {
		m.releaseCalls()
	}
	if m.now >= m.measureAt {
		m.measureAt = Never
		m.emit(Measure{})
	}
	if m.now >= m.sickSearchAt {
		m.beginSickSearch()
	}
	if m.now >= m.lateSearchAt {
		m.beginLateSearch()
	}
}

func (Timer) applyTo(*Machine) {}

func (e Addresses) applyTo(m *Machine) { m.book.replaceAddrs(e) }

func (e Hint) applyTo(m *Machine) {
	// The hint grows with the node's number of clients. Ignore a smaller hint while clients are moving:
	// it shrinks as they leave, although they now queue at the other nodes.
	crowdLeaves := m.search.reason() >= LateRenewal || m.current.sick
	// Just after a move, the node's hint may be too small: it omits clients that are still connecting.
	crowdArrives := m.now-m.current.since < StableAfter
	if !crowdLeaves && !crowdArrives || e.Spread > m.pace.spread {
		m.pace = paceFor(e.Spread)
	}
}

func (e Connected) applyTo(m *Machine) {
	l, s := m.advanceLink(e.Link, connecting, connected), &m.search
	if l == nil {
		return
	}
	l.distance = e.Distance
	switch {
	case slices.Contains(s.survey.probes, l):
	case l.isUrgent:
		m.beginHandshake(l)
	// TCP connected too late: the search now waits for another node. Allow another try of this address.
	case m.awaitsLatest():
		s.tried = slices.DeleteFunc(s.tried, func(addr string) bool { return addr == l.addr })
		m.dropLink(l)
	default:
		m.tryWinner(l)
	}
}

func (e Identified) applyTo(m *Machine) {
	l, why := m.findLink(e.Link), m.search.reason()
	if l == nil || l.phase != handshaking {
		return
	}
	l.heard = true
	m.extendStart(l, m.now)
	if e.Node == m.current.admitted.Node && !why.fitsOwnNode() {
		m.dropLink(l) // Drop the link before the login, after which the node would count this client twice.
	}
}

func (e NotReady) applyTo(m *Machine) {
	if l := m.advanceLink(e.Link, handshaking, parked); l != nil {
		m.noteNotReady(l)
	}
}

func (e Admitted) applyTo(m *Machine) {
	l := m.advanceLink(e.Link, handshaking, proving)
	if l == nil {
		return
	}
	l.admitted, l.heard = e, true
	m.extendStart(l, m.now)
	if e.Node != m.current.admitted.Node && m.book.isListed(l.addr) {
		m.search.skipsRedials = true
	}
}

func (e Proved) applyTo(m *Machine) {
	l := m.advanceLink(e.Link, proving, parked)
	if l == nil {
		return
	}
	if !e.Quorum && l.admitted.Node != m.current.admitted.Node && m.pace.isCrowded() {
		m.search.skipsRedials = true // probably no node has quorum
	}
	l.proved = e
	switch {
	case l.sick && m.search.reason() == Far:
		m.postponeMeasure()
		m.dropLink(l)
	case !m.fitsReason(l):
		m.dropLink(l)
	case l.sick && m.search.reason() == Start: // keep the link open, in case Dial finds no healthy node
	case e.Quorum && m.search.reason() == LateCall && m.racingLink() != nil:
		m.dropLink(l)
	case e.Quorum && m.search.reason() == LateCall:
		m.redials = redials{}
		m.setPhase(l, racing)
		m.emit(Repeat{l.id})
	case e.Quorum && !l.admitted.Foreign:
		m.useLink(l)
	}
}

func (e Ended) applyTo(m *Machine) {
	l := m.findLink(e.Link)
	if l == nil {
		return
	}
	if l.phase == handshaking && m.now-l.since >= l.limit {
		m.search.timeouts++
	}
	wasBusy := l.isBusy()
	if wasBusy {
		m.book.noteFailure(m.now, l)
		m.search.noteTried(l.addr)
		m.noteFailedAttempt(l, e)
	}
	if l == m.current {
		m.shortLinks++
		if m.now-l.since >= StableAfter {
			m.shortLinks = 0
		}
		m.loseCurrent(Lost)
	}
	m.dropLink(l)
	if wasBusy && m.search.stage == pausing && m.search.hasAskedAll {
		m.reportRound() // the round ended while this attempt was open, so report its failure now
	}
}

// loseCurrent begins a search for any node, because calls cannot use the current link. For a Pinned
// client it only drops the link.
func (m *Machine) loseCurrent(why Reason) {
	if m.cfg.Pinned {
		m.dropLink(m.current)
		return
	}
	m.book.noteFailure(m.now, m.current)
	if m.cfg.GiveUp > 0 {
		m.giveUpAt = min(m.giveUpAt, m.after(m.cfg.GiveUp))
	}

	rounds := 0
	// Back off as after failed rounds if all nodes drop each connection soon after accepting it.
	if why == Lost && m.book.allFailed(m.now) {
		rounds = m.shortLinks
	}
	pause := m.jitter(Backoff(rounds, FirstBackoff, m.cfg.MaxBackoff))
	m.addReason(why, max(m.upTo(lossJitter), pause), m.pace.spreadAfterLoss(why, m.cfg))
	m.search.rounds = rounds
}

func (e Heard) applyTo(m *Machine) {
	if e.Link != m.current.id || m.search.reason() != Silent {
		return
	}
	m.current.health.noteHeard()
	m.giveUpAt = Never
	m.emit(Resume{})
	m.removeReasons(^(Leaving | Sick))
}

func (e Measured) applyTo(m *Machine) {
	m.current.distance = min(m.current.distance, e.Distance)
	m.planMeasure()
	if m.measureAt != Never && !e.InLongRead && m.search.reason() <= Far {
		m.addReason(Far, 0, 0)
	}
}

// choosesNode reports whether the configuration lets the client leave a working node for a nearer,
// healthier or less loaded one.
func (m *Machine) choosesNode() bool { return !m.cfg.AnyDistance && !m.cfg.Pinned }

// planMeasure sets when the client looks for a nearer node. It never looks if the current round trip is
// at most nearMargin, because no node can then be nearer by more than that margin.
func (m *Machine) planMeasure() {
	m.measureAt = Never
	if m.current.distance > nearMargin && m.choosesNode() {
		m.measures++
		m.measureAt = m.now + m.jitter(Backoff(m.measures, FirstStay, maxStay)) + m.upTo(m.pace.spread)
	}
}

func (CallRefused) applyTo(m *Machine) {
	why := m.search.reason()
	if pause := m.refusals.notBefore - m.now; pause > 0 && why < Leaving {
		m.emit(Stay{pause})
		return
	}
	m.stayAt = min(m.stayAt, m.now+m.pace.waitOfRefusedCall())
	if !why.blocksCalls() {
		m.addReason(Refused, 0, 0)
	}
}

// releaseCalls ends the wait of calls that the current node has refused and that hope for a better node,
// so that they return the refusal. If the client has no usable connection, they keep waiting, as all
// calls do.
func (m *Machine) releaseCalls() {
	if m.stayAt != Never && !m.search.reason().blocksCalls() {
		m.stayAt = Never
		m.refusals.pauseFor(m.now, m.jitter(FirstStay))
		m.emit(Stay{})
	}
}

func (CallWaits) applyTo(m *Machine) {
	if s := &m.search; s.stage == pausing && s.reason().blocksCalls() {
		s.at = s.earliest
	}
}

func (NodeLeaves) applyTo(m *Machine) {
	if !m.cfg.Pinned && m.search.reason() < Leaving {
		m.addReason(Leaving, 0, m.pace.spreadOfLeaving())
	}
}

// useLink makes winner the current link, lets the previous link drain, and ends the search.
func (m *Machine) useLink(winner *link) {
	why := m.search.reason()
	if why == Refused { // The first move causes no pause, so that one call can ask three nodes.
		m.refusals.pauseFor(m.now, m.jitter(Backoff(m.refusals.countSearch(m.now)-1, FirstStay, maxStay)))
		// Stay even if the new node is sick: it may be the only one with the needed history.
		winner.sickSearches.pauseFor(m.now, maxStay)
	}
	if why == Sick {
		m.noteSickMove(winner)
	}
	if why == Crowded {
		m.crowding.noteMove(m.now)
	}
	if winner.proved.Quorum {
		m.redials = redials{}
	}
	m.setPhase(winner, inUse)
	for _, l := range m.links {
		abandoned := l == m.current && why > Crowded
		outrun := l.isBusy() && m.now-l.since >= Stagger
		if abandoned || outrun {
			m.book.noteFailure(m.now, l)
		}
	}

	m.setPhase(m.current, draining) // no effect on an ended link, which is no longer in m.links
	m.current.lingers = why&(Crowded|Sick|LateCall|LateRenewal) != 0 && m.cfg.Keepalive > 0
	m.emit(Use{winner.id, why, m.current.lingers})
	m.current, m.giveUpAt, m.stayAt, m.lateSearchAt, m.measures = winner, Never, Never, Never, 0
	m.removeReasons(m.search.reasons)
	m.planMeasure()
	m.planSickSearch()
}

func (m *Machine) emit(a Action) { m.actions = append(m.actions, a) }

func (m *Machine) setPhase(l *link, p phase) { l.phase, l.since = p, m.now }

// firstLink returns the oldest link that matches, or nil.
func (m *Machine) firstLink(matches func(*link) bool) *link {
	if i := slices.IndexFunc(m.links, matches); i >= 0 {
		return m.links[i]
	}
	return nil
}

func (m *Machine) findLink(id LinkID) *link {
	return m.firstLink(func(l *link) bool { return l.id == id })
}

// advanceLink takes a link from one phase to the next. It returns nil if the link is in another one.
func (m *Machine) advanceLink(id LinkID, from, to phase) *link {
	l := m.findLink(id)
	if l == nil || l.phase != from {
		return nil
	}
	m.setPhase(l, to)
	return l
}

func (m *Machine) dropLink(l *link) { m.dropLinks(func(other *link) bool { return other == l }) }

func (m *Machine) dropLinks(matches func(*link) bool) {
	m.links = slices.DeleteFunc(m.links, func(l *link) bool {
		if matches(l) {
			m.setPhase(l, ended)
			m.emit(Drop{l.id})
		}
		return l.phase == ended
	})
}

// after returns now + d, capped at Never, since a duration from Config can be large enough to overflow.
func (m *Machine) after(d time.Duration) Time { return m.now + min(d, Never-m.now) }

// upTo returns a random time from 0 to d.
func (m *Machine) upTo(d time.Duration) time.Duration {
	return time.Duration(m.random.Int64N(int64(d) + 1))
}

// jitter returns a random time from d/2 to d, so that clients do not act together.
func (m *Machine) jitter(d time.Duration) time.Duration { return d/2 + m.upTo(d/2) }

// limiter spaces the searches of a client whose node works. If all nodes have the same trouble, such
// as an overload, more connections would only add to it.
type limiter struct {
	inARow    int
	notBefore Time
}

// countSearch records a search, and returns the number of searches since the last quiet period
// (calmAfter).
func (l *limiter) countSearch(now Time) int {
	l.pauseFor(now, 0)
	l.inARow++
	return l.inARow
}

// pauseFor allows no search for a time.
func (l *limiter) pauseFor(now Time, pause time.Duration) {
	if now-l.notBefore > calmAfter {
		l.inARow = 0
	}
	l.notBefore = now + pause
}
