package consensus

import "slices"

// Nodes apply a membership change at different times. The first one sends messages about seqns
// beyond the windows of the others, perhaps as a member that they do not know yet. They store these
// messages until their windows reach the seqns. If the messages were dropped, the change would wait
// for the next heartbeats, after which they are repeated.

// The limits of the stored messages. Messages above them are dropped, and repeated by their
// senders.
const (
	maxFuture      = 4096
	maxFutureBytes = 4 << 20 // the total size of the messages' values
)

// futureMessages are messages about seqns beyond the window.
type futureMessages struct {
	msgs  []futureMessage
	bytes int
}

type futureMessage struct {
	from *node
	msg  Message
}

// keepFutureMessage stores the part of msg that is about seqns beyond the window. It stores nothing if
// msg begins more than alpha beyond the window, or if there is no room.
func (m *Machine) keepFutureMessage(x *node, msg *Message) {
	if !msg.Kind.ranged() || msg.Hi <= m.win.hi+1 || msg.Lo > m.win.hi+m.cfg.Alpha {
		return
	}
	if len(m.future.msgs) == maxFuture || m.future.bytes+len(msg.Value) > maxFutureBytes {
		return
	}
	rest := *msg
	rest.Lo = max(rest.Lo, m.win.hi+1)
	m.future.msgs = append(m.future.msgs, futureMessage{x, rest})
	m.future.bytes += len(rest.Value)
}

// handleFutureMessages handles the stored messages that the window has reached.
func (m *Machine) handleFutureMessages() {
	if !slices.ContainsFunc(m.future.msgs, func(e futureMessage) bool { return e.msg.Lo <= m.win.hi }) {
		return
	}
	before := m.future.msgs
	m.future = futureMessages{}
	for i := range before {
		if e := &before[i]; e.msg.Hi > m.win.lo {
			m.handleMessage(e.from, &e.msg)
		}
	}
}

// dropFutureMessages drops the stored messages from x.
func (m *Machine) dropFutureMessages(x *node) {
	m.future.msgs = slices.DeleteFunc(m.future.msgs, func(e futureMessage) bool {
		if e.from == x {
			m.future.bytes -= len(e.msg.Value)
		}
		return e.from == x
	})
}
