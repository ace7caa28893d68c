package journal

import (
	"fmt"
	"time"

	"github.com/ha/doozer/store"
)

const (
	// maxLead is how many revisions a young cluster can be ahead of store.FirstRev of the correct time,
	// because it skips revisions.
	maxLead = store.RevsPerSecond
	// restoreMargin is the safety margin, in revisions, between a restored cluster and a lost one whose
	// revisions were ahead of the clock.
	restoreMargin = 1_000_000_000
	maxRestoreRev = store.MaxRev + 1 // every cluster begins below this revision
)

// RestoreRev returns the first revision of a cluster that is restored from a snapshot now. With
// correct clocks, it is higher than any revision of the original cluster and of its successors.
//
// Usually it is store.FirstRev(now), as for a new cluster. So each cluster begins above all earlier
// ones, no matter in which order they are founded and restored. If a clock was wrong, the lost
// cluster may be above that. Then the restored one begins above the last known revision, plus the
// revisions that the lost one can have used since, plus restoreMargin.
//
// For a snapshot from the first moments of a cluster, the result is a second ahead of the clock. The
// node waits for that second.
func (h *Head) RestoreRev(now time.Time) (int64, error) {
	last := max(h.Last, h.Rev)
	if last < 0 || last > maxRestoreRev {
		return 0, fmt.Errorf("the snapshot's revision, %d, is out of range", last)
	}

	since := max(0, now.Sub(time.Unix(0, h.LastTime)))
	reached := last + int64(since/(time.Second/store.RevsPerSecond))
	timeless := h.LastTime == 0
	first := store.FirstRev(now)
	switch {
	case first > reached, timeless && first > last:
		return first, nil
	case first > 0 && first+maxLead > reached:
		return first + maxLead, nil
	}

	rev := reached + restoreMargin
	if rev >= maxRestoreRev {
		return 0, fmt.Errorf("a cluster restored from revision %d of %v would begin at %d, and %d is the limit",
			last, time.Unix(0, h.LastTime).UTC(), rev, int64(maxRestoreRev))
	}
	return rev, nil
}
