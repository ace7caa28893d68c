package detector

import "slices"

// A write needs the skips of the owners below it, and the votes of members with a read lease. So one
// slow or distant member could delay all writes. Therefore each member compares the RTTs of the others
// with that of its nearest quorum, and reports the paces in its heartbeats. The highest pace counts,
// except that the rating Slow is ignored if more members rate its sender Slow than the rated member.
//
// A pace rises after four measurements in a row, and falls when no measurement has confirmed it for 16
// times fill. A full load of writes can give a healthy member the pace Slow. That ends with the load, so
// then three prompt answers in a row make it quick again: see hasRecovered.

// Pace says how soon a member answers. Above Quick the member is far, and the value says why. Each
// value has the effects of the ones before it.
type Pace uint8

// The paces. Heartbeats carry these numbers.
const (
	Quick   Pace = iota // the member answers about as soon as the nearest quorum
	Far                 // the member's base RTT is higher than the quorum's; it skips ahead of use
	Awaited             // the member is far, and a writer would wait for its vote; it gets no read lease
	Slow                // the member answers later than its base RTT explains: see IsSlow
)

// Paces has the paces of a list of members, as two bits for each.
type Paces struct{ Low, High int64 }

func (s Paces) of(i int) Pace {
	if i < 0 {
		return Quick
	}
	return Pace(s.Low>>i&1 | s.High>>i&1<<1)
}

func (s Paces) with(i int, p Pace) Paces {
	return Paces{Low: s.Low | int64(p&1)<<i, High: s.High | int64(p>>1)<<i}
}

// Pace returns how promptly p answers: the worst rating that a healthy member reports for p.
func (p *Peer) Pace() Pace { return p.pace }

// PaceOf returns how promptly q answers p, according to p's last heartbeat, or to this node's
// measurements if p is this node. It returns Quick if p is sick, because p's own stalls make the others
// look slow. Otherwise it returns Slow if q is sick. If neither is sick and p is silent, it returns
// Quick.
func (p *Peer) PaceOf(q *Peer) Pace {
	switch {
	case p.sick:
		return Quick
	case q.sick:
		return Slow
	case !p.IsHeard():
		return Quick
	case p == p.d.self:
		return q.rating.pace
	}
	return p.report.Paces.of(slices.Index(p.report.Hears, q.id))
}

// AwaitedBy returns how many members rate p as far or slow, compared with their nearest quorum.
func (p *Peer) AwaitedBy() int { return p.awaitedBy }

// IsOutlying reports whether a majority of the members rate p as far or slow, compared with their
// nearest quorum.
func (p *Peer) IsOutlying() bool { return p.outlying }

// MayBeFar reports whether p is rated as far or slow, or has answered too few heartbeats to tell.
func (p *Peer) MayBeFar() bool {
	isNew := p.trips.count < len(p.trips.last) && !p.d.preferReads
	return isNew || p.rating.pace > Quick || p.outlying
}

// IsSlow reports whether p is sick, or its pace has been Slow for so long that this was measured
// more than once. A busy machine can give a healthy member that pace for a moment.
func (p *Peer) IsSlow() bool { return p.sick || p.slowPace.outlasts(p.d.LastingTime(), p.d.now) }

// Load describes the recent writes.
type Load struct {
	Writing    bool  // this node writes more often than an idle node, which writes only its pulse
	QuietBeats int   // heartbeats in a row with far fewer writes than there were lately
	Applied    int64 // the last seqn that this node has applied
	Newest     int64 // the highest seqn that a node has applied
}

// paceMargin sets how late an answer may be and still count as prompt: Config.Fill/paceMargin, by
// default 2 ms.
const paceMargin = 32

// Judge reassesses the network and each peer from the measurements, for example whether the peer is
// lagging, slow or sick. Call it after ReviewHearing, each time before this node sends its heartbeats.
func (d *Detector) Judge(load Load) {
	d.measureNetwork()
	d.judgeLags(load.Applied, load.Newest)
	measured := d.judgeDistances()
	for _, p := range d.peers {
		if p != d.self {
			d.ratePeer(p, measured, load)
		}
	}

	d.reviewComplaints()
	d.composeReport()
	d.updateLiveness()
	for _, p := range d.peers {
		p.slowPace.set(p.pace == Slow, d.now)
	}
}

