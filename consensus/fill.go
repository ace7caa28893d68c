package consensus

// The log is applied in order, so a silent member stops all writes until the others fill its slots. A
// node suspects a member that was silent for too long, lost its connection, does not hear this node, is
// lagging, or reports that entries beyond its window are in use. Package detector has these states,
// and the times.
//
//   - A stuck entry: the members fill it, and the slots of all suspects. They start one after the other,
//     and back off at random, so that they do not block each other (TestScriptKillFarApart). A member
//     without quorum starts no round, and none waits for it to do so.
//   - Ahead of use: a partitioned member has two-way links with fewer than a majority. The filler,
//     usually the healthy member with the lowest id, fills its slots up to half a window ahead. So a
//     dead member costs one pause, and nothing after it (TestDeadMemberIsFilledAhead). The same holds
//     for a lagging one: see lag.go.
//   - A broken link: members relay what they learn to those that do not hear its source. So two members
//     without a link between them delay no write: see relayValue. Each leaves the other's slots to the
//     members that hear both: see leavesToOthers.
//   - A member that returns finds its next slots filled. The first REJECT names all of them, and it
//     continues above them: see sendTaken and nextSlot.
//   - Any suspicion, also a wrong one, can turn up to alpha/2 entries into nops. Revisions then jump by
//     up to 8,192 with the default alpha.

// filling is the state of the rounds that this node runs to fill other members' slots.
type filling struct {
	active        bool  // a round that fills a slot may still be waiting for answers
	coordinated   int64 // the highest seqn at which this node opened a round
	next          int64 // the earliest time at which fillStalled may start rounds
	delay         int64 // the last delay of backOff; it doubles until entries are applied
	backsOffUntil int64 // when the delay of backOff ends

	early []earlyInvite // INVITEs from other members, kept for answerEarlyInvites
}

// fillAhead runs rounds on the slots of partitioned and lagging members (see needsFilling) before they
// are in use, so that writes do not wait for them. It fills up to half a window above the highest use,
// and continues as use advances. Only one member does this, usually the healthy one with the lowest id.
func (m *Machine) fillAhead() {
	if !m.self.IsFiller() || m.self.IsLagging() {
		return
	}
	to := min(m.highestInUse+m.cfg.Alpha/2, m.win.hi)
	for _, x := range m.currentConfig().nodes {
		if x.filledIn != x.PartitionedAt() {
			x.filledTo, x.filledIn = 0, x.PartitionedAt()
		}
		if x.filledTo >= to || x.filledTo > m.highestInUse+m.cfg.Alpha/4 || !m.needsFilling(x) {
			continue
		}
		from := max(x.filledTo+1, m.win.lo)
		x.filledTo = to
		m.fillSlots(x, from, to)
	}
}

// earlyInvite is an INVITE for unused slots of a member that seemed healthy when it arrived. The sender
// can notice a member's death a moment before this node does. If the message were dropped, writes would
// wait for its repetition (TestInviteOvertakesNewsOfDeath).
type earlyInvite struct {
	from, owner *node
	msg         Message
	until       int64 // when to drop msg; the sender then repeats it if necessary
}

const maxEarlyInvites = 64

// keepEarlyInvite stores an INVITE from x for answerEarlyInvites.
func (m *Machine) keepEarlyInvite(x *node, msg Message) {
	if len(m.filling.early) < maxEarlyInvites {
		owner := m.configs.at(msg.Lo).owner(msg.Lo)
		m.filling.early = append(m.filling.early, earlyInvite{x, owner, msg, m.now + m.detector.Waits().Repeat})
	}
}

// answerEarlyInvites handles the stored INVITEs whose slots may be filled now. That is as safe as any
// delay of a message.
func (m *Machine) answerEarlyInvites() {
	stored := m.filling.early
	m.filling.early = nil
	for i := range stored {
		switch e := &stored[i]; {
		case m.now > e.until || !e.from.IsLinked():
		case m.mayBeFilledAhead(e.owner):
			m.handleMessage(e.from, &e.msg)
		default:
			m.filling.early = append(m.filling.early, *e)
		}
	}
}

// fillSlots opens a round on the slots of x in [from, to] that are not learned, and on which no
// round of this node can win.
func (m *Machine) fillSlots(x *node, from, to int64) {
	m.filling.active = true
	for s, in := range m.namedInstances(from, to+1, 1, x) {
		c := m.configs.at(s)
		if m.win.isLearned(s) || c.self < 0 || in.coord.round > 0 && !in.roundLost(in.coord.round, c) {
			continue
		}
		m.openRound(s, in, c)
	}
}

