package consensus

// SKIP(lo, hi) means: "I have not nominated at my slots in [lo, hi), and I never will." Each
// receiver learns nops there at once, without a quorum. This is safe by two rules of an owner:
// Machine.next, the lowest seqn at which it may still nominate, only grows; and below next it has
// nominated a mutation at its slots marked instance.mine, and never will at its others. Nothing
// follows from a watermark, or from the order of messages.
//
//   - A member that learns of use at s skips its unused slots up to s, in the same frame as its
//     vote. So a write needs one round trip (TestScriptLone).
//   - With n > 2 members, after more than n + 1 writes of others, a member that writes nothing itself
//     skips ahead of use: enough slots for their next writes, and at most a quarter of those since its
//     last own one. So a lone writer waits for the nearest majority only
//     (TestLoneWriterNeedsTheNearestMajority). All members learn these skips from the writer, so none
//     stays behind (TestRareWritesLeaveNobodyBehind).
//   - The next write of a member that skipped ahead has a revision that is higher by as much. So
//     members that write by turns do not skip ahead, and neither do idle ones, whose pulses (each
//     node's periodic write) are such writes (TestPulsesStayCheap). A rare write next to a steady
//     writer takes about 1.6 round trips.
//   - Nodes apply nops ahead of use only if another node has done so. Otherwise windows would
//     advance, and let members skip further: see lastToApply.
//   - Fills, nops and skips are not use. Otherwise an idle cluster would use up entries without
//     end.
//   - SKIP goes to the node that nominated, whose LEARN tells the others. If the SKIP arrives after
//     the LEARN, that node relays it (TestNobodyWaitsForHeartbeats).
//   - A member sends its skips to all others if it has messages for them anyway, or if it writes
//     often and skips many slots. Then LEARN leaves out these nops, and no node relays skips
//     (TestSkipsForAllAreNotRepeated, TestManySkipsAreNotRelayed). If such a SKIP is lost, a
//     heartbeat shows that a member stays behind, and the owner repeats its skips.

// nextSlot returns the lowest slot at which this node may nominate a mutation, or 0 if there is none in
// the window. It skips the slots that are learned, and those where round 1 can no longer win, or might
// have to wait for a read lease to expire.
func (m *Machine) nextSlot() int64 {
	for s, in := range m.namedInstances(m.next, m.win.hi+1, 1, m.self) {
		m.raiseNext(s)
		if c := m.configs.at(s); !m.win.isLearned(s) && in.promise() == 1 && !in.roundLost(1, c) && !in.isContested(c) {
			return s
		}
		m.raiseNext(s + 1)
		if !m.win.isLearned(s) {
			m.learnValue(s, nil, m.self) // a nop: this node never nominates there
		}
	}
	m.noteUse(m.win.hi, m.self)
	return 0
}

// isContested reports whether a healthy member has refused round 1 of this unused slot. That member may
// have a read lease, and until the lease ends no mutation is chosen without its vote. Many slots can be
// contested: another member begins to fill them ahead of use, and the others do not answer, because
// their owner is back.
func (in *instance) isContested(c *config) bool { return in.coord.rejects&^c.suspects() != 0 }

// raiseNext gives up this node's unused slots below s: it will never nominate there.
func (m *Machine) raiseNext(s int64) {
	if s < m.next {
		panic("consensus: next moved down")
	}
	m.next = s
}

// minAhead is the least distance, in seqns, by which a far or slow member skips ahead of use.
const minAhead = 32

// skipTarget returns the seqn up to which this node skips its unused slots. That is the highest one
// in use, or further, so that the skips are there before others need them.
func (m *Machine) skipTarget() int64 {
	use, ahead := m.highestInUse, min(m.slotsAhead(), m.cfg.Alpha/2)
	if ahead == 0 || m.next > use+ahead/2 {
		return use
	}
	return min(use+ahead, max(use, m.win.hi-m.cfg.Alpha/4))
}

