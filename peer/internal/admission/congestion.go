package admission

import (
	"time"

	"github.com/ha/doozer/consensus"
)

// The window follows the quorum. This file handles two effects of full links that it does not see. Both
// rules apply only while a node has a backlog: writes that wait for the window.
//
//   - TCP gives each connection the same part of a link, so a few uploads leave little to the members.
//     The node then reads writes only as quickly as it answers them. Otherwise it reads ahead, and
//     finds the renewals behind them.
//   - The link to a member outside the quorum never gets the time to work off its queue, for which
//     that member's clients wait. That may be another node's link, so the member's lag counts too. The
//     node then pauses its large writes. Once its open ones have ended, it idles for at most half of the
//     time, so that a weak member does not set the pace.

const (
	noticedQueue   = consensus.DefaultFill  // a round trip beyond the distance, which consensus can take for jitter
	congestedQueue = 150 * time.Millisecond // a round trip beyond twice the distance
	stragglerQueue = 400 * time.Millisecond // a round trip beyond that of the quorum and the distance
	stragglerPause = 500 * time.Millisecond
	congestionEcho = 5 * time.Second // for which the measurements of consensus still show a congestion
)

// RoundTrips are those to the other members.
type RoundTrips struct {
	Distance             time.Duration // to the farthest one, when its link began
	Quorum, Slowest, Lag time.Duration // see consensus.Machine.RoundTrips
}

// congestion says what a node does about full links.
type congestion struct {
	slowsUploads, pauses bool
	queuedAt, pausedAt   int64 // the last time with a noticedQueue, and the beginning of the last pause; 0: never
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

// wasRecent reports whether this node's writes explain a slow network.
func (c *congestion) wasRecent(now int64) bool {
	return c.queuedAt > 0 && now-c.queuedAt < int64(congestionEcho)
}
