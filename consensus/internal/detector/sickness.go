package detector

import (
	"cmp"
	"slices"
)

// A member that stalls for a fifth of the time has a healthy median, and still sets the p99 of all
// writes. So each member adds up the time for which it waited for late answers of each other one.
// It complains about a member that costs far more of that time than its most prompt quorum does. A
// member is sick while a quorum complains about it, since one complaint may come from a bad link.
// Within the last 9 s, a new complaint needs
//
//	late(member) > lateFactor*late(quorum) + lostPackets*baseRTT + fill
//
// late(member) leaves out delays behind large values that the member was sending, while late(quorum)
// includes them. Otherwise, when all links are full, a member that sends no such values would stand out.
//
// The member must also have been late repeatedly. Half of the limit renews a complaint. A member that
// keeps lagging gets complaints too. Only an answer adds late time, so a dead member is not sick, and
// a restarted one has a new id. The rule also misses a member that the quorum needs, one whose stalls
// are more than 9 s apart, and one whose stalls are too short for a quorum in other regions to
// measure.

const (
	// latePeriods is the number of periods for which late time is kept. Each lasts CalmFills*Config.Fill,
	// which by default makes 9 s in all.
	latePeriods = 8
	lateFactor  = 4 // a member's total lateness may be this many times that of the most prompt quorum
	// lostPackets is the additional late time, in base RTTs, that a member is allowed, since even a
	// healthy long link sometimes loses a packet.
	lostPackets = 8

	// A complaint ends when the member has not been found late for a while, called the clean time. That
	// time doubles with each relapse, within these limits, whose unit is Config.Fill.
	minCleanFills = 288 // 20 s
	maxCleanFills = 16 * minCleanFills
)

// lateTime is the time for which a member was late, in each of the recent periods.
type lateTime struct {
	periods   [latePeriods]int64 // the current period comes first
	countedTo int64              // lateness up to this time is counted, so overlaps count once

	excused   [latePeriods]int64 // the lateness that periods leaves out: see Peer.ExcuseDelay
	excusedTo int64              // lateness up to this time is excused
}

// addAnswer records an answer that arrives now. If it is overdue, the delay is added to the current
// period, except for any part that was already added.
func (t *lateTime) addAnswer(due, now int64) {
	if due < now {
		from := max(due, t.countedTo)
		excused := max(0, t.excusedTo-from)
		t.periods[0] += now - from - excused
		t.excused[0] += excused
		t.countedTo = now
	}
}

func (t *lateTime) beginPeriod() {
	copy(t.periods[1:], t.periods[:])
	copy(t.excused[1:], t.excused[:])
	t.periods[0], t.excused[0] = 0, 0
}

func (t *lateTime) total() (sum int64) {
	for _, late := range t.periods {
		sum += late
	}
	return sum
}

func (t *lateTime) totalWithExcused() int64 {
	sum := t.total()
	for _, late := range t.excused {
		sum += late
	}
	return sum
}

// repeated returns the total lateness without the worst two consecutive periods. That leaves out a
// single pause and the backlog after it, so what remains shows repeated lateness.
func (t *lateTime) repeated() int64 {
	var worst int64
	for i := 1; i < latePeriods; i++ {
		worst = max(worst, t.periods[i-1]+t.periods[i])
	}
	return t.total() - worst
}

// complaint is this node's memory that a member was repeatedly late.
type complaint struct {
	renewedAt int64 // when the member was last found late
	cleanTime int64 // how long the complaint lasts after renewedAt
}

func (c *complaint) lasts(now int64) bool { return now < c.renewedAt+c.cleanTime }

func (c *complaint) renew(now, fill int64) {
	switch wellFor := now - c.renewedAt - c.cleanTime; {
	case c.cleanTime == 0 || wellFor > maxCleanFills*fill:
		c.cleanTime = minCleanFills * fill
	case wellFor >= 0:
		c.cleanTime = min(2*c.cleanTime, maxCleanFills*fill)
	}
	c.renewedAt = now
}

// IsSick reports whether a quorum of the members finds that p repeatedly answers late.
func (p *Peer) IsSick() bool { return p.sick }

