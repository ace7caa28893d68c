package consensus

import (
	"cmp"
	"slices"
)

// A forwarded mutation is applied at most once. Its sender gives it to one member at a time, under
// a new number, and again only after that member has refused the number. The member takes each
// number once, and refuses only what is not in the log and never will be. Without an answer the
// outcome is unknown, and the mutation is not sent again. A member that uses a bridge passes on the
// mutations of followers by the same rules, and never those of members: see forward_bridge.go. For the
// order of the mutations see chooseNominator.
//
// A repeatable mutation is the exception: when its member fails, the sender gives it to another one.

// forwards is the state of the mutations that this node forwards to a member, which nominates them.
type forwards struct {
	writesTo *node // the node that nominates the mutations of this node's clients; nil: none so far
	// waitsSince is when a change of writesTo began to wait for the mutations in flight, or 0.
	waitsSince int64
	via        *node               // the member that forwardTarget has chosen, or nil
	lastNum    int64               // the number given to the last forwarded mutation
	asDelayer  int64               // counts the mutations forwarded because this member is slow or remote
	open       map[int64]*proposal // the unanswered forwarded mutations, by number
	bytes      int64               // the total size of the unanswered forwarded mutations
	awaited    []*proposal         // mutations that their nominator has applied, but this node has not

	// converts a mutation into one that is safe to repeat; may be nil: see SetMakeRepeatable
	makeRepeatable func(key uint64, mutation []byte) []byte
}

// isFollower reports whether this node has no slot of its own in its window. Then it forwards
// mutations.
func (m *Machine) isFollower() bool {
	for i := range m.configs {
		if c := &m.configs[i]; c.self >= 0 && c.from <= m.win.hi {
			return false
		}
	}
	return true
}

// delaysOthers reports whether the writes of all others would wait for entries of this member, because
// it is slow or remote. Such a member forwards its writes. Forwarding has a price: if the receiving
// member dies, the outcome can be unknown. So the result stays false if the member is slow for only a
// moment.
func (m *Machine) delaysOthers() bool { return m.self.IsSlow() || m.isRemote() }

// SetMakeRepeatable sets a function that the machine calls before it forwards a mutation from Propose.
// The function returns an equivalent mutation that is safe to repeat (see ProposeRepeatable), or nil. It
// must not call the machine.
func (m *Machine) SetMakeRepeatable(convert func(key uint64, mutation []byte) []byte) {
	m.forwards.makeRepeatable = convert
}

// chooseNominator returns the node that is to nominate the mutations of this node's clients: this node
// itself, or a member to which they are forwarded. A follower forwards them, and so does a member whose
// own entries would delay the others, or that uses a bridge (see findBridge). chooseNominator returns
// nil if there is no such node now.
//
// The nominator changes only when no mutation is under way, so those of one connection stay in order.
// This does not hold if an answer takes too long.
func (m *Machine) chooseNominator() *node {
	to := m.self
	if bridge := m.findBridge(); bridge != nil {
		to = bridge
	} else if m.isFollower() || m.delaysOthers() {
		if to = m.forwardTarget(); to == nil && !m.isFollower() {
			to = m.self
		}
	}
	if to == nil || to == m.forwards.writesTo || !m.writesUnderWay() {
		m.forwards.writesTo, m.forwards.waitsSince = cmp.Or(to, m.forwards.writesTo), 0
		return to
	}
	if m.forwards.waitsSince == 0 {
		m.forwards.waitsSince = m.now
	}
	if m.now-max(m.forwards.waitsSince, to.refusalsDue) < 2*m.detector.Waits().Answer {
		return nil
	}
	m.forwards.writesTo, m.forwards.waitsSince = to, 0
	return to
}

// writesUnderWay reports whether a forwarded mutation is unanswered, or any seqn up to this node's last
// nomination is not learned yet. A new mutation that went through another node could then enter the log
// before an earlier one.
func (m *Machine) writesUnderWay() bool {
	return m.learnedIndex < m.lastNominated || len(m.forwards.open) > 0
}

// forward sends p to x, under a new number. A member accepts a number only once, and its
// refusal of that number is final. forward returns false if too much is being forwarded.
func (m *Machine) forward(p *proposal, x *node) bool {
	if convert := m.forwards.makeRepeatable; convert != nil && p.from == nil && !p.repeatable {
		if value := convert(p.key, p.value); value != nil {
			p.value, p.repeatable = value, true
		}
	}
	if m.forwards.bytes > 0 && m.forwards.bytes+int64(len(p.value)) > m.forwardLimit() {
		return false
	}
	if m.delaysOthers() {
		m.forwards.asDelayer++
	}
	m.forwards.lastNum++
	p.via, p.viaNum, p.sentAt = x, m.forwards.lastNum, m.now
	m.forwards.open[p.viaNum] = p
	if p.from != nil {
		p.from.passedOn++
	}
	m.forwards.bytes += int64(len(p.value))
	m.send(x, Message{Kind: Forward, Num: p.viaNum, Round: x.refusalHeard + 1, Value: p.value})
	return true
}