// slotsAhead returns how far ahead of use this node skips its slots.
//
// The result is in seqns, and 0 while this node nominates writes. Let n be the number of members.
// After more than n+1 writes of others, a quick member (one that no member finds far or slow) skips
// enough slots for their next ones, so that a lone writer waits for the nearest majority only. The
// next write of this member then uses a revision that is higher by as much. So the slots are at most a
// quarter of the writes since its last own one, and members that write by turns skip none ahead, as do
// idle ones, whose pulses are such writes. With two members it would gain nothing, because the other
// one has to vote anyway.
//
// The next writes are at least those of a heartbeat interval. A member near its capacity counts as quick
// while it has a short queue. With one SKIP for each write, that queue would delay all writes, and the
// SKIPs would lengthen it (TestMemberNearItsCapacity in package sim).
//
// A far or slow member skips enough for twice the writes until its next skips arrive. The more members
// would wait for it, the further it skips. So of two far members, the nearer one can use its next slot
// without waiting for the other's skips. If a member that skips so far dies, its skips last until the
// others have filled its slots (TestDeathsBetweenRegions).
//
// A sick member's next skips may take seconds, so it skips as far as a dead one's slots are filled. That
// uses no revisions while it forwards its writes, and half a window once it has recovered.
func (m *Machine) slotsAhead() int64 {
	n := int64(len(m.configs[len(m.configs)-1].nodes))
	switch {
	case m.isRemote() && m.writesMuch():
		return 0 // this node nominates forwarded writes, and each would have to jump past the skipped slots
	case m.self.IsSick() && !m.writesMuch():
		return m.cfg.Alpha / 2
	case m.self.AwaitedBy() == 0:
		if n <= 2 || m.proposals.queue.len() > 0 || m.votedSince <= n+1 {
			return 0
		}
		return n * max(1, min(max(2*m.votedNow-1, m.writesPerBeat()), m.votedSince/4))
	case m.forwards.writesTo == m.self && (m.writesMuch() || m.proposals.queue.len() > 0):
		return 0
	}
	beats := 1 + m.detector.Network().Nearest.Base/m.detector.BusyBeatInterval()
	return max(minAhead, 2*n*beats*m.writesPerBeat()) * int64(m.self.AwaitedBy())
}

// skipUnused skips this node's unused slots up to skipTarget. Only this node could add
// a mutation there, so they are nops at once.
func (m *Machine) skipUnused() {
	to := min(m.skipTarget(), m.win.hi)
	m.votedNow = 0
	if m.next > to {
		return
	}

	for s := range m.namedSeqns(m.next, to+1, 1, m.self) {
		if m.isMine(s) {
			panic("consensus: skipped a slot that was nominated")
		}
		if !m.win.isLearned(s) {
			m.learnValue(s, nil, m.self)
		}
	}
	m.raiseNext(to + 1)
}

// tellSkips sends the new skips to the nodes that need them. A member that writes tells them to all
// members if each gets other messages anyway, or if that saves messages. The skips of members that do
// not write spread through the writer's LEARNs. A retired member tells all members, since it may have
// exited when the next writer needs them.
func (m *Machine) tellSkips() {
	if c := m.currentConfig(); len(m.configs) == 1 && c.self >= 0 && m.writesMuch() &&
		(m.skipsMany(c) || m.sendsToAll(c)) {
		for _, x := range c.nodes {
			x.wantSkip = x != m.self
		}
		m.self.toldAll = m.next
	}
	for _, x := range m.nodes {
		x.wantSkip = x.wantSkip || m.retirement.begun && x != m.self && x.told < m.next && m.isMember(x)
		if x.wantSkip && !x.IsLagging() {
			x.wantSkip = false
			m.tellSkipsTo(x)
		}
	}
}

// manySkips is the number of skipped slots at which it becomes cheaper to send the skips directly to all
// members.
const manySkips = 4

// skipsMany reports whether this node writes often, and has skipped many slots that it has not announced
// to all members. It is then cheaper to send the skips directly to all members, because a coordinator
// that gets skips after sending its LEARN relays them slot by slot. For a node that writes rarely, the
// direct messages would cost more than they save.
func (m *Machine) skipsMany(c *config) bool {
	return m.next-m.self.toldAll >= manySkips*int64(len(c.nodes)) && m.wroteTwiceWithin(1)
}