// ratePeer compares p with the nearest quorum, if that has been measured.
func (d *Detector) ratePeer(p *Peer, measured bool, load Load) {
	margin := min(d.fill, int64(DefaultFill))/paceMargin + d.doubt()
	pace := Quick
	if measured && p.trips.enough() && p.isMember() {
		pace = compareRTTs(p.trips.RTT, d.nearest, margin)
	}

	switch {
	case pace == Far && d.preferReads:
		pace = Quick
	case pace == Far && load.Writing:
		pace = Awaited
	}
	if p.hasRecovered(load, d.nearest.Base+margin) {
		pace, p.rating.pace = Quick, Quick
	}
	p.rating.update(pace, d.now, CalmFills*d.fill)
}

// compareRTTs rates a member by comparing its RTT x with that of the nearest quorum. margin is an
// additional tolerance, in nanoseconds.
func compareRTTs(x, nearest RTT, margin int64) Pace {
	limit := nearest.Usual + nearest.Usual/8 + margin
	switch {
	case x.Usual <= limit:
		return Quick
	case x.Base <= limit, x.Usual-x.Base > 2*(nearest.Usual-nearest.Base)+2*margin:
		return Slow
	}
	return Far
}

const (
	promptInRow = 3
	// maxRetests limits how often hasRecovered tests a slow member, since even a member that really is
	// slow sometimes answers promptly.
	maxRetests = 8
)

// hasRecovered reports whether a write load has just ended, and p's latest answers each took at most
// limit. It ignores p's median RTT, which still reflects the load. Each call of Judge calls it once for
// p.
func (p *Peer) hasRecovered(load Load, limit int64) bool {
	r := &p.rating
	if r.pace != Slow {
		r.retests = 0
	}
	if load.QuietBeats < promptInRow || r.retests >= maxRetests || !p.trips.enough() {
		return false
	}
	r.retests++
	return p.trips.longestOfLast(promptInRow) <= limit
}

// rating is a member's pace by this node's measurements.
type rating struct {
	pace    Pace
	at      int64 // when a measurement last confirmed pace
	late    int   // how many measurements in a row have shown a slower pace
	retests int   // how often hasRecovered has tested the member since it became slow
}

// lateInRow is how many consecutive measurements must show a slower pace before a member's rating gets
// worse. Fewer could mislead, since they may compare times from before and after a change of the
// network.
const lateInRow = 4

// update records a measured pace. A slower pace takes effect after lateInRow measurements in a row. A
// quicker pace takes effect once no measurement has confirmed the current pace for the duration calm.
func (r *rating) update(pace Pace, now, calm int64) {
	if pace > r.pace {
		r.late++
	} else {
		r.late = 0
	}
	switch {
	case pace > r.pace && r.late < lateInRow:
	case pace < r.pace && now-r.at <= calm:
	default:
		r.pace, r.at, r.late = pace, now, 0
	}
}

// updatePaces sets each member's pace to the highest one that this node, or a member that it hears,
// reports. A slow member cannot measure the others, because its own stalls make them look slow. So p's
// report that q is Slow counts only if at least as many members call q Slow as call p Slow.
func (g *Group) updatePaces() {
	var slowFor [MaxMembers]int
	for i, q := range g.members {
		q.awaitedBy = 0
		for _, p := range g.members {
			switch p.PaceOf(q) {
			case Slow:
				slowFor[i]++
				fallthrough
			case Far, Awaited:
				q.awaitedBy++
			}
		}
		q.outlying = g.callsOutlying(q)
	}

	for i, q := range g.members {
		q.pace = Quick
		for k, p := range g.members {
			if pace := p.PaceOf(q); pace < Slow || slowFor[k] <= slowFor[i] {
				q.pace = max(q.pace, pace)
			}
		}
	}
}

// callsOutlying reports whether a majority of g says that q is not quick. One lost packet can silence a
// distant member for longer than fill, which must not change the result. So a member's last report
// counts until the member is partitioned, and a member that is sick or does not hear q counts as voting
// for the previous result.
func (g *Group) callsOutlying(q *Peer) bool {
	votes := 0
	for _, p := range g.members {
		says := q.rating.pace > Quick
		if p != p.d.self {
			i := slices.Index(p.report.Hears, q.id)
			says = p.linked && (p.report.Paces.of(i) > Quick || (i < 0 && q.outlying))
		}
		if p.sick {
			says = q.outlying
		}
		if says && p != q && !p.partitioned.active {
			votes++
		}
	}
	return votes >= g.quorum()
}