// IsWeak reports whether p is sick, or has been lagging for longer than Config.LagTime. A node can
// detect its own lagging even while the others' complaints are still queued on its link.
func (p *Peer) IsWeak() bool { return p.sick || p.staysBehind() }

// NoteSyncs records that n further syncs of this node's journal took the given total time. Any time
// beyond n*Config.Fill is added to the lateness by which a member is judged sick. Other members cannot
// measure it, so heartbeats report it.
func (d *Detector) NoteSyncs(n, took int64) { d.lateSyncs += max(0, took-n*d.fill) }

// ExcuseDelay says that until now p's answers were queued behind large values that p was sending. Such a
// delay comes from load: it affects p's pace, but is not added to the lateness by which p is judged
// sick.
func (p *Peer) ExcuseDelay() { p.late.excusedTo = p.d.now }

// answerDue returns the time after which p's answer to a heartbeat sent at sentAt is late.
func (p *Peer) answerDue(sentAt int64) int64 {
	return sentAt + p.trips.Base + p.trips.Base/8 + p.d.fill/paceMargin
}

// reviewComplaints starts or renews this node's complaints about members that answer late. Each member
// has an allowance of lateness, derived from its base RTT and from the lateness of the most prompt
// quorum. It may exceed the allowance by about 1 % of the time, since more would raise the p99 latency
// of writes. To rule out a single pause, a quarter of that limit must be exceeded even without the worst
// pause. The limits are halved while a complaint lasts, so that a member near them does not flap.
func (d *Detector) reviewComplaints() {
	if d.now-d.periodBegun >= CalmFills*d.fill {
		d.periodBegun = d.now
		for _, p := range d.peers {
			p.late.beginPeriod()
			if d.now-p.since <= d.LastingTime() {
				p.late = lateTime{} // p or this node has just started, and is still catching up
			}
		}
	}

	usual, ok := d.lateTimeOfQuorum()
	if !ok {
		return
	}
	for _, p := range d.groups[0].members {
		excused, least := lostPackets*p.trips.Base+lateFactor*usual, d.fill
		if p.complaint.lasts(d.now) {
			excused, least = excused/2, least/2
		}
		if p.late.total()-excused > least && p.late.repeated()-excused > least/4 {
			p.complaint.renew(d.now, d.fill)
		}
	}
}

// lateTimeOfQuorum returns the total recent lateness of the worst member in this node's most prompt
// quorum, including its excused delays.
func (d *Detector) lateTimeOfQuorum() (late int64, ok bool) {
	var buf [MaxMembers]int64
	times, g := buf[:0], d.groups[0]
	for _, p := range g.members {
		if p.trips.enough() && !p.IsSuspect() {
			times = append(times, p.late.totalWithExcused())
		}
	}

	others := g.quorum() - 1
	if others == 0 || len(times) < others {
		return 0, false
	}
	slices.Sort(times)
	return times[others-1], true
}

// listComplaints returns the members about which this node complains, in the order of their ids.
// They are at most a minority: the latest complaints replace older ones.
func (d *Detector) listComplaints() (ids []string) {
	var late []*Peer
	g := d.groups[0]
	for _, p := range g.members {
		if p.complaint.lasts(d.now) || (p != d.self && p.staysBehind()) {
			late = append(late, p)
		}
	}

	slices.SortStableFunc(late, func(p, q *Peer) int { return cmp.Compare(q.complaint.renewedAt, p.complaint.renewedAt) })
	for _, p := range late[:min(len(late), g.minority())] {
		ids = append(ids, p.id)
	}
	slices.Sort(ids)
	return ids
}

// updateSickness marks as sick the members about which a quorum complains, but never more than a
// minority. The last report of a silent member counts until it seems dead, since a sick node often hears
// no other one.
func (d *Detector) updateSickness() {
	g, found := d.groups[0], 0
	for _, q := range g.members {
		complaints := 0
		for _, p := range g.members {
			if p.complainsOf(q) {
				complaints++
			}
		}
		q.sick = complaints >= g.quorum() && found < g.minority()
		if q.sick {
			found++
		}
	}
}

func (p *Peer) complainsOf(q *Peer) bool {
	if p == p.d.self {
		return slices.Contains(p.d.own.Complaints, q.id)
	}
	return p.linked && slices.Contains(p.report.Complaints, q.id) && !p.SeemsDead()
}
