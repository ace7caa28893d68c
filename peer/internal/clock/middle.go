package clock

import (
	"cmp"
	"slices"
)

// reading is what a node knows about a wall clock. A clock is represented by the time that it would
// have shown when Clock.Elapsed was 0, in nanoseconds since 1970. That value stays the same while
// the clock only advances.
type reading struct {
	id     string // the node whose clock was read
	lo, hi int64  // bounds on the clock's value; they differ by the round-trip time of the request
	time   int64  // the cluster's time at that node, as of Elapsed 0; 0 if unknown
	at     int64  // Clock.Elapsed when the answer arrived
}

func (r reading) center() int64 { return r.lo + (r.hi-r.lo)/2 }

// nearestTo returns the time within the reading that is nearest to t.
func (r reading) nearestTo(t int64) int64 { return min(max(t, r.lo), r.hi) }

// distanceTo returns how far a time is outside of the reading.
func (r reading) distanceTo(t int64) int64 { return max(r.lo-t, t-r.hi, 0) }

// timeFor returns the cluster's time if r is the median clock. That is the node's own clock unless r
// proves it wrong, so a slow network does not shift the time of correct clocks. Otherwise it is the
// present time, corrected as little as r requires.
func (r reading) timeFor(own reading, present int64) int64 {
	if own.lo <= r.hi && r.lo <= own.hi {
		return own.nearestTo(present)
	}
	return r.nearestTo(present)
}

// middles sorts clocks, which must not be empty, and returns the lower and upper median. For an odd
// number they are the same.
func middles(clocks []reading) (lower, upper reading) {
	slices.SortFunc(clocks, func(a, b reading) int { return cmp.Compare(a.center(), b.center()) })
	return clocks[(len(clocks)-1)/2], clocks[len(clocks)/2]
}

// middleNear returns the median clock. If there are two medians, it returns the one nearer to t. Their
// mean would be wrong if either clock is wrong.
func middleNear(clocks []reading, t int64) reading {
	lower, upper := middles(clocks)
	if upper.distanceTo(t) < lower.distanceTo(t) {
		return upper
	}
	return lower
}

// firstMiddle returns the median clock for a cluster that has no time yet. If there are two medians, it
// returns the earlier one, unless that clock is before passed, a time known to be in the past. So after
// a short outage the correct clock wins, whether the other is ahead or behind.
func firstMiddle(clocks []reading, passed int64) reading {
	lower, upper := middles(clocks)
	if lower.hi < passed {
		return upper
	}
	return lower
}

// firstTime returns the cluster's time according to the member with the lowest id that has one, or 0.
// All nodes use this time to choose between two median clocks. So they choose the same clock, and keep
// it if the other one jumps.
func firstTime(clocks []reading) (t int64) {
	var first string
	for _, r := range clocks {
		if r.time != 0 && (t == 0 || r.id < first) {
			first, t = r.id, r.time
		}
	}
	return t
}
