package consensus

import (
	"cmp"
	"math/bits"
)

// acceptor is what a member stores about one seqn: its promise and its vote. It is never written to
// disk, because a process that lost its memory never returns under its id.
type acceptor struct {
	promised int64  // the highest promised round; 0 stands for 1, the first promise of each acceptor
	vrnd     int64  // the round of the latest vote, or 0; vrnd <= promise()
	vval     []byte // the value of the latest vote; nil for a nop
}

// promise returns the lowest round in which the acceptor may still vote.
func (a *acceptor) promise() int64 { return max(a.promised, 1) }

// voted returns the round of the acceptor's latest vote, if the acceptor may still send that vote again.
// It returns 0 if there is no vote, or if a higher round was promised since.
func (a *acceptor) voted() int64 {
	if a.vrnd == a.promised {
		return a.vrnd
	}
	return 0
}

// invite handles INVITE of round r, and reports whether the acceptor promises r. It promises again
// for a duplicate message, unless it has already voted in r.
func (a *acceptor) invite(r int64) bool {
	if r < a.promise() || a.vrnd >= r {
		return false
	}
	a.promised = r
	return true
}

// nominate handles NOMINATE of v in round r, and reports whether the acceptor votes. A round has
// only one value, so a second vote in r is the same vote.
func (a *acceptor) nominate(r int64, v []byte) bool {
	if r < a.promise() || a.vrnd > r {
		return false
	}
	if a.vrnd < r {
		a.promised, a.vrnd, a.vval = r, r, v
	}
	return true
}

// coordinator runs the rounds of one seqn, one at a time, and counts the answers. It identifies
// members by their place in the seqn's config.
//
// Invariants: round only grows. Within a round, nominated never changes from true to false, so a
// seqn has at most one value per round. Above round 1, the value comes from the RSVPs, never from
// the coordinator itself.
type coordinator struct {
	round     int64   // the current round; 0: none
	nominated bool    // the round's value is fixed, and is in cval
	told      int64   // the highest promise in the REJECTs
	rejects   members // the members that rejected the current round, or round 1 if none is open yet
	rsvps     members
	votes     members
	held      [MaxMembers]uint16 // the read lease holders that each vote named
	best      int64              // the round of the highest vote reported in the RSVPs
	cval      []byte             // the value of the highest vote in the RSVPs; once nominated, the round's value
}

// members is a bit set of members: bit i stands for the node at index i of a config.
type members uint64

func (s members) has(i int) bool       { return s&(1<<i) != 0 }
func (s members) with(i int) members   { return s | 1<<i }
func (s members) majority(of int) bool { return bits.OnesCount64(uint64(s)) >= of/2+1 }

// leavesNoMajority reports whether the members outside s are fewer than a majority. The argument is the
// size of the config.
func (s members) leavesNoMajority(of int) bool { return of-bits.OnesCount64(uint64(s)) < of/2+1 }

// open starts round r, which must be higher than the current one.
func (c *coordinator) open(r int64) {
	if r <= c.round {
		panic("consensus: a round was opened twice")
	}
	next := coordinator{round: r, told: c.told}
	if r == 1 {
		next.rejects = c.rejects
	}
	*c = next
}

// propose sets the value of round 1, which needs no RSVP. Only the owner of the seqn may call it,
// and only once.
func (c *coordinator) propose(v []byte) {
	c.open(1)
	c.nominated, c.cval = true, v
}

// rsvp counts an answer to INVITE. It reports whether a quorum has now answered, which sets the
// value of the round: that of the highest vote, or a nop if no member had voted.
func (c *coordinator) rsvp(from int, r, vrnd int64, vval []byte, n int) bool {
	if r != c.round || r == 1 || c.nominated {
		return false
	}
	c.rsvps = c.rsvps.with(from)
	if vrnd > c.best {
		c.best, c.cval = vrnd, vval
	}
	c.nominated = c.rsvps.majority(n)
	return c.nominated
}

