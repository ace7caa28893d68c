package admission

import (
	"time"

	"github.com/ha/doozer/consensus"
)

// The in-flight limit adapts to the speed of the fastest quorum. This file handles two effects of
// saturated links that the in-flight limit does not detect. Both rules apply only while a node has a
// backlog: writes that wait for the in-flight limit.
//
//   - TCP gives each connection an equal share of a link, so a few clients' uploads leave little
//     bandwidth to the members. The node then reads writes only as quickly as it answers them. At other
//     times it reads ahead, to find the session renewals behind the writes.
//   - The link to a member outside the quorum never gets the time to drain its queue, which delays that
//     member's clients. The saturated link may be another node's, so the member's lag counts too. The
//     node then pauses its large writes. Once its open large writes have ended, it idles for at most
//     half of the time, so that a weak member does not set the pace.

const (
	// noticedQueue is the queueing delay (round trip minus RoundTrips.Distance) above which consensus can
	// mistake congestion for jitter.
	noticedQueue = consensus.DefaultFill
	// congestedQueue is how far a round trip may exceed twice RoundTrips.Distance before the node slows
	// down uploads.
	congestedQueue = 150 * time.Millisecond
	// stragglerQueue is how far a member's round trip or lag may exceed both RoundTrips.Quorum and
	// RoundTrips.Distance before the node pauses its large writes.
	stragglerQueue = 400 * time.Millisecond
	stragglerPause = 500 * time.Millisecond
	// congestionEcho is how long a past congestion still shows in the measurements of consensus.
	congestionEcho = 5 * time.Second
)

// RoundTrips holds the round-trip times to the other members.
type RoundTrips struct {
	Distance time.Duration // to the farthest member, measured when its link was set up
	// Quorum is the median round trip to the nearest quorum, Slowest the current round trip to the
	// slowest member, and Lag the longest lag among the members that keep up: see
	// consensus.Machine.RoundTrips.
	Quorum, Slowest, Lag time.Duration
}

// congestion holds a node's response to saturated network links: whether it slows down its clients'
// uploads, and whether it pauses its large writes.
type congestion struct {
	slowsUploads, pauses bool
	// queuedAt is the last time at which the queueing delay exceeded noticedQueue. pausedAt is when the
	// last pause began. 0 means never.
	queuedAt, pausedAt int64
}

func (c *congestion) update(now int64, hasBacklog, hasOpen bool, trips RoundTrips) {
	if c.pauses && hasOpen { // a huge write can fill the links for longer than a pause
		c.pausedAt = now
	}
	c.slowsUploads = hasBacklog && trips.Slowest > 2*trips.Distance+congestedQueue
	if hasBacklog && trips.Slowest > trips.Distance+noticedQueue {
		c.queuedAt = now
	}
	straggles := hasBacklog && max(trips.Slowest, trips.Lag) > max(trips.Quorum, trips.Distance)+stragglerQueue
	if straggles && now-c.pausedAt >= int64(2*stragglerPause) {
		c.pausedAt = now
	}
	c.pauses = straggles && now-c.pausedAt < int64(stragglerPause)
}

// wasRecent reports whether this node's writes have congested the links within the last congestionEcho.
// A slow network may then be the node's own doing.
func (c *congestion) wasRecent(now int64) bool {
	return c.queuedAt > 0 && now-c.queuedAt < int64(congestionEcho)
}
