package consensus

import "bytes"

// learnValue records the value v that was chosen at s. src is the node that sent it, or this node.
// A learned value never changes, so a different one can come only from a faulty node: it is
// counted, and ignored.
func (m *Machine) learnValue(s int64, v []byte, src *node) {
	if m.win.isLearned(s) {
		if !bytes.Equal(m.win.mutation(s), v) {
			m.contradictions++
		}
		return
	}

	m.win.setLearned(s)
	if v != nil {
		m.win.at(s).value = v
		m.sawMutation(s)
		m.noteUse(s, src)
	}
	if in := m.win.peek(s); in != nil && in.prop != nil {
		m.settleProposal(in)
	}
	if src != m.self && m.detector.HasBrokenLink() {
		m.relayValue(s, v, src)
	}
	m.relayToForwarders(s, v, src)
	if s == m.learnedIndex+1 {
		m.raiseLearned()
	}
}

// raiseLearned moves learnedIndex to the last seqn before the first gap.
func (m *Machine) raiseLearned() {
	if last := m.win.skipLearned(m.learnedIndex+1) - 1; last > m.learnedIndex {
		m.learnedIndex, m.progressAt = last, m.now
	}
}

// relayValue sends a learned value to the members that do not hear its source, so that one broken
// link does not delay them.
func (m *Machine) relayValue(s int64, v []byte, src *node) {
	for _, y := range m.configs.at(s).nodes {
		if y != src && !y.Hears(src.Peer) {
			m.send(y, Message{Kind: Value, Lo: s, Hi: s + 1, Value: v})
		}
	}
}

// onLearn handles LEARN from the coordinator of a round: its value was chosen. A member that voted
// in that round has the value. Any other member requests it.
func (m *Machine) onLearn(x *node, msg *Message) {
	for s, in := range m.namedInstances(msg.Lo, msg.Hi, msg.Round, x) {
		switch {
		case m.win.isLearned(s):
		case in.vrnd == msg.Round:
			m.learnValue(s, in.vval, x)
		default:
			m.catchUp.lackingFrom = x
		}
	}

	if !msg.Flag {
		return
	}
	for s := max(msg.Lo, m.win.lo); s < min(msg.Hi, m.win.hi+1); s++ {
		if !m.win.isLearned(s) && m.configs.at(s).coordinator(s, msg.Round) != x {
			m.learnValue(s, nil, x)
		}
	}
}

// onValue records values that x has learned. msg.Flag means that they are nops which x sent only to this
// node, so this node relays them as it relays skips.
func (m *Machine) onValue(x *node, msg *Message) {
	x.wantSkip = x.wantSkip || msg.Value != nil
	for s := max(msg.Lo, m.win.lo); s < min(msg.Hi, m.win.hi+1); s++ {
		relay := msg.Flag && !m.win.isLearned(s) && s >= m.configs.at(s).owner(s).toldAll
		m.learnValue(s, msg.Value, x)
		if relay {
			m.relaySkip(s)
		}
	}
}

// announceChosen sends LEARN for the slots that were chosen since the last call, with this node as the
// coordinator. It is called at the end of a batch of input, when the skips that came with the votes are
// known.
//
// A member that votes for a mutation may send its skips only to the coordinator. So the LEARN for a
// mutation also covers the nops directly below it, if other members may not know them. A vote for a
// nop triggers no skips, so the LEARN for a slot that was filled with a nop names only that slot. send
// merges such plain LEARNs for an owner's consecutive slots into one message.
//
// Message.Flag marks a LEARN that covers nops. send merges those only if their ranges are adjacent, so
// while all members write, each write has a message of its own. Plain LEARNs would be fewer, but the
// simulator finds schedules in which a cluster then does not become quiet after the load has ended.
func (m *Machine) announceChosen() {
	for _, s := range m.chosen {
		in, c := m.win.at(s), m.configs.at(s)
		learn := Message{Kind: Learn, Lo: s, Hi: s + 1, Round: in.coord.round}
		if in.value != nil {
			learn.Lo = m.tellNopsBelow(s, c)
			learn.Flag = learn.Lo < s
		}
		for place, x := range c.nodes {
			if !learn.Flag && in.coord.isClearTo(c, place) {
				m.sendLater(x, learn)
			} else {
				m.send(x, learn)
			}
		}
	}
	m.chosen = m.chosen[:0]
}

