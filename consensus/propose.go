package consensus

// proposal is a mutation to be added to the log, for a client of this node or for a node that
// forwarded it.
//
// It waits in the queue. Then this node either nominates it at a slot of its own (s > 0), or
// forwards it to a member (via). It returns to the queue only if another value was learned at s, if
// via refused it, or if it is repeatable and via has failed. In all other cases the log decides its
// outcome, or it is unknown.
type proposal struct {
	value    []byte
	arrival  int64 // the proposal's position in the order of arrival
	deadline int64
	ended    bool // the outcome has been reported; the mutation may still be in the log

	repeatable bool // the mutation takes effect only once, even if it is in the log twice
	resent     bool // the proposal was requeued after a member failed to answer it

	// The receiver of the answer: a client of this node, identified by key, or the
	// node from, which forwarded the mutation under the number num.
	key  uint64
	from *node
	num  int64

	s        int64 // the slot at which the mutation was nominated, or 0
	via      *node // the node to which the mutation was forwarded under the number viaNum, or nil
	viaNum   int64
	sentAt   int64 // when the mutation was forwarded or nominated
	inflight int64 // the bytes in flight just after this mutation was nominated
	at       int64 // the seqn at which via reports having applied the mutation, or 0
	code     int32
}

// proposals is the part of a Machine with the open proposals of this node's clients, and of the
// nodes that forward theirs.
type proposals struct {
	// queue holds the proposals that wait for a slot, in the order of their arrival. The driver limits
	// those of this node's clients, and maxForwards those of each other node.
	queue        queue
	arrivals     int64 // counts all proposals so far
	deadlines    queue // all open proposals, in the order of their deadlines
	deadlinesMax int   // the length of deadlines at which the ended ones are removed
	inflight     int64 // bytes that are nominated and not learned
}

// maxForwards is the number of open mutations that one node may forward to this one. Further ones
// are refused.
const maxForwards = 8192

// queueProposal queues p, which was requested at since.
func (m *Machine) queueProposal(since int64, p *proposal) {
	m.proposals.arrivals++
	p.arrival = m.proposals.arrivals
	p.deadline = since + int64(m.cfg.Timeout)
	m.proposals.deadlines.push(p)
	m.proposals.queue.push(p)
}

// nominateQueued nominates or forwards the waiting proposals, within the window and the limit of bytes
// in flight.
//
// The proposals stay queued while this node has neither a quorum that can vote nor another member to
// forward through: see isStranded and awaitsLaggingMember. If it has no links to a quorum either, it
// refuses those that other nodes forwarded. A proposal that times out without ever being sent is known
// to have failed, which is better than an unknown outcome.
func (m *Machine) nominateQueued() {
	switch {
	case m.proposals.queue.len() == 0:
	case m.isStranded():
		m.refuseForwardsIfCutOff()
		return
	case m.awaitsLaggingMember() && m.findBridge() == nil:
		m.beginPacing()
		return
	}

	for m.proposals.queue.len() > 0 {
		p := m.proposals.queue.front()
		if p.ended {
			m.proposals.queue.pop()
			continue
		}

		to := m.self
		switch {
		case p.from == nil, !m.isMember(p.from) && m.findBridge() != nil:
			to = m.chooseNominator()
		case m.isCutOff(), m.isFollower(), p.from.passedOn > 0:
			// This node cannot nominate p, or p would overtake earlier mutations of its sender that this
			// node has forwarded onwards.
			m.refuseQueued(p.from) // this refuses p too
			continue
		}
		if to != m.self {
			if to == nil || !m.forward(p, to) {
				return
			}
			m.proposals.queue.pop()
			continue
		}

		if m.isTooLate(p) {
			m.abandonProposal(p)
			continue
		}
		s := m.nextSlot()
		if s == 0 || !m.admitBytes(p) {
			return
		}
		if m.leapsInVain(s) {
			return
		}
		m.proposals.queue.pop()
		m.nominateAt(s, p)
	}
	m.forwards.waitsSince = 0
}