// vote counts a vote, with the read lease holders that it names, and reports whether the value is
// chosen.
//
// A repeated vote may name fewer holders. If one of the votes does not name a member, that member had no
// read lease from the voter then. Its earlier leases have ended, and a later grant carries a seqn that
// covers this vote. So no lease from this voter lets the member miss the mutation, and only the holders
// named in all of the voter's votes have to vote.
func (c *coordinator) vote(from int, r int64, held members, n int) bool {
	if r != c.round || !c.nominated {
		return false
	}
	return c.addVote(from, held, n)
}

// addVote records a member's vote and the read lease holders that it names, and reports whether the
// value is now chosen. Unlike vote, it does not check the round.
func (c *coordinator) addVote(from int, held members, n int) bool {
	if c.votes.has(from) {
		held &= members(c.held[from])
	}
	c.votes = c.votes.with(from)
	c.held[from] = uint16(held)
	return c.clearVoters(n).majority(n)
}

// clearVoters returns the members that have voted, and whose votes name only read lease holders that
// have voted too. n is the number of members. A value is chosen only if the result is a majority (the
// holder rule). So every member whose read leases may still be valid knows the chosen mutation.
func (c *coordinator) clearVoters(n int) members {
	var clear members
	for i := range n {
		if c.votes.has(i) && members(c.held[i])&^c.votes == 0 {
			clear = clear.with(i)
		}
	}
	return clear
}

// reject records that an acceptor promised a higher round than r.
func (c *coordinator) reject(from int, r, promised int64) {
	c.told = max(c.told, promised)
	if r == max(c.round, 1) {
		c.rejects = c.rejects.with(from)
	}
}

// instance is the state of one seqn in the window: that of acceptor, coordinator and learner, and
// this node's own mutation. The zero value is the initial state.
type instance struct {
	acceptor
	coord coordinator

	// The learner's state. A learned value never changes. window.isLearned says whether a value has been
	// learned.
	value []byte // nil for a nop

	// The owner's state. Each of the owner's slots below Machine.next was either nominated or skipped,
	// never both.
	mine bool      // this node nominated a mutation here in round 1
	prop *proposal // the proposal that this node nominated here; nil if another value was learned

	sent  int64 // when the coordinator last sent its INVITE or NOMINATE
	times uint8 // how often the coordinator has repeated its INVITE or NOMINATE
}

// roundLost reports whether round r can no longer win, where r is the current round, or 1 before the
// first one. That is so if acceptors, including this node's own, promised higher rounds, and the others
// that are not suspect are not a majority.
func (in *instance) roundLost(r int64, c *config) bool {
	rejects := in.coord.rejects
	if in.promise() > r {
		rejects = rejects.with(c.self)
	}
	return rejects != 0 && (rejects | c.suspects()).leavesNoMajority(len(c.nodes))
}

// onInvite promises the round, if x coordinates it.
func (m *Machine) onInvite(x *node, msg *Message) {
	lost := false     // whether the INVITE preempts a round of this node
	early := int64(0) // the first unused slot whose owner seems healthy
	m.answerApplied(x, msg)
	for s, in := range m.namedInstances(msg.Lo, msg.Hi, msg.Round, x) {
		switch c := m.configs.at(s); {
		case m.win.isLearned(s):
			m.send(x, Message{Kind: Value, Lo: s, Hi: s + 1, Value: in.value})
		case c.self < 0:
		case s > m.highestInUse && !m.mayBeFilledAhead(c.owner(s)):
			early = cmp.Or(early, s)
		case in.voted() == msg.Round:
			m.sendVote(x, s, in, c) // x repeats its INVITE to get a vote with the current read lease holders
		case in.invite(msg.Round):
			lost = lost || in.coord.round > 1
			m.send(x, Message{Kind: Rsvp, Lo: s, Hi: s + 1, Round: msg.Round, VRound: in.vrnd, Value: in.vval})
		case in.promise() > msg.Round:
			m.sendReject(x, s, in, msg.Round)
		}
	}
	if early > 0 {
		m.keepEarlyInvite(x, Message{Kind: Invite, Lo: early, Hi: min(msg.Hi, m.win.hi+1), Round: msg.Round})
	}
	if lost {
		m.backOff()
	}
}