// onForward queues a mutation that x has forwarded, or refuses it. It ignores a message whose number it
// has seen before, so a refusal is final.
func (m *Machine) onForward(x *node, msg *Message) {
	if !x.forwardNums.takeOnce(msg.Num) {
		return
	}
	p := &proposal{value: msg.Value, from: x, num: msg.Num}
	x.openForwards++
	x.forwardedAt = m.now
	if m.retirement.begun || m.isFollower() || x.openForwards > maxForwards || msg.overtakes(x.refusalSent) {
		m.refuseQueued(x)
		m.refuseForward(p)
		return
	}
	m.queueProposal(m.now, p)
}

// refuseQueued refuses the mutations that x forwarded and that this node has not nominated yet.
func (m *Machine) refuseQueued(x *node) {
	for _, p := range m.proposals.queue.items[m.proposals.queue.head:] {
		if p.from == x && !p.ended {
			m.refuseForward(p)
		}
	}
}

// overtakes reports whether a forwarded mutation left its sender before the refusal of the given number
// arrived there. If it was accepted, it would enter the log before the refused one.
func (msg *Message) overtakes(refusal int64) bool { return msg.Round <= refusal }

// refuseForward refuses p, which another node forwarded and this one did not nominate.
func (m *Machine) refuseForward(p *proposal) {
	p.from.refusalSent = max(p.from.refusalSent, p.num)
	m.endProposal(p, Readonly, 0, 0)
}

// endForward removes p from the forwarded proposals, because it was answered or never will be.
func (m *Machine) endForward(p *proposal) {
	if m.forwards.open[p.viaNum] == p {
		delete(m.forwards.open, p.viaNum)
		if p.from != nil {
			p.from.passedOn--
		}
		m.forwards.bytes -= int64(len(p.value))
	}
}

// onForwardApplied records where a forwarded mutation was applied. The client is answered when this
// node has applied it too.
func (m *Machine) onForwardApplied(x *node, msg *Message) {
	p := m.forwards.open[msg.Num]
	if p == nil || p.via != x || p.at > 0 {
		return
	}
	m.endForward(p)
	p.at, p.code = msg.Lo, int32(msg.Round)
	if p.at <= m.applied {
		m.endProposal(p, OK, p.at, p.code)
		return
	}
	m.forwards.awaited = append(m.forwards.awaited, p)
}

// answerAwaited answers the clients whose forwarded mutations this node has now applied. The member
// that nominated them has reported their results before.
func (m *Machine) answerAwaited() {
	rest := m.forwards.awaited[:0]
	for _, p := range m.forwards.awaited {
		if p.at <= m.applied {
			m.endProposal(p, OK, p.at, p.code)
		} else if !p.ended {
			rest = append(rest, p)
		}
	}
	clear(m.forwards.awaited[len(rest):])
	m.forwards.awaited = rest
}

// onForwardRefused queues a mutation that was never proposed, so that it is forwarded again.
func (m *Machine) onForwardRefused(x *node, msg *Message) {
	x.refusalHeard = max(x.refusalHeard, msg.Num)
	x.retired = x.retired || msg.Num == 0
	p := m.forwards.open[msg.Num]
	if p == nil || p.via != x {
		return
	}
	m.endForward(p)
	p.via = nil

	// Hold back later mutations until all those in flight have been answered. Otherwise x would keep
	// refusing them for overtaking a refused mutation. The answers take a round trip, and this refusal is
	// a follower's only measurement of that time.
	m.forwards.writesTo, x.refusalsDue = nil, m.now+(m.now-p.sentAt)
	pause := int64(m.cfg.Fill) / 4
	if x.IsPartitioned() {
		pause *= 16 // x will go on refusing, and each attempt sends all waiting mutations
	}
	x.refusesUntil = m.now + pause

	switch {
	case p.ended:
	case p.from != nil: // refuse p back to its sender, which alone can resend its mutations in order
		m.refuseQueued(p.from)
		m.refuseForward(p)
	default:
		m.proposals.queue.putBack(p)
	}
}

// endForwardsTo gives up the proposals that were forwarded to x. The repeatable ones return to the
// queue. The outcome of the others can no longer be found out.
func (m *Machine) endForwardsTo(x *node) {
	m.resendForwardsTo(x)
	for _, p := range m.forwardsTo(x) {
		m.endForward(p)
		m.endProposal(p, Unknown, 0, 0)
	}
}

// resendForwardsTo queues the repeatable proposals that were forwarded to x again, in their order.
func (m *Machine) resendForwardsTo(x *node) {
	for _, p := range slices.Backward(m.forwardsTo(x)) { // newest first, so each goes to the front
		if p.repeatable && !p.ended {
			m.endForward(p)
			p.via, p.resent = nil, true
			m.proposals.queue.putBack(p)
		}
	}
}

// forwardsTo returns the proposals that x has not answered, in the order in which they were sent.
func (m *Machine) forwardsTo(x *node) (open []*proposal) {
	for _, p := range m.forwards.open {
		if p.via == x {
			open = append(open, p)
		}
	}
	slices.SortFunc(open, func(a, b *proposal) int { return cmp.Compare(a.viaNum, b.viaNum) })
	return open
}
