package detector

// CalmFills is the time, in fill times, after which a member that answers more quickly gets a
// better pace.
const CalmFills = 16

// LastingTime returns how long a state such as slow or distant has to last before this node acts on
// it: by default 2.2 s. A single wrong measurement expires in half of that time.
func (d *Detector) LastingTime() int64 { return 2 * CalmFills * d.fill }

// episode says whether a condition holds, and since when.
type episode struct {
	active bool
	begun  int64 // the present episode, or the last one
}

func (e *episode) set(active bool, now int64) {
	if active && !e.active {
		e.begun = now
	}
	e.active = active
}

// outlasts reports whether e has been active for longer than a limit.
func (e *episode) outlasts(limit, now int64) bool { return e.active && now-e.begun > limit }

// BusyBeatInterval returns the time between two heartbeats while there is work.
func (d *Detector) BusyBeatInterval() int64 { return d.fill / 4 }

func (d *Detector) idleBeatInterval() int64 { return 2 * d.BusyBeatInterval() }

// BeatInterval returns the time between two heartbeats.
func (d *Detector) BeatInterval() int64 {
	if d.idle || d.distant {
		return d.idleBeatInterval()
	}
	return d.BusyBeatInterval()
}

// OmittedBeats is the time, in busy intervals, for which other messages may stand in for heartbeats
// on a link with a high RTT. So a distant member still sends every fourth one, for the measurements
// and reports.
const OmittedBeats = 7

// SilenceLimit returns the time without a message after which p is silent. It is higher while
// heartbeats are rarer. A base RTT that distance does not explain comes from queues, whose jitter
// shows only when the traffic has a lull.
func (p *Peer) SilenceLimit() int64 {
	d := p.d
	queued := min(p.trips.Base-slowFills*d.fill, maxBaseRTT*d.fill)
	return d.fill + d.BeatInterval() - d.BusyBeatInterval() + max(d.extraSilence(), queued)
}

// Waits are the timeouts that are the same for all members.
type Waits struct {
	Repeat int64 // after which an unanswered message may be lost
	Round  int64 // that another member gets for a round of Paxos
	Answer int64 // for healthy members, before this node does something else
}

// Waits returns the present timeouts. They follow how long the answers of a quorum, and of all
// healthy members, may take.
func (d *Detector) Waits() Waits {
	rtt := max(d.network.longestRTT, d.farthest)
	return Waits{Repeat: max(d.fill/4, rtt/4*5), Round: max(d.fill/2, rtt/2*5), Answer: max(d.fill, rtt/2*5)}
}

// isRelayed reports whether p has a quorum, so that its entries arrive at least through other
// members. Just after p fell silent, their reports are too old to show that.
func (p *Peer) isRelayed() bool {
	return !p.partitioned.active && (p.IsHeard() || p.silence() > p.d.Waits().Answer)
}

// OwnerWait returns how long the log waits for an entry of p. A suspect member in another region
// gets a round trip more than fill, which is what a lost packet costs: a round that begins too early
// takes two.
//
// Behind a broken link this node cannot measure how far p is. So it leaves a far one to the members
// that hear it. Otherwise it would fill each of p's entries before that is relayed.
func (p *Peer) OwnerWait() int64 {
	switch {
	case p.isRelayed() && p.silence() > p.d.LastingTime() && p.Pace() > Quick && p != p.d.self:
		return max(p.d.Waits().Answer, maxBaseRTT*p.d.fill/2*5)
	case !p.IsSuspect() || p.isRelayed():
		return p.d.Waits().Answer
	case !p.linked:
		return p.d.fill
	}
	wait := p.d.fill + p.d.doubt()
	if p.HasHighRTT() {
		wait += p.cappedBaseRTT()
	}
	return wait
}

// isHeldUp reports whether this node is distant, and one lost packet can explain p's silence.
func (p *Peer) isHeldUp() bool {
	return p.d.distant && p.linked && !p.partitioned.active && p.silence() <= p.d.Waits().Answer
}

// deadFills is the silence, in fill times, after which a partitioned member has probably died.
const deadFills = 5

// SeemsDead reports whether p has probably died. A silence is not enough, since lost packets cause
// long ones on a long link. The other members must not hear p either.
func (p *Peer) SeemsDead() bool {
	return p.partitioned.active && !p.d.self.partitioned.active && p.silence() > deadFills*p.d.fill+p.d.doubt()
}