// onRsvp counts a promise. When a quorum has promised, it nominates the value of the highest vote.
func (m *Machine) onRsvp(x *node, msg *Message) {
	for s, in := range m.namedInstances(msg.Lo, msg.Hi, msg.Round, m.self) {
		m.countRsvp(s, in, x, msg.Round, msg.VRound, msg.Value)
	}
}

// countRsvp counts x's promise for round r of s, with x's latest vote: vval in round vrnd. The
// promise that completes a quorum starts phase 2, in which this node nominates and votes.
func (m *Machine) countRsvp(s int64, in *instance, x *node, r, vrnd int64, vval []byte) {
	c := m.configs.at(s)
	from := c.place(x)
	if from < 0 || m.win.isLearned(s) || !in.coord.rsvp(from, r, vrnd, vval, len(c.nodes)) {
		return
	}

	in.sent, in.times = m.now, 0
	v := in.coord.cval
	if v != nil {
		m.sawMutation(s)
		m.noteUse(s, m.self)
	}

	m.broadcast(c, Message{Kind: Nominate, Lo: s, Hi: s + 1, Round: r, Value: v})
	if !m.abstainsFrom(s, v) && in.nominate(r, v) {
		m.countVote(s, in, c, c.self, r, m.readLeaseHolders(c))
	}
}

// onNominate votes, if x coordinates the round.
func (m *Machine) onNominate(x *node, msg *Message) {
	m.answerApplied(x, msg)
	if len(msg.Value) > 0 {
		x.wantSkip = true
		if msg.Round == 1 {
			x.nominatedAt = m.now
			m.answerLostSlot(x, msg.Lo)
		}
	}

	for s, in := range m.namedInstances(msg.Lo, msg.Hi, msg.Round, x) {
		switch c := m.configs.at(s); {
		case m.win.isLearned(s):
			m.send(x, Message{Kind: Value, Lo: s, Hi: s + 1, Value: in.value})
			if in.value == nil && msg.Value != nil && msg.Round == 1 {
				m.sendTaken(x, s)
			}
		case c.self < 0:
		case m.abstainsFrom(s, msg.Value):
			m.noteUse(s, x)
		case in.nominate(msg.Round, msg.Value):
			if msg.Value != nil {
				m.sawMutation(s)
				m.noteUse(s, x)
				m.votedNow++
				m.votedSince++
			}
			m.sendVote(x, s, in, c)
			if msg.Flag && msg.Round == 1 {
				m.countFirstVotes(s, in, c, x, members(msg.Num))
			}
		case in.promise() > msg.Round:
			m.sendReject(x, s, in, msg.Round)
		}
	}
}

// isChosenBy reports whether a mutation is chosen by the votes of x, which names the holders in
// held, and of this node. If it is, as with three members, this node need not wait for LEARN.
func (m *Machine) isChosenBy(c *config, x *node, held members) bool {
	voters := members(0).with(c.place(x)).with(c.self)
	return voters.majority(len(c.nodes)) && (held|m.readLeaseHolders(c))&^voters == 0
}

// sendVote sends this node's vote to x, the coordinator of the round. For a mutation, the vote
// names the members with a read lease from this node.
func (m *Machine) sendVote(x *node, s int64, in *instance, c *config) {
	msg := Message{Kind: Vote, Lo: s, Hi: s + 1, Round: in.vrnd}
	if in.vval != nil {
		msg.Num = int64(m.readLeaseHolders(c))
	}
	m.send(x, msg)
}

// sendReject tells x that its round r of s is lost.
func (m *Machine) sendReject(x *node, s int64, in *instance, r int64) {
	m.send(x, Message{Kind: Reject, Lo: s, Hi: s + 1, Round: in.promise(), VRound: r})
	if r == 1 {
		m.sendTaken(x, s)
	}
}

