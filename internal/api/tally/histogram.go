package tally

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// The first bucket of a Histogram holds durations of up to 10 µs. The bound of each further bucket
// is twice as high. The last bucket holds all durations above 10.5 s.
const (
	firstBound = 10 * time.Microsecond
	bounds     = 21
)

// Bounds returns the longest durations in the buckets, in ascending order. The last bucket has no
// bound.
func Bounds() []time.Duration {
	all := make([]time.Duration, bounds)
	for i := range all {
		all[i] = firstBound << i
	}
	return all
}

// Histogram counts durations. Its methods may be called from any goroutine.
type Histogram struct {
	counts [bounds + 1]atomic.Int64
	sum    atomic.Int64 // nanoseconds
}

// Add counts the duration d n times.
func (h *Histogram) Add(d time.Duration, n int) {
	d = max(d, 0)
	h.counts[bucketOf(d)].Add(int64(n))
	h.sum.Add(int64(d) * int64(n))
}

func bucketOf(d time.Duration) int {
	if d <= firstBound {
		return 0
	}
	return min(bits.Len64(uint64((d-1)/firstBound)), bounds)
}

// Load returns the durations that were counted so far.
func (h *Histogram) Load() Times {
	t := Times{Sum: time.Duration(h.sum.Load())}
	for i := range h.counts {
		t.Counts[i] = h.counts[i].Load()
	}
	return t
}

// Times holds the durations that a histogram has counted, since its start or in some period.
type Times struct {
	Counts [bounds + 1]int64 // by bucket
	Sum    time.Duration     // the total of all counted durations
}

// Since returns the difference to an earlier state of the same histogram.
func (t Times) Since(earlier Times) Times {
	for i := range t.Counts {
		t.Counts[i] -= earlier.Counts[i]
	}
	t.Sum -= earlier.Sum
	return t
}

// N returns how many durations were counted.
func (t Times) N() int64 {
	n := int64(0)
	for _, c := range t.Counts {
		n += c
	}
	return n
}

// Quantile estimates the q-quantile from the buckets, for 0 < q <= 1. It is 0 if nothing was
// counted.
func (t Times) Quantile(q float64) time.Duration {
	rank, below := q*float64(t.N()), 0.0
	for i, c := range t.Counts {
		if c > 0 && below+float64(c) >= rank {
			return durationWithin(i, (rank-below)/float64(c))
		}
		below += float64(c)
	}
	return 0
}

// durationWithin returns the duration at some part of a bucket's range. For the last bucket, which
// has no end, that is its beginning.
func durationWithin(bucket int, part float64) time.Duration {
	if bucket == 0 {
		return time.Duration(part * float64(firstBound))
	}
	low := firstBound << (bucket - 1)
	if bucket == bounds {
		return low
	}
	return low + time.Duration(part*float64(low))
}