// openRound invites all members of c to the lowest round of this node that can succeed.
func (m *Machine) openRound(s int64, in *instance, c *config) {
	r := c.nextOwnRound(s, max(1, in.promised, in.coord.round, in.coord.told))
	if r > maxRound {
		return
	}
	in.coord.open(r)
	in.sent, in.times = m.now, 0
	m.filling.coordinated = max(m.filling.coordinated, s)
	m.broadcast(c, Message{Kind: Invite, Lo: s, Hi: s + 1, Round: r})
	if !in.invite(r) {
		panic("consensus: own promise above own round")
	}
	m.countRsvp(s, in, m.self, r, in.vrnd, in.vval)
}

// fillStalled fills the slots that are in use and have not been learned for longer than fillTimeout:
// those of the owner that blocks the log, and those of suspect members. The timeouts of the members
// differ, so that their rounds do not compete.
//
// If messages pile up on the link to an owner, its skips still trickle in, so the log is slow but never
// stops for long. Therefore the queueing delay on that link is also compared with fillTimeout.
//
// If another member is ahead, only this node's log may be stuck. So its rounds end with the entries that
// this member has applied. A round on a later entry could defeat the owner's write, and then never finish,
// since a lagging node gets no answers (TestLaggingMemberLeavesOpenEntriesAlone).
func (m *Machine) fillStalled() {
	if m.retirement.abstains || m.self.IsPartitioned() {
		return // this node's rounds could not win, and would disturb those of others
	}
	s := m.learnedIndex + 1
	if s > m.highestInUse || !m.win.has(s) || m.now < m.filling.next {
		return
	}
	c, to := m.configs.at(s), min(m.highestInUse, m.win.hi)
	owner := c.owner(s)
	if max(m.now-m.progressAt, owner.QueueGrowth()) <= m.fillTimeout(s) {
		return
	}
	if m.awaitsTransfer() || m.isArriving(owner) && m.isAppliedElsewhere(s) {
		return
	}
	if m.isAppliedElsewhere(s) {
		to = min(to, m.highestAppliedElsewhere())
	}
	m.filling.next = m.now + int64(m.cfg.Fill)
	for _, x := range c.nodes {
		if x == owner || x.IsSuspect() && !m.leavesToOthers(x) {
			m.fillSlots(x, s, to)
		}
	}
}

// leavesToOthers reports whether this node leaves the slots of x to the members that hear x. It does so if
// x is behind a broken link, until the log has been stuck for OwnerWait. Otherwise a node with a quick
// quorum would fill each of these slots before x's nomination has reached anybody. It also repeats no
// round that it opened when x seemed partitioned (TestSlotsBehindBrokenLinkAreFilledLast).
func (m *Machine) leavesToOthers(x *node) bool {
	return x.IsOnlyRelayed() && m.now-m.progressAt <= x.OwnerWait()
}

// fillTimeout returns how long s may stay unlearned before this node fills it. The healthy members take
// turns in the order of their ids: the first waits only for the owner, and each later one waits for the
// length of one more round. If another member has applied s, this node waits four more rounds, since
// it can fetch the entry.
//
// A sick member comes long after all others. Usually only its own log is stuck, and its slow round would
// defeat a healthy member's write.
func (m *Machine) fillTimeout(s int64) int64 {
	c, turn := m.configs.at(s), int64(0)
	for _, x := range c.nodes {
		if x == m.self {
			break
		}
		if x != c.owner(s) && x.IsHealthy() {
			turn++
		}
	}

	if m.isAppliedElsewhere(s) {
		turn += 4 // wait longer, since requestStream can fetch the entry from another node
	}
	wait := c.owner(s).OwnerWait() + turn*m.detector.Waits().Round
	if m.self.IsSick() {
		wait += m.detector.LastingTime()
	}
	return wait
}

// isAppliedElsewhere reports whether a member that this node hears has applied s.
func (m *Machine) isAppliedElsewhere(s int64) bool { return s <= m.highestAppliedElsewhere() }

// highestAppliedElsewhere returns the highest seqn applied by another member that this node hears, or 0 if
// it hears none.
func (m *Machine) highestAppliedElsewhere() (highest int64) {
	for _, x := range m.nodes {
		if x != m.self && x.IsHeard() && m.isMember(x) {
			highest = max(highest, x.Applied())
		}
	}
	return highest
}

