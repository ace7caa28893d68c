package detector

import (
	"cmp"
	"slices"
)

// RTT is how long a member takes to answer a heartbeat. It is zero before the first answer.
type RTT struct {
	Usual int64 // the median, which one long pause does not change
	Base  int64 // the minimum
}

// roundTrips are the latest times from a heartbeat to its answer.
type roundTrips struct {
	last    [16]int64 // a ring buffer of the latest times
	count   int       // how many times were ever added
	RTT               // the median and minimum of the ring buffer
	longest int64     // the maximum of the ring buffer
}

func (t *roundTrips) add(took int64) {
	t.last[t.count%len(t.last)] = took
	t.count++

	sorted := t.last
	n := min(t.count, len(sorted))
	slices.Sort(sorted[:n])
	t.RTT, t.longest = RTT{Usual: sorted[n/2], Base: sorted[0]}, sorted[n-1]
}

// enough reports whether there are enough times to judge by.
func (t *roundTrips) enough() bool { return t.count >= len(t.last)/2 }

// longestOfLast returns the longest of the last n times. At least n must have been added.
func (t *roundTrips) longestOfLast(n int) (longest int64) {
	for i := t.count - n; i < t.count; i++ {
		longest = max(longest, t.last[i%len(t.last)])
	}
	return longest
}

// RTT returns how long p takes to answer.
func (p *Peer) RTT() RTT { return p.trips.RTT }

// HasHighRTT reports whether the link to p is one between regions.
func (p *Peer) HasHighRTT() bool { return p.d.isHighRTT(p.trips.Base) }

// IsNearerThan reports whether p's base RTT is known, and clearly lower than q's.
func (p *Peer) IsNearerThan(q *Peer) bool {
	return p.trips.enough() && p.trips.Base+p.trips.Base/16 < q.trips.Base
}

// highRTT sets the base RTT above which a link counts as one between regions: Config.Fill/highRTT, by
// default 9 ms.
const highRTT = 8

func (d *Detector) isHighRTT(base int64) bool { return base > min(d.fill, int64(DefaultFill))/highRTT }

// IsDistant reports whether this node's nearest quorum is in another region.
func (d *Detector) IsDistant() bool { return d.distant }

// maxBaseRTT caps the base RTT of a single member when timeouts are computed from it. The unit is
// Config.Fill.
const maxBaseRTT = 8

func (p *Peer) cappedBaseRTT() int64 { return min(p.trips.Base, maxBaseRTT*p.d.fill) }

// judgeDistances finds the nearest quorum and the farthest member, and reports whether a quorum has
// been measured. A busy machine can make an RTT look high for a moment, so a member that was near
// becomes distant only after LastingTime.
func (d *Detector) judgeDistances() (measured bool) {
	d.nearest, measured = d.findNearestQuorum()
	if measured {
		if !d.isHighRTT(d.nearest.Base) {
			d.nearAt = d.now
		}
		d.distant = d.nearAt == 0 || d.now-d.nearAt > d.LastingTime()
	}

	d.farthest = 0
	for _, p := range d.peers {
		if p.rating.pace < Slow || p.cappedBaseRTT() < p.distance {
			p.distance = p.cappedBaseRTT()
		}
		if p.isMember() && p.IsHeard() && !p.IsLagging() && !p.sick {
			d.farthest = max(d.farthest, p.distance)
		}
	}
	return measured
}

// findNearestQuorum returns the RTT of the slowest member in this node's fastest quorum, judged by
// median RTTs. It returns false if this node is a follower or the only member, or too few members are
// measured.
func (d *Detector) findNearestQuorum() (RTT, bool) {
	g := d.groups[0]
	others := g.quorum() - 1
	if !slices.Contains(g.members, d.self) || others == 0 {
		return RTT{}, false
	}

	var buf [MaxMembers]RTT
	times := buf[:0]
	for _, p := range g.members {
		if p.trips.enough() && p.IsHeard() {
			times = append(times, p.trips.RTT)
		}
	}

	if len(times) < others {
		return RTT{}, false
	}
	slices.SortFunc(times, func(a, b RTT) int { return cmp.Compare(a.Usual, b.Usual) })
	return times[others-1], true
}
