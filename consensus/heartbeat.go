package consensus

import "github.com/ha/doozer/consensus/internal/detector"

// beats is the part of a Machine with the times of its heartbeats and ticks.
type beats struct {
	tickDue int64 // the time of the next tick
	sentAt  int64 // when this node last sent its heartbeats
	shift   int64 // random jitter added to the time of the next heartbeats
	early   bool  // send the next heartbeats at the next tick, even if they are not due

	heardAll bool // every member was heard in the second-to-last exchange of heartbeats
}

// Tick does what is due at this time. The driver calls it when Due says, or a little earlier.
func (m *Machine) Tick(now int64) {
	m.advanceClock(now)
	m.rest.from, m.rest.until = 0, 0
	m.expireProposals()
	m.leaveFailedTargets()
	m.abandonDeadTargets()
	m.expireReads()
	m.expireReadLeases()
	m.sendDueBeats()
	m.fillStalled()
	m.repeatUnanswered()
	m.requestStream()
	m.repeatQuestions()
	m.beginRest()
	m.beats.tickDue = m.nextTick()
}

// Due returns the time of the next tick, or 0 before the first one. It is at most about fill/2
// after the last tick, or 3 fill after AllowRest. Each tick changes it, and any other input may set
// it to the present time. If a tick is later than Config.Tick after it was due, this node was paused.
func (m *Machine) Due() int64 {
	if m.isRestOver() {
		return m.now
	}
	return m.beats.tickDue
}

// nextTick returns the time of the next tick. While messages may need to be repeated, that is soon.
// Otherwise it is the time of the next heartbeat, so that an idle cluster costs next to nothing.
func (m *Machine) nextTick() int64 {
	soon := m.now + int64(m.cfg.Tick)/5*4
	busy := m.workPending()
	m.detector.SetIdle(!busy && m.grantsAreFast())
	if busy {
		return soon
	}
	return max(soon, m.beatDue()+m.restLeft())
}

// workPending reports whether this node waits for others, or is behind.
func (m *Machine) workPending() bool {
	filling := m.filling.active && m.learnedIndex < m.filling.coordinated
	return filling || m.learnedIndex < max(m.highestInUse, m.highestVoted) || m.lastToApply() > m.applied ||
		m.proposals.queue.len() > 0 || len(m.reading.waiting) > 0 || len(m.reading.questions) > 0 ||
		m.catchUp.lackingFrom != nil || m.isBehind()
}

// The main cost of an idle node is its wake-ups, after which the processor's caches are cold. So an idle
// cluster sends half as many heartbeats, and all nodes send theirs at the same time: the filler
// (usually the healthy member with the lowest id) sends first, and the others send theirs when its
// heartbeat arrives.
//
// While there are writes, each node sends its heartbeats at random times. Otherwise heartbeats to a
// member that stalls periodically could always arrive between its stalls, and the member would look
// quick.

// grantsAreFast reports whether the nearest members usually answer within Fill/16, which allows
// half as many heartbeats. While this node reads, each heartbeat requests a read lease that lasts
// 0.675*Fill. The next request follows after Fill/2, and its grant must arrive before that lease
// ends. A distant member has longer read leases.
func (m *Machine) grantsAreFast() bool {
	return m.detector.Network().Nearest.Usual <= int64(m.cfg.Fill)/16
}

// beatSlack returns the tolerance of the heartbeat schedule. A heartbeat may go out this much early if
// there is a tick anyway, and this much late while this node waits to send it at the same time as the
// member that sets the rhythm (see joinBeatOf).
func (m *Machine) beatSlack() int64 { return m.detector.BusyBeatInterval() / 8 }

// beatDue returns the time of the next heartbeat.
func (m *Machine) beatDue() int64 {
	due := m.beats.sentAt + m.detector.BeatInterval() + m.beats.shift + m.rest.taken
	if !m.self.IsFiller() {
		due += m.beatSlack()
	}
	return due
}