// answerLostSlot calls sendTaken if x has nominated a mutation at s, and this node has already applied a nop
// there. Otherwise a slow x would try its filled slots one after the other, and under load each would
// already be applied when its NOMINATE arrives (TestSlowMemberBehindBrokenLinkWrites).
//
// While no link between members is broken, the filler tells x which slots it has filled. The answer is
// long, so x gets none for the nominations that it sent before the last answer could arrive.
func (m *Machine) answerLostSlot(x *node, s int64) {
	if s > m.applied || s <= m.log.floor || !m.detector.HasBrokenLink() {
		return
	}
	isNop := m.log.bytesIn(s, s+1) == 0
	if isNop && m.now-x.rejectedAt > m.detector.Waits().Repeat+x.RTT().Usual {
		m.sendTaken(x, s)
	}
}

// sendTaken is called when x has lost its slot s to a higher round. It tells x which of its following
// slots are lost too, because they are learned or promised to a higher round. So x need not try each of
// them.
func (m *Machine) sendTaken(x *node, s int64) {
	if x.rejectedAt == m.now {
		return
	}
	x.rejectedAt = m.now
	for t, next := range m.namedInstances(s+1, m.win.hi+1, 1, x) {
		switch {
		case m.win.isLearned(t):
			m.send(x, Message{Kind: Value, Lo: t, Hi: t + 1, Value: next.value})
		case next.promise() == 1:
			return
		default:
			m.send(x, Message{Kind: Reject, Lo: t, Hi: t + 1, Round: next.promise(), VRound: 1})
		}
	}
}

// onVote counts x's votes in rounds that this node coordinates. If msg.Flag is set, the message instead
// holds copies of x's votes in rounds of other members.
func (m *Machine) onVote(x *node, msg *Message) {
	if msg.Flag {
		m.onSharedVote(x, msg)
		return
	}
	// If x's vote names read lease holders, x may not have learned the value by voting. So flush the
	// messages queued for x, which may include a delayed LEARN.
	x.urgent = x.urgent || msg.Num != 0 && len(x.out) > 0
	for s, in := range m.namedInstances(msg.Lo, msg.Hi, msg.Round, m.self) {
		if c := m.configs.at(s); !m.win.isLearned(s) {
			m.countVote(s, in, c, c.place(x), msg.Round, members(msg.Num))
		}
	}
}

// countVote counts a vote in round r of s, which this node coordinates. The voter is c.nodes[from], and
// held is the set of members with a read lease from the voter. The value is chosen once a quorum has
// voted, and so have the lease holders that those votes name. Other members tally votes in
// countFirstVotes and onSharedVote.
func (m *Machine) countVote(s int64, in *instance, c *config, from int, r int64, held members) {
	if in.coord.cval == nil {
		held = 0 // a read does not need to see a nop
	}
	if from < 0 || !in.coord.vote(from, r, held, len(c.nodes)) {
		return
	}
	m.learnValue(s, in.coord.cval, m.self)
	m.chosen = append(m.chosen, s)
}

// onReject records that rounds of this node are lost.
func (m *Machine) onReject(x *node, msg *Message) {
	x.urgent = x.urgent || len(x.out) > 0 // x did not vote, so it needs any queued LEARN now
	lost := false
	for s, in := range m.namedInstances(msg.Lo, msg.Hi, msg.VRound, m.self) {
		from := m.configs.at(s).place(x)
		if from < 0 || m.win.isLearned(s) {
			continue
		}
		lost = lost || in.coord.round == msg.VRound && msg.VRound > 1 && !in.coord.rejects.has(from)
		in.coord.reject(from, msg.VRound, msg.Round)
	}
	if lost {
		m.backOff()
	}
}

// maxAnswers limits how many values answer one message about applied seqns. The sender requests the
// others by FOLLOW.
const maxAnswers = 16

// answerApplied sends x the values at the applied seqns that msg names, or BEHIND if they are no longer
// stored. It sends nothing if x is lagging. A node neither promises nor votes at applied seqns.
func (m *Machine) answerApplied(x *node, msg *Message) {
	if msg.Lo > m.applied || x.IsLagging() {
		return
	}
	if msg.Lo <= m.log.floor {
		m.sendBehind(x)
		return
	}
	m.tellApplied(x, msg.Lo, min(msg.Hi, m.applied+1), maxAnswers, maxAhead)
}
