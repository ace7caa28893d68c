package server

import (
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/store"
)

// Idle sync spares the disks of an idle cluster. Such a cluster changes only by routine writes
// (ctl.IsRoutinePath), such as the nodes' heartbeats, called pulses, and the journals' reports that the
// pulses are on disk. The journal syncs whatever it gets, so the node holds these changes back until
// there is a reason for a sync:
//
//   - Another change follows them, or they exceed maxHeld or maxHeldRevs.
//   - A client waits for their revision, or may have seen it: see JournalFeed.Rouse and tellsRev.
//   - The idle sync is due, which tests the disk at each multiple of status.IdleSyncEvery.
//
// The journal still reports only what it has synced. So a recovery merely sees a slow journal.

const (
	// reportDelay is how long the node holds back those reports of journals that cannot wait for the next
	// idle sync. Each write can cause one report from each journal, and the delay lets them share a sync.
	reportDelay = 100 * time.Millisecond

	// idleSyncOffset puts each idle sync between two pulses, so that all journals save the same pulses.
	idleSyncOffset = 250 * time.Millisecond

	// maxHeldRevs limits how many revisions a journal may lag between idle syncs. Most of them are
	// session renewals. The limit must stay below the 50,000 revisions that a recovery skips even with a
	// wrong clock.
	maxHeldRevs = 10_000

	// maxHeld limits the number of changes that are held back. It must stay below the 256 changes that
	// durable.Tracker examines to decide that a read need not wait for the disks.
	maxHeld = 128

	// maxConfirmed limits how many journals idleSyncRule.confirmed tracks. The reports of further
	// journals are always treated as their first after a write, and so are not held back until the
	// periodic sync.
	maxConfirmed = 256
)

// idleSyncRule decides how long the changes for a journal may be held back.
//
// A journal's first report of the latest write cannot wait. After a power cut, only such reports
// show that the write was durable, and that a disk without it was rolled back.
type idleSyncRule struct {
	// lastWrite is the revision of the latest change, not counting routine changes such as pulses.
	lastWrite int64
	confirmed map[string]bool // the report files of the journals that have saved lastWrite
}

// mayHold reports whether all of events can be withheld from the journal writer until its next periodic
// sync. It also updates r.lastWrite and r.confirmed.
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

// noteReport adds a journal's report to r.confirmed if the report says that the latest write is on disk.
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

// untilIdleSync returns the time until the next idle sync. now is the cluster's time, so all journals
// sync together. Otherwise a quorum would report pulses that another journal lacks for seconds, and
// forcing a quorum at that journal's node would seem to lose writes.
func untilIdleSync(now time.Time) time.Duration {
	now = now.Add(-idleSyncOffset)
	return now.Truncate(status.IdleSyncEvery).Add(status.IdleSyncEvery).Sub(now)
}