// joinBeatOf aligns the heartbeats of an idle cluster. It makes this node's heartbeats due now if x,
// whose heartbeat has just arrived, is the filler: usually the healthy member with the lowest id. If
// every node could trigger heartbeats, two distant nodes would trigger each other at an ever higher
// rate.
func (m *Machine) joinBeatOf(x *node) {
	if x.IsFiller() && !m.hasLoad() && m.now-m.beats.sentAt >= m.detector.BusyBeatInterval()/2 {
		m.beats.early, m.beats.tickDue = true, m.now
	}
}

// onBeat records what x's heartbeat reports: its progress, the members that it hears, and the
// highest seqn in use. It answers a request for a read lease, and repeats this node's skips if x is
// stuck.
func (m *Machine) onBeat(x *node, msg *Message) {
	stalled := msg.Lo == x.Applied() && msg.Lo < m.highestInUse
	if stalled && x.told > msg.Lo+1 && x.HasReceived(x.retoldAt) {
		x.told, x.retoldAt = msg.Lo+1, m.now // x may have missed this node's skips, so send them again
	}
	x.SetReport(detector.Report{
		Applied: msg.Lo, Hears: msg.IDs, Paces: detector.Paces{Low: msg.VRound, High: msg.Round},
		OutsideWindow: msg.Flag, Troubles: detector.DecodeTroubles(msg.Value),
	})
	// Accept the highest seqn in use from a follower too: the follower's read may wait for an entry that
	// only a cut-off member knows.
	if m.trustsValuesOf(x) {
		m.noteUse(min(msg.Hi, m.win.hi+m.cfg.Alpha), x) // later heartbeats repeat a seqn above this cap
	}
	if m.isMember(x) {
		x.wantSkip = true
	}
	if msg.Num != 0 {
		m.onReadLeaseRequest(x, msg.Num)
	}
	m.answerEarlyInvites()
	m.keepPaceWith(x)
	m.joinBeatOf(x)
}

// NoteSyncs says how many nanoseconds n further syncs of this node's journal took together. A
// member whose disk is far slower than those of a quorum is sick.
func (m *Machine) NoteSyncs(n, took int64) { m.detector.NoteSyncs(n, took) }

// sendBeat queues a heartbeat for x.
func (m *Machine) sendBeat(x *node) {
	x.wantBeat, x.beatAt = false, m.now
	report := m.detector.OwnReport()
	m.send(x,
		Message{
			Kind:   Beat,
			Lo:     m.applied,
			Hi:     m.highestInUse,
			IDs:    report.Hears,
			Value:  report.Troubles.Encode(),
			VRound: report.Paces.Low,
			Round:  report.Paces.High,
			Flag:   m.highestInUse > m.win.hi,
			Num:    m.readLeaseRequest(),
		})
}

// sendDueBeats sends heartbeats to all nodes if they are due, or if the set of members that this node
// hears has changed. If that set is unchanged, it leaves out the nodes for which mayOmitBeat is true.
func (m *Machine) sendDueBeats() {
	same := !m.detector.ReviewHearing()
	if same && !m.beats.early && m.now < m.beatDue()-m.beatSlack() {
		return
	}

	m.beats.heardAll, m.rest.taken = m.rest.allowed && m.hasHeardAll(), 0
	m.beats.sentAt, m.beats.early = m.now, false
	m.countQuietBeat()
	m.writes = [2]int64{0, max(m.writes[0], m.writes[1]*7/8)}
	m.beats.shift = 0
	if m.hasLoad() {
		m.beats.shift = m.rand.Int64N(m.detector.BusyBeatInterval()/2) - m.detector.BusyBeatInterval()/4
	}

	m.detector.Judge(detector.Load{
		Writing: m.writesMuch(), QuietBeats: m.quietBeats, Applied: m.applied, Newest: m.newestApplied(),
	})
	m.resumeCaughtUp()
	m.distance.judgeWriters()
	m.reviewForwardTarget()
	m.chooseRelays()
	for _, x := range m.nodes {
		if !same || !m.mayOmitBeat(x) {
			m.sendBeat(x)
		}
	}
}
