package detector

// CalmFills is how long a member must answer more quickly before it gets a better pace. The unit is
// Config.Fill.
const CalmFills = 16

// LastingTime returns how long a state such as slow or distant has to last before this node acts on
// it: by default 2.2 s. A single wrong measurement expires in half of that time.
func (d *Detector) LastingTime() int64 { return 2 * CalmFills * d.fill }

// episode says whether a condition holds, and since when.
type episode struct {
	active bool
	begun  int64 // when the condition last became true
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

// OmittedBeats is the time, in units of BusyBeatInterval, for which other messages may stand in for
// heartbeats on a link with a high RTT. So a distant member still sends every fourth heartbeat, for the
// measurements and reports.
const OmittedBeats = 7

// SilenceLimit returns the time without a message after which p is silent. It is higher while heartbeats
// are rarer. It is also higher if p's base RTT is more than distance explains: such an RTT comes from
// queues, whose jitter can be measured only during a lull in the traffic.
func (p *Peer) SilenceLimit() int64 {
	d := p.d
	queued := min(p.trips.Base-slowFills*d.fill, maxBaseRTT*d.fill)
	return d.fill + d.BeatInterval() - d.BusyBeatInterval() + max(d.extraSilence(), queued)
}

// Waits are the timeouts that are the same for all members.
type Waits struct {
	Repeat int64 // how long to wait for an answer before repeating a message
	Round  int64 // how long another member may take for a round of Paxos
	Answer int64 // how long to wait for a healthy member before acting without it
}

// Waits returns the current timeouts. They grow with the recent RTTs of the fastest quorum, and with the
// base RTT of the farthest member that this node waits for.
func (d *Detector) Waits() Waits {
	rtt := max(d.network.longestRTT, d.farthest)
	return Waits{Repeat: max(d.fill/4, rtt/4*5), Round: max(d.fill/2, rtt/2*5), Answer: max(d.fill, rtt/2*5)}
}

// isRelayed reports whether p is connected to a quorum, so that its entries reach this node at least
// through other members. It returns false just after p fell silent, because the other members' reports
// about p may then be outdated.
func (p *Peer) isRelayed() bool {
	return !p.partitioned.active && (p.IsHeard() || p.silence() > p.d.Waits().Answer)
}

// IsOnlyRelayed reports whether p is connected to a quorum, but this node has not heard it for
// LastingTime. This node then cannot measure how long p's messages take. The other members' paces do not
// show that delay: p is not far for a member whose nearest quorum needs it.
func (p *Peer) IsOnlyRelayed() bool {
	return p != p.d.self && p.isRelayed() && p.silence() > p.d.LastingTime()
}

// OwnerWait returns how long to wait for an entry that p owns before filling it. A suspect member in
// another region that is still linked, and whose entries are not relayed, gets at least Config.Fill
// plus one round trip, which is what a lost packet costs. Filling too early would cost two round
// trips.
//
// If p is only relayed, this node waits long enough to leave the filling to the members that hear p.
// Otherwise it could fill each of p's entries before p's nomination has reached anybody.
func (p *Peer) OwnerWait() int64 {
	switch {
	case p.IsOnlyRelayed():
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

// isHeldUp reports whether one lost packet can explain p's silence. It is always false if this node's
// nearest quorum is in its own region.
func (p *Peer) isHeldUp() bool {
	return p.d.distant && p.linked && !p.partitioned.active && p.silence() <= p.d.Waits().Answer
}

// deadFills is the silence, in units of Config.Fill, after which a partitioned member has probably died.
const deadFills = 5

// SeemsDead reports whether p has probably died. A silence is not enough, since lost packets cause
// long ones on a long link. The other members must not hear p either.
func (p *Peer) SeemsDead() bool {
	return p.partitioned.active && !p.d.self.partitioned.active && p.silence() > deadFills*p.d.fill+p.d.doubt()
}
