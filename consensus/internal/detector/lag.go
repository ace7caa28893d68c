package detector

import "time"

// A member with a narrow link or little processor time may be unable to keep up with the cluster's
// writes. Its queues then grow without limit, which looks like an ever longer distance. So lag has a
// fixed time limit, higher than any distance explains. A limit in revisions would not work, since skips
// make revisions jump.

const (
	// DefaultLagTime is the default of Config.LagTime: twice the longest RTT of a connected quorum, and
	// half of the request timeout.
	DefaultLagTime = 2240 * time.Millisecond

	caughtUpShare = 8 // a node has caught up when its lag is at most its RTT + LagTime/caughtUpShare
)

// lag says how far a node is behind.
type lag struct {
	applied int64 // the last seqn that the node is known to have applied
	time    int64 // how long the node has lacked an entry that another node is known to have applied
	episode       // whether the node is lagging, and since when

	// isCurrent is true if the heartbeat that reported applied came on the current link, while both nodes
	// were members. An older report can make a healthy member seem seconds behind.
	isCurrent bool
}

// Applied returns the last seqn that p has applied, as of its last heartbeat.
func (p *Peer) Applied() int64 { return p.lag.applied }

// Lag returns for how long p has lacked an entry that this node has applied, as of its last message. If
// p is this node, the lag refers to an entry that another node has applied.
func (p *Peer) Lag() int64 { return p.lag.time }

// IsLagging reports whether p's lag, or the queue on the link to it, has exceeded the limit, and p
// has not caught up since.
func (p *Peer) IsLagging() bool { return p.lag.active }

// staysBehind reports whether p has been lagging for longer than it takes to catch up after a pause.
func (p *Peer) staysBehind() bool { return p.lag.outlasts(p.d.lagTime, p.d.now) }

// QueueGrowth estimates the queueing delay on the link to p: the age of the oldest unanswered heartbeat,
// less the base RTT. It returns 0 if p is silent, deaf or not yet measured.
func (p *Peer) QueueGrowth() int64 {
	if !p.IsHeard() || !p.trips.enough() || p.isDeaf() {
		return 0
	}
	return p.queueTime() - p.trips.Base
}

// queueTime returns a lower bound on how long a message to p and its answer currently take. It returns 0
// for a deaf member, whose answers are missing because of a broken link rather than a queue, and which
// may have a quorum without this node.
func (p *Peer) queueTime() int64 {
	if p.isDeaf() {
		return 0
	}
	return p.unansweredFor()
}

// HasReceived reports whether everything that this node sent to p before sentAt has arrived or is lost,
// because p has answered a later heartbeat. It also returns true if p is not expected to answer each
// heartbeat.
func (p *Peer) HasReceived(sentAt int64) bool {
	return p.answeredTo > sentAt || !p.isMember() || !p.d.self.isMember()
}

// AppliedBefore returns approximately the last seqn that this node had applied at time t.
func (d *Detector) AppliedBefore(t int64) int64 { return d.ownLog.seqnAt(t) }

// judgeLags updates the lag of all nodes. Another member is compared with this node's own log, so
// this node can always send what a lagging member lacks.
func (d *Detector) judgeLags(applied, newest int64) {
	d.self.lag.applied = applied
	d.ownLog.add(applied, d.now)
	d.newestLog.add(newest, d.now)
	limit := d.lagTime + 2*d.network.longestRTT

	own := &d.self.lag
	own.time = 0
	if newest > own.applied {
		own.time = d.newestLog.ageOfNext(own.applied, d.now)
	}
	own.update(d.now, own.time > limit, own.time <= d.lagTime/caughtUpShare)

	wasPaused := d.now-d.pausedAt < d.fill // newer heartbeats may still be unread
	for _, p := range d.peers {
		if p == d.self || !p.IsHeard() || p.lag.applied == 0 {
			continue
		}
		p.lag.time = d.ownLog.ageOfNext(p.lag.applied, d.now)
		queued := p.queueTime()
		isMeasured := p.isMember() && d.self.isMember()
		exceeds := max(p.lag.time, queued) > limit && !wasPaused && p.lag.isCurrent
		caughtUp := p.lag.time <= p.trips.Usual+d.lagTime/caughtUpShare && queued <= limit/2
		p.lag.update(d.now, exceeds, caughtUp || !isMeasured)
	}
}

func (l *lag) update(now int64, exceeds, caughtUp bool) {
	l.set((exceeds || l.active) && !caughtUp, now)
}
