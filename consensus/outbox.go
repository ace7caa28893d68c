package consensus

// maxOut limits the messages that wait for one node between two calls of Take. Further ones are
// dropped, and repeated later.
const maxOut = 1 << 16

// mergeBack is the number of waiting messages with which a new one may be merged. The slots of
// several owners alternate, so several ranges grow at the same time.
const mergeBack = 8

// send queues msg for x, unless x is this node or has no link, or isWithheld or repeatsAnswer applies.
// If msg continues the range of a waiting message, the two are merged, so a batch of votes is sent as
// one range. The order of messages has no meaning.
func (m *Machine) send(x *node, msg Message) {
	if !x.isWithheld(msg.Kind) {
		m.sendRequested(x, msg)
	}
}

// sendRequested queues msg for x. Unlike send, it does so even while x is lagging.
func (m *Machine) sendRequested(x *node, msg Message) {
	if x.IsLinked() && x != m.self && !m.repeatsAnswer(x, &msg) {
		m.queueMessage(x, msg)
		x.urgent = true
	}
}

// sendLater queues msg for x, when x is unlikely to be waiting for it. The message leaves with the next
// message that send queues, at the latest with the next heartbeat.
func (m *Machine) sendLater(x *node, msg Message) {
	if x.IsLinked() && x != m.self && !x.isWithheld(msg.Kind) {
		m.queueMessage(x, msg)
	}
}

func (m *Machine) queueMessage(x *node, msg Message) {
	if msg.Kind.ranged() && len(msg.Value) == 0 {
		for k := len(x.out) - 1; k >= max(0, len(x.out)-mergeBack); k-- {
			if m.mergeMessages(&x.out[k], &msg) {
				return
			}
		}
	}
	if len(x.out) < maxOut {
		x.out = append(x.out, msg)
	}
}

// broadcast queues msg for all members of c except this node.
func (m *Machine) broadcast(c *config, msg Message) {
	for _, x := range c.nodes {
		m.send(x, msg)
	}
}

// mergeMessages tries to merge msg into the queued message last, by extending last's range of seqns, and
// reports whether it did. msg must have a range and no mutation. The merged message must apply to
// exactly the seqns to which the two messages applied.
func (m *Machine) mergeMessages(last, msg *Message) bool {
	if last.Kind != msg.Kind || len(last.Value) > 0 || last.Round != msg.Round || last.Num != msg.Num ||
		last.VRound != msg.VRound || last.Flag != msg.Flag {
		return false
	}
	next := last.Hi == msg.Lo
	if msg.Kind != Value && !msg.Flag {
		next = m.continuesRange(last, msg)
	}
	if next {
		last.Hi = msg.Hi
	}
	return next
}

// continuesRange reports whether msg begins exactly where last leaves off. Both name only the seqns of
// one coordinator, which are n apart in a config of n members. Both ranges begin and end with a named
// seqn.
func (m *Machine) continuesRange(last, msg *Message) bool {
	if !m.win.has(last.Hi-1) || !m.win.has(msg.Lo) {
		return false
	}
	c := m.configs.at(msg.Lo)
	return c == m.configs.at(last.Hi-1) && msg.Lo == last.Hi-1+int64(len(c.nodes))
}