// isClearTo reports whether the member at index place of c needs no LEARN, because its vote and the
// owner's are a majority in round 1, and name no third member as the holder of a read lease. If the
// member's vote arrives later and does name such a holder, onVote sends the LEARN.
func (co *coordinator) isClearTo(c *config, place int) bool {
	voters := members(0).with(c.self).with(place)
	held := members(co.held[c.self] | co.held[place])
	return co.round == 1 && voters.majority(len(c.nodes)) && held&^voters == 0
}

// tellNopsBelow sends the members of c the nops below s whose owners may have sent the SKIP only to this
// node. It leaves the nops since this node's previous slot to the LEARN for s, and returns the first of
// those, or s if there are none.
//
// There are earlier nops to send if this node passed over slots that it had skipped ahead of use. The
// search goes down to the previous mutation, whose coordinator announces the nops below that mutation.
// It omits nops that this node has already announced. For a skip that arrives later see relaySkip.
func (m *Machine) tellNopsBelow(s int64, c *config) (covered int64) {
	bottom := max(m.announcedTo, m.log.floor, c.from-1)
	m.announcedTo = max(m.announcedTo, s)
	covered = s
	for covered-1 > max(bottom, s-int64(len(c.nodes))) && m.isNop(covered-1) {
		covered--
	}

	if !m.hasUnannouncedNop(c, covered, s) {
		covered = s
	}
	lo := covered
	for lo-1 > bottom && !m.isMutation(lo-1) {
		lo--
	}

	for ; lo < covered; lo++ {
		hi := lo
		for hi < covered && m.isNop(hi) {
			hi++
		}
		if m.hasUnannouncedNop(c, lo, hi) {
			m.broadcast(c, Message{Kind: Value, Lo: lo, Hi: hi})
		}
		lo = hi
	}
	return covered
}

// tellNopsAhead tells the members of c the nops below s, at which this node is about to nominate a
// mutation, if all of them are known down to the previous mutation. Then a member that learns the
// mutation when it votes can apply it at once.
func (m *Machine) tellNopsAhead(s int64, c *config) {
	bottom := max(m.announcedTo, m.log.floor, c.from-1)
	lo := s
	for lo-1 > bottom && m.isNop(lo-1) {
		lo--
	}
	if lo == s || lo-1 > bottom && !m.isMutation(lo-1) {
		return
	}
	if m.hasUnannouncedNop(c, lo, s) {
		m.broadcast(c, Message{Kind: Value, Lo: lo, Hi: s})
	}
	m.announcedTo = s - 1
}

// isUnannouncedNop reports whether a nop was learned at s that the other members may not know,
// because its owner may have sent the SKIP only to this node.
func (m *Machine) isUnannouncedNop(c *config, s int64) bool {
	return s >= c.owner(s).toldAll && m.isNop(s)
}

// hasUnannouncedNop reports whether [lo, hi) has a nop that the other members may not know, because its
// owner may have sent the SKIP only to this node.
func (m *Machine) hasUnannouncedNop(c *config, lo, hi int64) bool {
	for s := lo; s < hi; s++ {
		if m.isUnannouncedNop(c, s) {
			return true
		}
	}
	return false
}

// isNop reports whether a nop was learned at s, which must be above the floor of the log.
func (m *Machine) isNop(s int64) bool {
	if s <= m.applied {
		return !m.log.endsWith(s)
	}
	return m.win.isLearned(s) && m.win.mutation(s) == nil
}

// isMutation reports whether a mutation was learned at s, which must be above the floor of the log.
func (m *Machine) isMutation(s int64) bool {
	if s <= m.applied {
		return m.log.endsWith(s)
	}
	return m.win.mutation(s) != nil
}
