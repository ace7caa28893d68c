package consensus

import "github.com/ha/doozer/consensus/internal/detector"

// A member is distant if the base RTT (the minimum of the recent round trips) to its nearest majority
// is more than 9 ms. Then a round trip costs far more than a few messages, so a distant member sends
// more of them (see shared_votes.go), and forwards its writes if it is outside the majority of the
// others (see forward.go). On one machine and across zones no member is distant.
//
// On a long link, one lost packet holds up all later ones for more than a round trip. So a distant
// member sends few packets that nobody waits for: half as many heartbeats, still fewer on the busy
// links of a far member (see mayOmitBeat), and nothing early to a member that has a nearer majority
// (see isNeededBy). And the member that nominates forwarded writes relays what their sender needs
// to apply them, so that they depend on one long link only.
//
// Safety does not depend on this file. It only selects among messages that are always correct.

// distance records where writes come from. Members in different regions use it to decide whether to
// forward writes and to relay values.
type distance struct {
	relayTo []*node // the distant members that forward their mutations to this node

	// all counts the mutations that were applied in about the last second, and own counts those from this
	// node's clients. Each mutation adds weightOfWrite.
	all, own   int64
	mainWriter bool // most mutations are those of this node's clients
}

const (
	weightOfWrite = 256
	fadingBeats   = 32 // each heartbeat reduces distance.all and distance.own by 1/fadingBeats
)

// WaitsForNews reports whether the driver should send its own news, such as the revision that its
// journal has saved, to the node id at once, and not with the next message. For most nodes that depends
// on whether they have asked for it. The request of a member with a high RTT would come too late for the
// first write after a pause. So it gets news at once, unless it has a nearer majority. A lagging node
// never gets news at once.
func (m *Machine) WaitsForNews(id ID, asked bool) bool {
	switch x := m.byID[id]; {
	case x == nil:
	case x.IsLagging():
		return false
	case x.HasHighRTT():
		return m.isNeededBy(x)
	}
	return asked
}

// isNeededBy reports whether x may have to wait for this node's answers, because x cannot form a quorum
// from faster members.
func (m *Machine) isNeededBy(x *node) bool { return x.PaceOf(m.self.Peer) == detector.Quick }

// mayOmitBeat reports whether a message that was just sent to x can replace a heartbeat. Such a message
// shows that this node is alive, but does not renew a read lease. So one of the two nodes must rate the
// other as detector.Awaited: a member with that pace gets no read lease, and is not needed to grant one.
func (m *Machine) mayOmitBeat(x *node) bool {
	withoutLeases := m.self.PaceOf(x.Peer) == detector.Awaited || x.PaceOf(m.self.Peer) == detector.Awaited
	interval := m.detector.BusyBeatInterval()
	return withoutLeases && x.HasHighRTT() &&
		m.now-x.sentAt < interval && m.now-x.beatAt < detector.OmittedBeats*interval
}

// chooseRelays lists the high-RTT members that forwarded writes here lately. Under load it lists
// none. It runs with each heartbeat.
func (m *Machine) chooseRelays() {
	d := &m.distance
	d.relayTo = d.relayTo[:0]
	for _, x := range m.currentConfig().nodes {
		forwards := x.forwardedAt > 0 && m.now-x.forwardedAt < m.detector.LastingTime()
		if forwards && x.HasHighRTT() && m.hasLowLoad() {
			d.relayTo = append(d.relayTo, x)
		}
	}
}

// maxRelayed is the size of the largest mutation that is relayed as a precaution: one packet.
const maxRelayed = 1400

// relayToForwarders sends a value that this node learned from src to the distant members that forward to
// it. They usually get the value directly too, so it is only piggybacked on the next message.
func (m *Machine) relayToForwarders(s int64, v []byte, src *node) {
	for _, x := range m.distance.relayTo {
		if src != m.self && src != x && s <= m.highestInUse && len(v) <= maxRelayed {
			m.sendLater(x, Message{Kind: Value, Lo: s, Hi: s + 1, Value: v})
		}
	}
}

// judgeWriters decides whether this node is the main writer, and decays the counts of mutations. It runs
// with each heartbeat. This node becomes the main writer when three quarters of the mutations are its
// own, and remains so down to three fifths. This hysteresis, and a margin of a few mutations, prevent
// frequent changes, each of which delays this node's writes by a round trip.
func (d *distance) judgeWriters() {
	others := d.all - d.own
	if d.mainWriter {
		d.mainWriter = 2*d.own >= 3*others+4*weightOfWrite
	} else {
		d.mainWriter = d.own >= 3*others+4*weightOfWrite
	}
	d.all -= d.all / fadingBeats
	d.own -= d.own / fadingBeats
}

// isRemote reports whether this node is so far from the others that they should not wait for its
// entries. The main writer is never remote: forwarding its many writes would cost more than delaying the
// few writes of the others.
func (m *Machine) isRemote() bool {
	return m.detector.IsDistant() && m.self.IsOutlying() && !m.cfg.PreferReads && !m.distance.mainWriter
}
