package server

import (
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/store"
)

// A cluster at rest changes only by pulses, and by reports that the pulses are on disk. The journal
// syncs whatever it gets, so the node holds these changes back until there is a reason for a sync:
//
//   - Another change follows them.
//   - A client waits for their revision, or may have seen it: see JournalFeed.Rouse and tellsRev.
//   - The disk is due for a test, at each multiple of status.IdleSyncEvery.
//
// The journal still reports only what it has synced. So to a recovery it is merely a slow one.

const (
	// reportDelay is how long reports are held back that cannot wait for the next test of the disk.
	// The journal saves them later anyway, and each write can cause one report of each journal.
	reportDelay = 100 * time.Millisecond

	// idleSyncOffset puts the end of a rest between two pulses, so that all journals get the same ones.
	idleSyncOffset = 250 * time.Millisecond

	// maxHeldRevs limits the revisions that a resting journal lacks, most of which are renewals. A
	// recovery with a wrong clock skips as few as 50,000 revisions that it does not know.
	maxHeldRevs = 10_000

	// maxHeld limits the changes that are held back. durable.Tracker looks back 256 changes to see
	// that a read need not wait for the disks.
	maxHeld = 128

	// maxConfirmed limits idleSyncRule.confirmed. Each report of a further journal ends a rest.
	maxConfirmed = 256
)

// idleSyncRule decides how long the changes for a journal may be held back.
//
// A journal's first report of the latest write cannot wait. After a power cut, only such reports
// show that the write was durable, and that a disk without it was rolled back.
type idleSyncRule struct {
	lastWrite int64           // the revision of the latest change that cannot wait
	confirmed map[string]bool // the paths of the reports that have reached lastWrite
}

// mayHold reports whether the next changes can wait for the next test of the disk.
func (r *idleSyncRule) mayHold(events []store.Event) bool {
	may := true
	for i := range events {
		switch e := &events[i]; {
		case e.Del || !ctl.IsRoutinePath(e.Path):
			r.lastWrite, r.confirmed, may = e.Seqn, nil, false
		case isReport(e) && !r.confirmed[e.Path]:
			r.noteReport(e)
			may = false
		}
	}
	return may
}

// noteReport notes whether the report of a journal has reached the latest write.
func (r *idleSyncRule) noteReport(e *store.Event) {
	if ctl.ParseSavedReport(string(e.Value)).Rev < r.lastWrite || len(r.confirmed) == maxConfirmed {
		return
	}
	if r.confirmed == nil {
		r.confirmed = make(map[string]bool)
	}
	r.confirmed[e.Path] = true
}

func isReport(e *store.Event) bool { return strings.HasPrefix(e.Path, ctl.Saved+"/") }

// onlyReports reports whether all changes are reports of journals.
func onlyReports(events []store.Event) bool {
	for i := range events {
		if !isReport(&events[i]) {
			return false
		}
	}
	return true
}

// untilIdleSync returns the time until the present rest ends. now is the cluster's time, so the rests
// of all journals end together. Otherwise a quorum would report pulses that another journal lacks for
// seconds, and a quorum that is forced there would seem to lose writes.
func untilIdleSync(now time.Time) time.Duration {
	now = now.Add(-idleSyncOffset)
	return now.Truncate(status.IdleSyncEvery).Add(status.IdleSyncEvery).Sub(now)
}
