package writer

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
)

// An idle cluster changes only by pulses, and by reports that pulses are on disk. No promise needs
// these on disk, so the journal of a member rests: it collects them for restEvery. It still reports
// only what it has synced, so a recovery sees a resting journal as a slow one. Any other change
// ends the rest, and one commit saves it together with the collected ones.

const (
	// restEvery is the time between two commits at rest. These commits find a failing disk, and keep
	// the reported lag below 10 s.
	restEvery = 6 * time.Second

	// restWait ends a rest if the times of the changes do not, as when the cluster's time goes back.
	restWait = restEvery + time.Second

	// maxRestRevs is how many revisions a resting journal may lack, such as those of renewals. A
	// recovery with a wrong clock may skip as few as 50,000 revisions that it does not know.
	maxRestRevs = 10_000

	// maxRestRecords is how many records it may lack. A node looks back 256 changes to see that a
	// write without effect need not wait for the disks.
	maxRestRecords = 128

	// maxConfirmed limits restRule.confirmed. The reports of further journals end each rest.
	maxConfirmed = 256
)

// restRule decides which records of one watch may wait for restWait.
//
// A report may not if it tells more about the last write. After a power cut, only such reports show
// that the write was durable, and that a disk without it was rolled back.
type restRule struct {
	lastWrite int64           // the revision of the latest change that is no pulse or report, or of the first one
	confirmed map[string]bool // the paths of the reports that have reached lastWrite
	unsaved   []int64         // the revisions of the pulses and reports that are not on disk, up to maxRestRecords
	period    int64           // the latest time of a change, divided by restEvery
}

// admit reports whether the next records may wait, if the journal has revision saved on disk.
func (r *restRule) admit(recs []*journal.Record, saved int64) bool {
	last := recs[len(recs)-1].Rev
	due := r.advancePeriod(recs)
	if r.lastWrite == 0 || anyChange(recs, endsRest) {
		r.lastWrite, r.confirmed = last, nil
		return false
	}

	news := false
	r.unsaved = slices.DeleteFunc(r.unsaved, func(rev int64) bool { return rev <= saved })
	for _, rec := range recs {
		if len(r.unsaved) < maxRestRecords {
			r.unsaved = append(r.unsaved, rec.Rev)
		}
		for _, c := range rec.Changes {
			if strings.HasPrefix(c.Path, ctl.Saved+"/") && !r.confirmed[c.Path] {
				news = true
				r.noteReport(c)
			}
		}
	}
	return !due && !news && last-saved <= maxRestRevs && len(r.unsaved) < maxRestRecords
}

// advancePeriod reports whether the times of the pulses and reports pass a multiple of restEvery.
// All journals see the same times, so their rests end together. Otherwise a majority would report
// pulses that one journal lacks for seconds, and a quorum forced there would seem to lose writes.
func (r *restRule) advancePeriod(recs []*journal.Record) bool {
	before := r.period
	for _, rec := range recs {
		for _, c := range rec.Changes {
			if ctl.IsRoutinePath(c.Path) {
				r.period = max(r.period, origin.TimeOf(c.Fields)/int64(restEvery))
			}
		}
	}
	return r.period > before
}

// noteReport notes whether the report of a journal has reached the last write.
func (r *restRule) noteReport(c *journal.Change) {
	if ctl.ParseSavedReport(string(c.Value)).Rev < r.lastWrite || len(r.confirmed) == maxConfirmed {
		return
	}
	if r.confirmed == nil {
		r.confirmed = make(map[string]bool)
	}
	r.confirmed[c.Path] = true
}

// endsRest reports whether a change is more than a pulse, or a report of a saved revision.
func endsRest(c *journal.Change) bool {
	top, _ := ctl.CutTop(c.Path)
	return !ctl.IsRoutinePath(c.Path) || c.Del || top == ctl.Deletions || strings.HasSuffix(c.Path, ctl.LossSuffix)
}

// delayRoutine lets routine changes wait in the new queue of a member's journal.
func (f *follower) delayRoutine(q *changeQueue) {
	var rule restRule
	q.resting = f.state.setDropped
	q.wait = func(recs []*journal.Record) time.Duration {
		saved, _, _ := f.saved.next()
		usual := f.saved.mayWait(recs)
		if rule.admit(recs, saved) && usual == routineWait && f.saved.allWake.Load() && !q.restless.Load() {
			return restWait
		}
		return usual
	}
	f.saved.queue.Store(q)
}

// keepCheckingNodes allows rests while all nodes can end them, until ctx ends. At a node of release
// 1.2.0 or older, a request that waits for a pulse to be on disk would time out.
func (m *member) keepCheckingNodes(ctx context.Context) {
	for more := true; more; more = wait.Sleep(ctx, restWait) {
		waking := m.countNodesWith(ctx, ctl.Wakes)
		m.saved.allWake.Store(waking > 0 && waking == m.countNodesWith(ctx, ctl.Hostname))
	}
}

// countNodesWith returns how many nodes have an entry, or 0 if that cannot be read.
func (m *member) countNodesWith(ctx context.Context, entry string) (count int) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	for _, err := range m.c.Walk(ctx, ctl.NodeFile("*", entry), client.Local()) {
		if err != nil {
			return 0 // pollRev reports a node that does not answer
		}
		count++
	}
	return count
}