// backOff delays new rounds of this node by a random time, which doubles up to a limit, so that two
// nodes that fill the same slots do not block each other without end.
func (m *Machine) backOff() {
	if m.now < m.filling.backsOffUntil {
		return // another message about this lost round has already started the backoff
	}
	m.filling.delay = max(min(2*m.filling.delay, maxBackoff*int64(m.cfg.Fill)), m.detector.Waits().Round/2)
	m.filling.next = m.now + m.filling.delay/2 + m.rand.Int64N(m.filling.delay)
	m.filling.backsOffUntil = m.filling.next
}

// endBackoff resets the backoff when the log has advanced, so that an earlier lost round does not delay
// filling the next stuck entry.
func (m *Machine) endBackoff() {
	m.filling.delay, m.filling.backsOffUntil = 0, 0
	m.filling.next = min(m.filling.next, m.now+int64(m.cfg.Fill))
}

// maxBackoff limits the delay of backOff, in units of Config.Fill: by default 2.2 s.
const maxBackoff = 32

// repeatUnanswered repeats this node's messages as a coordinator that were not answered, once the
// log has not advanced for a while. Connections lose little, so the time between repetitions grows.
// It is longer for a large value, which may still be on its way.
func (m *Machine) repeatUnanswered() {
	if m.learnedIndex >= m.filling.coordinated || m.now-m.progressAt < m.repeatAfter(0, nil) {
		return
	}
	if !m.filling.active && m.learnedIndex >= m.highestInUse {
		return // the open rounds concern only unused slots of healthy members
	}

	m.filling.active = false
	for s, in := range m.win.instances(m.win.lo, min(m.filling.coordinated, m.win.hi)) {
		if m.win.isLearned(s) || in.coord.round == 0 {
			continue
		}
		c := m.configs.at(s)
		if in.roundLost(in.coord.round, c) {
			continue
		}
		if s > m.highestInUse && !m.mayBeFilledAhead(c.owner(s)) {
			continue // the slot is not in use, and its owner is healthy again
		}
		m.filling.active = true
		if m.now-in.sent < m.repeatAfter(in.times, in.coord.cval) || m.leavesToOthers(c.owner(s)) {
			continue
		}
		if isPostponed := m.repeatRound(s, in); isPostponed {
			continue
		}
		in.sent = m.now
		in.times = min(in.times+1, maxTimes)
	}
}

// maxTimes limits how often the time between two repetitions is doubled.
const maxTimes = 4

// slowest is the transfer time, in nanoseconds per byte, that a value is allowed before it is considered
// lost. It corresponds to 10 MB/s.
const slowest = 100

// repeatAfter returns how long to wait for the answer to a message with the value v, if the message has
// already been repeated the given number of times.
func (m *Machine) repeatAfter(times uint8, v []byte) int64 {
	return m.detector.Waits().Repeat<<times + int64(len(v))*slowest
}

// resetRepeatCounts shortens the time to the next repetitions. It is called for a new link, because
// messages on the previous one may be lost.
func (m *Machine) resetRepeatCounts() {
	for _, in := range m.win.instances(m.win.lo, min(m.filling.coordinated, m.win.hi)) {
		in.times = 0
	}
}

// repeatRound sends the current INVITE or NOMINATE of s again, to the members that have not
// answered. It also asks for a new vote where the old one waits for the holder of a read lease.
// isPostponed reports that nothing was sent, because the value may still arrive.
func (m *Machine) repeatRound(s int64, in *instance) (isPostponed bool) {
	msg := Message{Kind: Invite, Lo: s, Hi: s + 1, Round: in.coord.round}
	done := in.coord.rsvps
	if in.coord.nominated {
		msg.Kind, msg.Value, done = Nominate, in.coord.cval, in.coord.votes
	}

	c := m.configs.at(s)
	clear := in.coord.clearVoters(len(c.nodes))
	sent := false
	for i, x := range c.nodes {
		switch {
		case x == m.self:
		case !done.has(i) && m.mayBeInTransit(x, msg.Value, in.sent):
			isPostponed = true
		case !done.has(i):
			m.send(x, msg)
			sent = true
		case in.coord.votes.has(i) && !clear.has(i):
			// The INVITE makes x vote again, naming its current read lease holders.
			m.send(x, Message{Kind: Invite, Lo: s, Hi: s + 1, Round: in.coord.round})
			sent = true
		}
	}
	return isPostponed && !sent
}