// sendsToAll reports whether there are messages for each of the other members of c.
func (m *Machine) sendsToAll(c *config) bool {
	if len(m.chosen) > 0 {
		return true // a LEARN is about to go to every member
	}
	for _, x := range c.nodes {
		if !x.urgent && x != m.self {
			return false
		}
	}
	return true
}

// tellSkipsTo sends x the skipped slots in the window. The ranges name no slot that was nominated. For
// seqns that are already applied, and have left the window, it sends which ones are nops.
//
// It sends those nops only up to the end of x's window, since x gets later ones by its subscription.
// Each heartbeat without progress repeats them, so the whole backlog of a returning member would
// overload all nodes (TestReturningMemberGetsNoDistantNops).
func (m *Machine) tellSkipsTo(x *node) {
	from, to := max(x.told, x.Applied()+1, m.log.floor+1), min(m.win.lo, m.next, x.Applied()+1+m.cfg.Alpha)
	if m.mayHaveOwned(from, to) {
		for i := m.log.firstFrom(from); i < m.log.next; i++ {
			e := m.log.at(i)
			if e.Seqn >= to {
				break
			}
			if from < e.Seqn {
				m.send(x, Message{Kind: Value, Lo: from, Hi: e.Seqn, Flag: true})
			}
			from = e.Seqn + 1
		}
		if from < to {
			m.send(x, Message{Kind: Value, Lo: from, Hi: to, Flag: true})
		}
	}

	for s := range m.namedSeqns(max(x.told, m.win.lo), m.next, 1, m.self) {
		if !m.isMine(s) {
			m.send(x, Message{Kind: Skip, Lo: s, Hi: s + 1, Num: m.self.toldAll})
		}
	}
	x.told = m.next
}

// isMine reports whether this node nominated a mutation at s in round 1.
func (m *Machine) isMine(s int64) bool {
	in := m.win.peek(s)
	return in != nil && in.mine
}

// mayHaveOwned reports whether a seqn in [lo, hi), below the window, may have been a slot of this
// node.
func (m *Machine) mayHaveOwned(lo, hi int64) bool {
	c := &m.configs[0]
	return lo < hi && (lo < c.from || c.self >= 0 && c.nextOwned(lo) < hi)
}

// onSkip records the slots that x skips. Only their owner may skip them, by the config of each
// seqn.
func (m *Machine) onSkip(x *node, msg *Message) {
	x.toldAll = max(x.toldAll, msg.Num)
	for s := range m.namedSeqns(msg.Lo, msg.Hi, 1, x) {
		if m.win.isLearned(s) {
			continue
		}
		m.learnValue(s, nil, x)
		if s >= x.toldAll {
			m.relaySkip(s)
		}
	}
}

// relaySkip passes on the skip of slot s, which its owner has sent only to this node. It does so only if
// this node has already announced the value of a higher seqn. Otherwise its next announcement includes
// the skip.
func (m *Machine) relaySkip(s int64) {
	if c := m.configs.at(s); c.self >= 0 && s < m.announcedTo {
		m.tellNop(s, c)
	}
}

// tellNop tells the members of c, except the owner, that a nop was learned at s.
func (m *Machine) tellNop(s int64, c *config) {
	for _, y := range c.nodes {
		if y != c.owner(s) {
			m.send(y, Message{Kind: Value, Lo: s, Hi: s + 1})
		}
	}
}

// noteUse records that the seqn s is in use according to the node src, so the log must advance to s.
// This node will then skip its own unused slots up to s. It also schedules a heartbeat, which carries s,
// for the nodes that do not hear src, unless they are lagging.
func (m *Machine) noteUse(s int64, src *node) {
	if s <= m.highestInUse {
		return
	}
	if m.learnedIndex >= m.highestInUse {
		m.progressAt = m.now
	}
	m.highestInUse = s
	if src != m.self && m.detector.HasBrokenLink() {
		for _, y := range m.nodes {
			missesSender := y != src && y.IsLinked() && !y.Hears(src.Peer)
			if missesSender && !y.IsLagging() {
				y.wantBeat = true
			}
		}
	}
}

// sawMutation raises highestVoted, the highest seqn at which this node voted for, nominated or
// learned a mutation.
func (m *Machine) sawMutation(s int64) { m.highestVoted = max(m.highestVoted, s) }
