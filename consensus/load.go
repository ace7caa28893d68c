package consensus

import "github.com/ha/doozer/consensus/internal/detector"

// hasLoad reports whether there were writes lately.
func (m *Machine) hasLoad() bool { return m.writes != [2]int64{} }

// writesPerBeat returns the recent peak of the mutations in one heartbeat interval.
func (m *Machine) writesPerBeat() int64 { return max(m.writes[0], m.writes[1]) }

// lowLoad is the number of mutations between two heartbeats up to which members spend messages to
// save time: about 3,600 a second at a distant member. Shared votes grow with the square of the
// number of members, and under a higher load they would take processor time that the writes need.
const lowLoad = 128

// hasLowLoad reports whether the recent heartbeat intervals had at most lowLoad mutations each.
func (m *Machine) hasLowLoad() bool { return m.writesPerBeat() <= lowLoad }

// quietPart defines the end of a load: the writes per heartbeat fall below 1/quietPart of their recent
// peak.
const quietPart = 8

// countQuietBeat counts the heartbeats in a row whose interval had less than 1/quietPart of the
// recent writes, which shows that a load has ended. It runs before the count of writes is reset.
func (m *Machine) countQuietBeat() {
	m.quietBeats++
	if m.writes[0] >= m.writes[1]/quietPart {
		m.quietBeats = 0
	}
}

// writesMuch reports whether this node writes more often than an idle node, which writes only its pulse.
func (m *Machine) writesMuch() bool { return m.wroteTwiceWithin(detector.CalmFills / 2) }

// wroteTwiceWithin reports whether this node nominated two mutations within the last fills*Config.Fill.
func (m *Machine) wroteTwiceWithin(fills int64) bool {
	return m.wroteAt[0] > 0 && m.now-m.wroteAt[0] < fills*int64(m.cfg.Fill)
}
