package reconnect

import "time"

// probeState says what has become of a probe.
type probeState int

const (
	probeOpen probeState = iota
	probeAnswered
	probeFailed
)

// probe is a measurement of the distance to a node.
type probe struct {
	state probeState
	took  time.Duration // the round-trip time, or the time so far while the probe is open
}

// surveyStep is the next step in choosing a near node by TCP round trips: see nextSurveyStep. The zero
// value means that no node was reached.
type surveyStep struct {
	won    bool
	winner int           // the index of the winning probe
	begin  int           // the number of probes to start now
	waits  bool          // wait until a probe ends, or until the time in the field pause is over
	pause  time.Duration // the longest time to wait; 0: no limit
}

// nextSurveyStep is the rule by which a client chooses among count nodes, which are in the order of
// its preference. probes are those that have begun, in the same order.
//
// The winner is the first node that answers at most margin later than the quickest one. So a random
// order spreads the clients over equally near nodes. The first node is probed alone for the time of
// margin: if it answers by then, no other node can beat it, and none is probed.
//
// The clients for Python and TypeScript have the same rule. client/testdata/near.json tests all
// three.
func nextSurveyStep(probes []probe, count int, margin time.Duration) surveyStep {
	var limit time.Duration // the quickest answer plus margin; 0 if no node has answered
	open := false
	for _, p := range probes {
		open = open || p.state == probeOpen
		if p.state == probeAnswered && (limit == 0 || p.took+margin < limit) {
			limit = p.took + margin
		}
	}
	for i, p := range probes {
		switch {
		case p.state == probeAnswered && p.took <= limit:
			return surveyStep{won: true, winner: i}
		case p.state == probeOpen && p.took < limit:
			return surveyStep{waits: true, pause: limit - p.took}
		}
	}

	switch left := count - len(probes); {
	case !open:
		return surveyStep{begin: min(left, 1)}
	case left == 0:
		return surveyStep{waits: true}
	case probes[len(probes)-1].took < margin:
		return surveyStep{waits: true, pause: margin - probes[len(probes)-1].took}
	default:
		return surveyStep{begin: left}
	}
}