// leapsInVain reports whether this node should hold back a mutation, because it is partitioned and its
// next slot s lies far ahead, beyond the slots that others have filled. Each mutation there would use up
// half a window, faster than a slow member can follow.
func (m *Machine) leapsInVain(s int64) bool {
	return m.self.IsPartitioned() && s > m.highestInUse+m.cfg.Alpha/4
}

// nominateAt nominates p at s, the next slot of this node.
func (m *Machine) nominateAt(s int64, p *proposal) {
	in, c := m.win.at(s), m.configs.at(s)
	in.coord.propose(p.value)
	in.mine, in.prop, p.s = true, p, s
	in.sent = m.now
	m.next, m.lastNominated, m.votedSince = s+1, s, 0
	m.wroteAt = [2]int64{m.wroteAt[1], m.now}
	m.proposals.inflight += int64(len(p.value))
	p.sentAt, p.inflight = m.now, m.proposals.inflight
	m.filling.coordinated = max(m.filling.coordinated, s)
	m.sawMutation(s)
	m.noteUse(s, m.self)
	held := m.readLeaseHolders(c)
	if held == 0 && len(c.nodes) <= 3 {
		m.tellNopsAhead(s, c)
	}

	m.broadcast(c, Message{Kind: Nominate, Lo: s, Hi: s + 1, Round: 1, Value: p.value, Num: int64(held), Flag: true})
	if !in.nominate(1, p.value) {
		panic("consensus: nominated at a slot that was promised away")
	}
	m.countVote(s, in, c, c.self, 1, held)
}

// settleProposal updates in.prop, this node's proposal, after a value was learned at its slot. Its
// bytes are no longer in flight. If a nop has won, it returns to the queue for another slot.
func (m *Machine) settleProposal(in *instance) {
	p := in.prop
	m.proposals.inflight -= int64(len(p.value))
	if in.value != nil {
		m.adjustPacing(p)
		return // p is answered when it is applied
	}
	in.prop, p.s = nil, 0
	if !p.ended {
		m.proposals.queue.putBack(p)
	}
}

// endProposal reports the outcome of p once, to its client or to the node that forwarded it. Such a node
// gets no message for the outcome Unknown.
func (m *Machine) endProposal(p *proposal, status Status, seqn int64, code int32) {
	if p.ended {
		return
	}
	p.ended = true
	if p.s == 0 {
		p.value = nil // free the value, since p may stay in proposals.deadlines for a while
	}
	if p.from == nil {
		if status == OK {
			m.distance.own += weightOfWrite
		}
		m.out.Done = append(m.out.Done, Done{Key: p.key, Seqn: seqn, Code: code, Status: status, Resent: p.resent})
		return
	}

	p.from.openForwards--
	switch status {
	case OK:
		m.send(p.from, Message{Kind: ForwardApplied, Num: p.num, Lo: seqn, Round: int64(code)})
	case Readonly:
		m.send(p.from, Message{Kind: ForwardRefused, Num: p.num})
	}
}

// abandonProposal ends p before the log has decided: as unknown if it may be in the log.
func (m *Machine) abandonProposal(p *proposal) {
	switch {
	case p.ended:
	case p.s > 0 || p.via != nil || p.resent:
		m.endProposal(p, Unknown, 0, 0)
	case p.from != nil:
		// Refuse p together with its sender's other queued mutations, to keep their order: the sender's
		// clock may be slower, so it may forward p again.
		m.refuseQueued(p.from)
	default:
		m.endProposal(p, Readonly, 0, 0)
	}
}

// expireProposals ends the proposals whose deadline has passed. It takes them from the front of the
// deadline queue, so finished proposals pile up behind one that is still open. They are swept out
// whenever the queue has doubled.
func (m *Machine) expireProposals() {
	for m.proposals.deadlines.len() > 0 {
		p := m.proposals.deadlines.front()
		if !p.ended && p.deadline > m.now {
			break
		}
		m.proposals.deadlines.pop()
		m.endForward(p)
		m.abandonProposal(p)
	}
	if m.proposals.deadlines.len() > m.proposals.deadlinesMax {
		m.proposals.deadlines.drop(func(p *proposal) bool { return p.ended })
		m.proposals.deadlinesMax = 1024 + 2*m.proposals.deadlines.len()
	}
}
