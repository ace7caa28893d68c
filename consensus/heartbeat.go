package consensus

import "slices"

// beats is the part of a Machine with the times of its heartbeats and ticks.
type beats struct {
	tickDue int64 // the time of the next tick
	sentAt  int64 // when this node last sent its heartbeats
	shift   int64 // how much later than usual the next ones are due
	early   bool  // they are sent together with those of another node
	idle    bool  // there was no work at the last tick, so heartbeats are rarer
	hears   []ID  // a buffer of sendDueBeats
}

// Tick does what is due at this time. The driver calls it when Due says, or a little earlier.
func (m *Machine) Tick(now int64) {
	m.advanceClock(now)
	m.expireProposals()
	m.abandonDeadTargets()
	m.expireReads()
	m.expireReadLeases()
	m.sendDueBeats()
	m.fillStalled()
	m.repeatUnanswered()
	m.requestStream()
	m.repeatQuestions()
	m.beats.tickDue = m.nextTick()
}

// Due returns the time of the next tick, or 0 before the first one. It is at most about fill/2
// after the last tick. Each tick changes it, and a message may set it to the present time. If a
// tick is later than Config.Tick after it was due, this node was paused.
func (m *Machine) Due() int64 { return m.beats.tickDue }

// nextTick returns the time of the next tick. While messages may need to be repeated, that is soon.
// Otherwise it is the time of the next heartbeat, so that an idle cluster costs next to nothing.
func (m *Machine) nextTick() int64 {
	soon := m.now + int64(m.cfg.Tick)/5*4
	busy := m.workPending()
	if m.beats.idle = !busy && m.grantsAreFast(); busy {
		return soon
	}
	return max(soon, m.beatDue())
}

// workPending reports whether this node waits for others, or is behind.
func (m *Machine) workPending() bool {
	filling := m.filling.active && m.learnedIndex < m.filling.coordinated
	return filling || m.learnedIndex < max(m.highestInUse, m.highestVoted) || m.lastToApply() > m.applied ||
		m.proposals.queue.len() > 0 || len(m.reading.waiting) > 0 || len(m.reading.questions) > 0 ||
		m.catchUp.lackingFrom != nil || m.isBehind()
}

// An idle node costs little but its wake-ups, after which the processor's caches are cold. So an
// idle cluster sends half as many heartbeats, and all nodes send theirs at the same time: the
// lowest healthy member sets the pace, and the others send theirs when its heartbeat arrives.
//
// While there are writes, each node sends its heartbeats at random times. Otherwise those to a
// member that is stopped and continued all the time could always arrive while it runs, and its
// answers would look quick.

// busyBeatInterval returns the time between two heartbeats while there is work.
func (m *Machine) busyBeatInterval() int64 { return int64(m.cfg.Fill) / 4 }

// beatInterval returns the time between two heartbeats.
func (m *Machine) beatInterval() int64 {
	if m.beats.idle || m.distance.distant {
		return 2 * m.busyBeatInterval()
	}
	return m.busyBeatInterval()
}

// grantsAreFast reports whether the nearest members usually answer within Fill/16, which allows
// half as many heartbeats. While this node reads, each heartbeat requests a read lease that lasts
// 0.675*Fill. The next request follows after Fill/2, and its grant must arrive before that lease
// ends. A distant member has longer read leases.
func (m *Machine) grantsAreFast() bool {
	return m.health.nearest.usual <= int64(m.cfg.Fill)/16
}

// beatSlack returns how much earlier a heartbeat may be sent if there is a tick anyway, and how
// much later if another node sets the pace.
func (m *Machine) beatSlack() int64 { return m.busyBeatInterval() / 8 }

// beatDue returns the time of the next heartbeat.
func (m *Machine) beatDue() int64 {
	due := m.beats.sentAt + m.beatInterval() + m.beats.shift
	if m.filling.slotFiller != m.self {
		due += m.beatSlack()
	}
	return due
}

