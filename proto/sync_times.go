package proto

import "time"

// SyncTimes is a histogram of how long a journal took to write and sync its batches, since the start
// of its writer.
type SyncTimes struct {
	Counts  [17]uint64 `json:"counts"`  // syncs per bucket: see syncBound. The last bucket is unbounded
	Seconds float64    `json:"seconds"` // the total duration of all syncs
}

// syncBound returns the longest duration in a bucket of SyncTimes.
func syncBound(bucket int) time.Duration { return 200 * time.Microsecond << bucket }

// Add counts a sync.
func (t *SyncTimes) Add(took time.Duration) {
	bucket := 0
	for bucket < len(t.Counts)-1 && took > syncBound(bucket) {
		bucket++
	}
	t.Counts[bucket]++
	t.Seconds += took.Seconds()
}

// N returns the number of syncs.
func (t *SyncTimes) N() (n uint64) {
	for _, count := range t.Counts {
		n += count
	}
	return n
}

// Cumulative returns the buckets as Prometheus has them: for each bound in seconds, the number of
// syncs that took no longer.
func (t *SyncTimes) Cumulative() map[float64]uint64 {
	buckets, below := make(map[float64]uint64), uint64(0)
	for i, count := range t.Counts[:len(t.Counts)-1] {
		below += count
		buckets[float64(syncBound(i).Microseconds())/1e6] = below
	}
	return buckets
}
