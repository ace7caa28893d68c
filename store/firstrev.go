package store

import "time"

// MaxRev is the highest revision that JavaScript and other clients with floating-point numbers can
// represent exactly.
const MaxRev = 1<<53 - 1

// RevsPerSecond is an upper bound on the revisions that a cluster uses per second, including skipped
// ones, averaged over its life.
const RevsPerSecond = 1_000_000

// maxFirstRev is the highest result of FirstRev. It leaves the cluster as many revisions as there
// are below it.
const maxFirstRev = MaxRev / 2

// FirstRev returns the revision above which a cluster begins that is founded at the time now: a
// million for each second since the start of 2026, UTC.
//
// Clients remember revisions of earlier clusters. If a new cluster used them again, a watch would
// wait without any error, a compare-and-set would overwrite a value that its author never saw, and
// a fencing token would decrease. An earlier cluster may no longer exist, so the new one cannot ask
// it. Therefore the clock gives the order. At any time t, all clusters are below FirstRev(t),
// because they began below it and use fewer than RevsPerSecond.
//
// People read and type revisions, so these are as short as possible: 14 digits until 2029, 15
// until 2057. The limit MaxRev is reached in 2311.
//
// A clock before 2026 or after 2168 is wrong. FirstRev returns 0 then, because a high value would
// place this cluster above all later ones.
func FirstRev(now time.Time) int64 {
	since := now.Sub(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	rev := int64(since / (time.Second / RevsPerSecond))
	if rev < 0 || rev > maxFirstRev {
		return 0
	}
	return rev
}
