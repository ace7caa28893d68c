package detector

import "time"

// A member with a narrow link or little processor time may take fewer writes than the cluster makes.
// Its queues then grow without limit, and look like an ever longer distance. So lag has a fixed
// limit in time, which no distance explains. Revisions would not do, since skips make them jump.

const (
	// DefaultLagTime is the default of Config.LagTime: twice the longest RTT of a connected quorum, and
	// half of the time for a request.
	DefaultLagTime = 2240 * time.Millisecond

	caughtUpShare = 8 // a node has caught up at this part of it, beyond the RTT
)

// lag says how far a node is behind.
type lag struct {
	applied int64 // the last seqn that it has applied, as far as this node knows
	time    int64 // since the next one was known to be applied elsewhere
	episode       // of lagging

	// That heartbeat came on the present link, and both nodes were members. An older report can make a
	// healthy member seem seconds behind.
	isCurrent bool
}

// Applied returns the last seqn that p has applied, as of its last heartbeat.
func (p *Peer) Applied() int64 { return p.lag.applied }

// Lag returns for how long p has lacked an entry that this node has applied, as of its last message.
// For this node, that is an entry that another one has reported.
func (p *Peer) Lag() int64 { return p.lag.time }

// IsLagging reports whether p's lag, or the queue on the link to it, has exceeded the limit, and p
// has not caught up since.
func (p *Peer) IsLagging() bool { return p.lag.active }

// staysBehind reports whether p has been lagging for longer than it takes to catch up after a pause.
func (p *Peer) staysBehind() bool { return p.lag.outlasts(p.d.lagTime, p.d.now) }

// QueueGrowth returns how much later than lately at best p answers now, although it is heard.
func (p *Peer) QueueGrowth() int64 {
	if !p.IsHeard() || !p.trips.enough() || p.isDeaf() {
		return 0
	}
	return p.queueTime() - p.trips.Base
}

// SetAnswersRarely says whether p may be of the first release, which answers a heartbeat only when it
// grants a read lease. Missing answers then show no queue.
func (p *Peer) SetAnswersRarely(rarely bool) { p.answersRarely = rarely }

// queueTime returns how long messages wait on the link to p and back, at least. A deaf member
// has a broken link and no queue, and may have a quorum of its own.
func (p *Peer) queueTime() int64 {
	if p.answersRarely || p.isDeaf() {
		return 0
	}
	return p.unansweredFor()
}

// HasReceived reports whether all that this node sent to p before a time has arrived, or is lost.
// If heartbeats do not measure that, it is true.
func (p *Peer) HasReceived(sentAt int64) bool {
	return p.answeredTo > sentAt || p.answersRarely || !p.isMember() || !p.d.self.isMember()
}

// AppliedBefore returns about the last seqn that this node had applied at a time.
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
