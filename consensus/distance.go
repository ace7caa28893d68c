package consensus

// A member is distant if the way to its nearest majority and back takes more than 9 ms. Then a
// round trip costs far more than a few messages, so a distant member sends more of them (see
// shared_votes.go), and forwards its writes if it is outside the majority of the others (see
// forward.go). On one machine and across zones no member is distant.
//
// Safety does not depend on this file. It only selects among messages that are always correct.

// distantWay is the way from which on a member is distant, as a part of the fill time: 9 ms of 70.
const distantWay = 8

// distance is the part of a Machine that says whether this node is distant, and who writes.
type distance struct {
	distant bool
	nearAt  int64 // when the nearest majority was last near; 0: never

	// The mutations that were applied in about the last second, in units of 1/weightOfWrite: all,
	// and those of this node's clients.
	all, own   int64
	mainWriter bool // most mutations are those of this node's clients
}

const (
	weightOfWrite = 256
	fadingBeats   = 64 // the counts of mutations lose this part with each heartbeat
)

// judgeDistance is called with each heartbeat, if the way to the nearest majority is known. A busy
// machine can make that way look long for a moment, so a member that was near becomes distant only
// after a while.
func (m *Machine) judgeDistance(way int64) {
	d := &m.distance
	if way <= int64(min(m.cfg.Fill, DefaultFill))/distantWay {
		d.nearAt = m.now
	}
	d.distant = d.nearAt == 0 || m.now-d.nearAt > m.lastingTime()
}

// judgeWriters is called with each heartbeat. This node becomes the main writer with three quarters
// of the mutations, and stays it with three fifths. The gap between the two, and a few mutations on
// top, prevent frequent changes, each of which delays this node's writes by a round trip.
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
// entries. If it is the main writer, the few writes of the others lose less by waiting than its own
// would by the way to another member.
func (m *Machine) isRemote() bool {
	return m.distance.distant && m.self.outlying && !m.distance.mainWriter && !m.cfg.PreferReads
}
