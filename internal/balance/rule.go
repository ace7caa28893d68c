// Package balance spreads clients over the members again, as after a rolling restart, which leaves
// the last member empty. Otherwise the next failure would hit more clients than necessary.
//
// In each round a member counts its clients, and sends the number to the other members. rule.go
// decides how many clients it asks to move, and balancer.go which ones. A client that is asked
// chooses any other near node, so it may land at a full one. It may also ignore the hint. Both only
// take more rounds, since each round begins with the real numbers.
//
// A client is a connection here. A program that uses HTTP can have several.
package balance

import (
	"maps"
	"slices"
	"time"
)

// Round is the time between two decisions.
const Round = 5 * time.Second

const (
	// nearTrip is how much farther a client goes for another node.
	nearTrip = 6 * time.Millisecond

	// staleAfter is the age at which a member's number no longer counts.
	staleAfter = 2 * Round

	// settleRounds is how long the same members have to be uneven. A rolling restart or a recovery
	// moves clients anyway, and needs the processors for those handshakes.
	settleRounds = int(time.Minute / Round)

	// minGap is the least difference between two members that is worth any move.
	minGap = 8

	// A round asks one in excessPart of the clients above the share, because the numbers show a
	// move only some rounds later. maxAsked limits the handshakes that a member causes in a round.
	excessPart = 8
	maxAsked   = 100
)

// Member is what a node knows about another member. A member that is leaving, or is of an older
// release, sends no numbers.
type Member struct {
	ID        string
	Clients   int
	Age       time.Duration // of that number
	RoundTrip time.Duration
	IsHealthy bool
}

func (m Member) takesClients() bool {
	return m.IsHealthy && m.Age < staleAfter && m.RoundTrip <= nearTrip
}

// trend is what the earlier rounds have shown.
type trend struct {
	ids    []string // of the members that take clients, sorted
	uneven int      // rounds in a row
}

// decide returns how many of its own clients a member asks in this round.
//
// Moves begin when one member has had over twice the clients of another for settleRounds. They end
// when all are within a tenth of their share. The distance between both limits keeps chance
// differences from moving any client.
func decide(before trend, own int, others []Member) (after trend, ask int) {
	ids, sum, fewest, most := make(map[string]bool), own, own, own
	for _, m := range others {
		if m.takesClients() {
			ids[m.ID] = true
			sum, fewest, most = sum+m.Clients, min(fewest, m.Clients), max(most, m.Clients)
		}
	}
	after.ids = slices.Sorted(maps.Keys(ids))
	share := sum / (1 + len(ids))
	enough := share + share/10 + 1

	isUneven, hasBegun := most > 2*fewest && most-fewest >= minGap, before.uneven >= settleRounds
	if slices.Equal(before.ids, after.ids) && most > enough && (isUneven || hasBegun) {
		after.uneven = before.uneven + 1
	}
	if after.uneven < settleRounds || own <= enough {
		return after, 0
	}
	return after, min(1+(own-share)/excessPart, maxAsked)
}