// joinBeatOf sends this node's heartbeat together with x's, if x sets the pace. If every node could
// do that, two distant ones would trigger each other at an ever higher rate.
func (m *Machine) joinBeatOf(x *node) {
	if x == m.filling.slotFiller && !m.hasLoad() && m.now-m.beats.sentAt >= m.busyBeatInterval()/2 {
		m.beats.early, m.beats.tickDue = true, m.now
	}
}

// hasLoad reports whether there were writes lately.
func (m *Machine) hasLoad() bool { return m.writes != [2]int64{} }

// onBeat records what x's heartbeat reports: its progress, the members that it hears, and the
// highest seqn in use. It answers a request for a read lease, and repeats this node's skips if x is
// stuck.
func (m *Machine) onBeat(x *node, msg *Message) {
	if stalled := msg.Lo == x.applied && msg.Lo < m.highestInUse; stalled && x.told > msg.Lo+1 {
		x.told = msg.Lo + 1 // it may have missed the skips
	}
	x.applied = msg.Lo
	m.setReport(x, msg.IDs, paceSet{msg.VRound, msg.Round}, msg.Flag)
	if m.isMember(x) {
		m.noteUse(min(msg.Hi, m.win.hi+m.cfg.Alpha), x) // a higher use is reported again later
		x.wantSkip = true
	}
	if msg.Num != 0 {
		m.onReadLeaseRequest(x, msg.Num)
	}
	m.joinBeatOf(x)
}

// sendBeat queues a heartbeat for x.
func (m *Machine) sendBeat(x *node) {
	x.wantBeat, x.beatAt = false, m.now
	m.send(x,
		Message{
			Kind:   Beat,
			Lo:     m.applied,
			Hi:     m.highestInUse,
			IDs:    m.health.heard,
			VRound: m.health.paces.low,
			Round:  m.health.paces.high,
			Flag:   m.highestInUse > m.win.hi,
			Num:    m.readLeaseRequest(),
		})
}

// sendDueBeats sends heartbeats to all nodes if they are due, or if this node hears other members
// than before.
func (m *Machine) sendDueBeats() {
	now := m.beats.hears[:0]
	for _, x := range m.nodes {
		if len(now) < maxIDs && x != m.self && m.hearsFrom(x) && m.isMember(x) {
			now = append(now, x.id)
		}
	}

	m.beats.hears = now
	same := slices.Equal(now, m.health.heard)
	if same && !m.beats.early && m.now < m.beatDue()-m.beatSlack() {
		return
	}
	if !same {
		m.health.heard = append([]ID(nil), now...) // messages refer to the previous list
	}

	m.beats.sentAt, m.beats.early = m.now, false
	m.countQuietBeat()
	m.writes = [2]int64{0, max(m.writes[0], m.writes[1]*7/8)}
	m.beats.shift = 0
	if m.hasLoad() {
		m.beats.shift = m.rand.Int64N(m.busyBeatInterval()/2) - m.busyBeatInterval()/4
	}

	m.judgePaces()
	m.distance.judgeWriters()
	m.reviewForwardTarget()
	m.chooseRelays()
	for _, x := range m.nodes {
		if !same || !m.mayOmitBeat(x) {
			m.sendBeat(x)
		}
	}
}

// hearsFrom reports whether this node hears x: there is a link, and the last message came within
// fill. In an idle cluster, and between regions, heartbeats are rarer, so the limit is higher.
func (m *Machine) hearsFrom(x *node) bool {
	return x == m.self || x.linked && m.now-x.heard <= int64(m.cfg.Fill)+m.beatInterval()-m.busyBeatInterval()
}

// hearsNode reports whether x's last heartbeat said that it hears y.
func (x *node) hearsNode(y *node) bool { return x == y || slices.Contains(x.hears, y.id) }

// isSuspect reports whether x is considered failed: it is silent, is behind its window, or does not
// hear this node. The last one applies only if this node is a member, since heartbeats list members
// only.
func (m *Machine) isSuspect(x *node) bool {
	deaf := !x.hearsNode(m.self) && m.isMember(m.self)
	return x != m.self && (!m.hearsFrom(x) || deaf || x.outsideWindow)
}

