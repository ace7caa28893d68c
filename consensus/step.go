package consensus

// Step handles messages from the node from, to which there must be a link. It checks all of them,
// and drops those that are malformed or that the sender may not send.
func (m *Machine) Step(now int64, from ID, msgs []Message) {
	m.advanceClock(now)
	x := m.byID[from]
	if x == nil || x == m.self || !x.IsLinked() {
		return
	}

	x.NoteMessage()
	x.spokeAt = m.now
	for i := range msgs {
		msg := &msgs[i]
		if len(msg.Value) == 0 {
			msg.Value = nil
		}
		if msg.valid() {
			m.handleMessage(x, msg)
		}
	}
}

// handleMessage handles msg if x may send it, and stores the part that is beyond the window.
func (m *Machine) handleMessage(x *node, msg *Message) {
	m.keepFutureMessage(x, msg)
	if m.maySend(x, msg.Kind) {
		m.dispatchMessage(x, msg)
	}
}

// maySend reports whether x may send messages of kind k. Most kinds are for members only. Another
// node may send what it learned if this node requested that.
func (m *Machine) maySend(x *node, k Kind) bool {
	switch k {
	case Beat, Ask, Follow, Forward, ForwardApplied, ForwardRefused:
		return true
	case Value, Behind:
		return m.isMember(x) || x == m.catchUp.source && m.trustsValuesOf(x)
	}
	return m.isMember(x)
}

func (m *Machine) dispatchMessage(x *node, msg *Message) {
	switch msg.Kind {
	case Invite:
		m.onInvite(x, msg)
	case Rsvp:
		m.onRsvp(x, msg)
	case Nominate:
		m.onNominate(x, msg)
	case Vote:
		m.onVote(x, msg)
	case Reject:
		m.onReject(x, msg)
	case Learn:
		m.onLearn(x, msg)
	case Value:
		m.onValue(x, msg)
	case Skip:
		m.onSkip(x, msg)
	case Follow:
		m.onFollow(x, msg)
	case Behind:
		m.onBehind(x, msg)
	case Beat:
		m.onBeat(x, msg)
	case Ask:
		m.send(x, Message{Kind: Seen, Num: msg.Num, Lo: m.highestVoted})
	case Seen:
		m.onSeen(x, msg)
	case Forward:
		m.onForward(x, msg)
	case ForwardApplied:
		m.onForwardApplied(x, msg)
	case ForwardRefused:
		m.onForwardRefused(x, msg)
	case Grant:
		m.onGrant(x, msg)
	}
}
