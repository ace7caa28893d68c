package journal

import (
	"fmt"
	"time"

	"github.com/ha/doozer/store"
)

const (
	// the distance between a restored cluster and a lost one that was ahead of the clock
	restoreMargin = 1_000_000_000
	maxRestoreRev = store.MaxRev + 1 // every cluster begins below this
)

// RestoreRev returns the first revision of a cluster that is restored from a snapshot now. It is
// higher than any revision of the original cluster.
//
// Usually it is store.FirstRev(now), as for a new cluster. So each cluster begins above all earlier
// ones, no matter in which order they are founded and restored. If a clock was wrong, the lost
// cluster may be above that. Then the restored one begins above the last known revision, plus the
// revisions that the lost one can have used since, plus restoreMargin.
func (h *Head) RestoreRev(now time.Time) (int64, error) {
	last := max(h.Last, h.Rev)
	if last < 0 || last > maxRestoreRev {
		return 0, fmt.Errorf("the snapshot's revision, %d, is out of range", last)
	}

	since := max(0, now.Sub(time.Unix(0, h.LastTime)))
	reached := last + int64(since/(time.Second/store.RevsPerSecond))
	timeless := h.LastTime == 0
	if first := store.FirstRev(now); first > reached || timeless && first > last {
		return first, nil
	}

	rev := reached + restoreMargin
	if rev >= maxRestoreRev {
		return 0, fmt.Errorf("a cluster restored from revision %d of %v would begin at %d, and %d is the limit",
			last, time.Unix(0, h.LastTime).UTC(), rev, int64(maxRestoreRev))
	}
	return rev, nil
}