// hearEachOther reports whether x and y hear each other, by what this node hears and by the
// heartbeats that it receives.
func (m *Machine) hearEachOther(x, y *node) bool {
	if !m.hearsFrom(x) && !m.hearsFrom(y) {
		return false
	}
	return m.reportsHearing(x, y) && m.reportsHearing(y, x)
}

// reportsHearing reports whether x hears y: by x's last heartbeat, or directly if x is this node.
func (m *Machine) reportsHearing(x, y *node) bool {
	if x == m.self {
		return m.hearsFrom(y)
	}
	return x.hearsNode(y)
}

// countLinks counts the members of c that have a two-way link to x, and x itself.
func (m *Machine) countLinks(c *config, x *node) int {
	n := 0
	for _, y := range c.nodes {
		if y == x || m.hearEachOther(x, y) {
			n++
		}
	}
	return n
}

// Liveness means here: which members are suspect or partitioned, which node fills
// their slots, and whether two members do not hear each other. A write needs it
// several times. So updateLiveness computes it in advance, and a write only reads
// fields.
//
// It depends on the links, the heartbeats, the configs, and the time. Each of the
// first three has one setter (setLinked, setReport, setConfigs), which ends with
// updateLiveness. So the stored liveness always follows from their present values.
// Time needs no setter: sendDueBeats calls updateLiveness with every heartbeat of
// this node, so a silence is noticed at most one heartbeat late.
//
// TestLivenessIsUpdated finds the fields that updateLiveness reads. It fails if a
// function assigns one of them without a call of updateLiveness. So neither a new
// assignment nor a new input can be forgotten.

// setLinked sets whether there is a connection to x.
func (m *Machine) setLinked(x *node, linked bool) {
	x.linked = linked
	m.updateLiveness()
}

// setReport sets what x's heartbeat says: which members x hears, their paces, and whether it knows
// of use beyond its window.
func (m *Machine) setReport(x *node, hears []ID, paces paceSet, beyond bool) {
	if x.outsideWindow == beyond && x.paces == paces && slices.Equal(x.hears, hears) {
		return
	}
	x.hears, x.paces, x.outsideWindow = slices.Clone(hears), paces, beyond
	m.updateLiveness()
}

// updateLiveness computes the liveness of the members.
func (m *Machine) updateLiveness() {
	c := m.currentConfig()
	m.filling.slotFiller, m.health.disconnected = nil, false
	for i := range m.configs {
		m.configs[i].suspects = 0
		for place, x := range m.configs[i].nodes {
			if m.isSuspect(x) {
				m.configs[i].suspects = m.configs[i].suspects.with(place)
			}
			if x.partitioned = m.now-x.since > int64(m.cfg.Fill) && m.countLinks(c, x) < quorum(c); !x.partitioned {
				x.filledTo = 0
			}
			for _, y := range m.configs[i].nodes {
				m.health.disconnected = m.health.disconnected || m.hearsBoth(x, y) && !x.hearsNode(y)
			}
		}
	}

	for i := range m.configs {
		m.updatePaces(&m.configs[i])
	}
	for _, x := range c.nodes {
		if !x.partitioned && !m.isSuspect(x) &&
			(m.filling.slotFiller == nil || m.filling.slotFiller.pace == slow && x.pace < slow) {
			m.filling.slotFiller = x
		}
	}
}

// hearsBoth reports whether x and y are two other members, and this node hears both.
func (m *Machine) hearsBoth(x, y *node) bool {
	return x != y && x != m.self && y != m.self && m.hearsFrom(x) && m.hearsFrom(y)
}

// quorum returns the size of the smallest majority of c.
func quorum(c *config) int { return len(c.nodes)/2 + 1 }

// excuseSilence keeps a node that was paused from suspecting the others: it adds the length of the
// pause to the times of their last messages. It runs before the clock is set to the late input, so
// no time lies in the future.
func (m *Machine) excuseSilence(late int64) {
	if late <= 0 {
		return
	}
	m.health.pausedAt = max(m.now, m.beats.tickDue) + int64(m.cfg.Tick) + late // the time of the present input
	for _, x := range m.nodes {
		if x.heard > 0 { // 0: never heard
			x.heard += late
		}
	}
	m.progressAt += late
}
