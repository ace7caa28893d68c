// Package balance spreads clients over the members again, as after a rolling restart, which leaves the
// last member empty. Otherwise the next failure would hit more clients than necessary.
//
// In each round a member counts its clients, and sends the number to the other members. rule.go decides
// how many clients it asks to move, and balancer.go which ones. The request to move is called the hint,
// and is attached to an answer. A client that is asked chooses any other near node, so it may land at a
// full one. It may also ignore the hint. Both only take more rounds, since each round begins with the
// real numbers.
//
// A client is a connection here. A program that uses HTTP can have several.
package balance

import (
	"maps"
	"slices"
	"time"
)

// Round is how often a member decides whether to ask clients to move to other members.
const Round = 5 * time.Second

const (
	// nearTrip is the longest round-trip time to another member at which clients would still move there.
	nearTrip = 6 * time.Millisecond

	// staleAfter is the age at which a member's reported client count is ignored.
	staleAfter = 2 * Round

	// settleRounds is for how many rounds the same members must have uneven client counts before any
	// client is moved. A rolling restart or a recovery moves clients anyway, and needs the processors for
	// those handshakes.
	settleRounds = int(time.Minute / Round)

	// minGap is the smallest difference between two members' client counts that justifies moving clients.
	minGap = 8

	// In each round, a member asks 1/excessPart of its excess clients to move, because the counts show a
	// move only some rounds later. maxAsked limits the handshakes that a member causes in a round.
	excessPart = 8
	maxAsked   = 100
)

// Member is what a node knows about another member. A member that is leaving sends no client counts.
type Member struct {
	ID        string
	Clients   int
	Age       time.Duration // the time since the member reported Clients
	RoundTrip time.Duration
	IsHealthy bool
}

func (m Member) takesClients() bool {
	return m.IsHealthy && m.Age < staleAfter && m.RoundTrip <= nearTrip
}

// trend records for how many rounds the clients have been spread unevenly over the same members.
type trend struct {
	ids    []string // the sorted ids of the other members that can take clients
	uneven int      // consecutive rounds with uneven client counts
}

// decide returns how many of its own clients a member asks to move in this round.
//
// Moves begin when one member has had over twice the clients of another for settleRounds. They end when
// all are within a tenth of their share. The distance between both limits keeps chance differences from
// moving any client.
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
