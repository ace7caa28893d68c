package writer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// The writer reports the revision that is on disk in two ways. It tells the node after each commit that
// is not routine, because durable writes wait for that report. The writer also writes a file in the
// tree, by which nodes decide about members and recovery. It writes the file at once after changes that
// concern members or recovery. Otherwise it does so at most once a second, because each such write is a
// change that all journals have to save.
//
// Routine changes are those that nothing waits for, such as the reports in the tree. They are committed
// later, so that no report causes the next report. In a cluster at rest, the node holds them back for
// some seconds: see server/idle_sync.go.
const (
	routineWait = 250 * time.Millisecond // how long the commit of pulses and other routine changes is delayed
	// how long the commit of session renewals is delayed; their answers wait for no disk
	renewalWait = 10 * time.Millisecond
	// the time between two writes of the saved revision to the tree, unless one is urgent
	treePace = time.Second
)

// anyChange reports whether a change in the records meets a condition.
func anyChange(recs []*journal.Record, meets func(*journal.Change) bool) bool {
	for _, r := range recs {
		if slices.ContainsFunc(r.Changes, meets) {
			return true
		}
	}
	return false
}

// isRoutine reports whether records change only the pulses of nodes, the reports of journals and
// backups, and files below ctl.Deletions.
func isRoutine(recs []*journal.Record) bool {
	return !anyChange(recs, func(c *journal.Change) bool { return !isRoutineFile(c.Path) })
}

// isUrgent reports whether records have changes of members or recovery. The next step of such a
// change can begin only when the tree reports that the records are on disk.
func isUrgent(recs []*journal.Record) bool {
	return anyChange(recs, func(c *journal.Change) bool {
		return ctl.Contains(c.Path) && !isRoutineFile(c.Path) && !isSessionFile(c.Path)
	})
}

// isSessionFile reports whether a file is a session, or says which files belong to one.
func isSessionFile(path string) bool {
	top, _ := ctl.CutTop(path)
	return top == ctl.Sessions || top == ctl.Links || top == ctl.Ended
}

// onlyRenews reports whether each change in recs is a session renewal, or a routine change such as a
// pulse.
func onlyRenews(recs []*journal.Record) bool {
	return !anyChange(recs, func(c *journal.Change) bool {
		renews := !c.Del && c.Writes > 1 && strings.HasPrefix(c.Path, ctl.Sessions+"/")
		return !renews && !isRoutineFile(c.Path)
	})
}

func isRoutineFile(path string) bool {
	top, _ := ctl.CutTop(path)
	return ctl.IsRoutinePath(path) || top == ctl.Backups || top == ctl.Deletions
}

// savedReport holds the revision that the journal of a member reports to the cluster.
type savedReport struct {
	journal string        // the journal's id
	changed chan struct{} // cap 1: there is a new revision
	// tell reports a saved revision directly to the connected node. The field changes only while no
	// commit runs.
	tell func(rev int64, cluster string)

	connected atomic.Bool // The writer is connected, and has written a report to the tree.

	mu       sync.Mutex
	rev      int64  // the latest revision on disk
	cluster  string // the id of the cluster to which rev belongs
	urgent   bool   // The nodes may be waiting for the report of rev in the tree.
	hurried  bool   // The writer is stopping, so it delays nothing.
	reported int64  // the latest revision that was reported in the tree
	room     int64  // the size of the largest tree that fits on this disk; 0 if unknown
	toldRoom int64  // the value of room in the latest report that was begun
}

func newSavedReport(id string) *savedReport {
	return &savedReport{journal: id, changed: make(chan struct{}, 1)}
}

// mayWait returns how long records may wait for their commit.
func (s *savedReport) mayWait(recs []*journal.Record) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.hurried || !onlyRenews(recs):
		return 0
	case isRoutine(recs):
		return routineWait
	}
	return renewalWait
}

// hurry makes the writer commit and report all further changes without delay, because it is about to
// exit.
func (s *savedReport) hurry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hurried = true
	wakeReader(s.changed)
}

// reportCommit reports that everything up to a revision is on disk. recs are the latest records;
// nil stands for a snapshot.
func (s *savedReport) reportCommit(rev int64, cluster string, recs []*journal.Record) {
	if recs == nil || !isRoutine(recs) {
		s.tell(rev, cluster)
	}
	s.setRev(rev, cluster, recs == nil || isUrgent(recs))
}

// setRev sets the revision of a cluster that is on disk.
func (s *savedReport) setRev(rev int64, cluster string, urgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cluster != s.cluster {
		s.reported = 0
	}
	s.rev, s.cluster = rev, cluster
	s.urgent = s.urgent || urgent
	wakeReader(s.changed)
}

// setRoom records the size of the largest tree that fits on the disk. A large change causes a report.
func (s *savedReport) setRoom(room int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room = room
	if s.isRoomFarOff() {
		wakeReader(s.changed)
	}
}

// measuredRoom returns the latest argument of setRoom, or 0 if the disk's size is unknown.
func (s *savedReport) measuredRoom() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.room
}

// hasNews reports whether the writer has to send the cluster a new report: a later revision is on disk,
// or the size of the largest tree that fits on the disk has changed much. That size can change even
// while the journal saves nothing.
func (s *savedReport) hasNews() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rev > s.reported || s.connected.Load() && s.isRoomFarOff()
}

// isRoomFarOff reports whether the disk's room for the tree has changed much since the latest report.
// The caller holds mu.
func (s *savedReport) isRoomFarOff() bool {
	return max(s.room-s.toldRoom, s.toldRoom-s.room) > s.room/16
}

// next returns the revision to report, with its cluster, and whether that is urgent.
func (s *savedReport) next() (rev int64, cluster string, urgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rev, s.cluster, s.urgent || s.hurried
}

// take returns the values for the next report to the cluster: the saved revision, its cluster's id, and
// the size of the largest tree that fits on the disk. It clears s.urgent, and notes that size as
// reported.
func (s *savedReport) take() (rev int64, cluster string, room int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.urgent, s.toldRoom = false, s.room
	return s.rev, s.cluster, s.room
}

// setReported records that rev was reported to the cluster as saved.
func (s *savedReport) setReported(rev int64, cluster string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cluster == s.cluster {
		s.reported = rev
	}
}

// reportedRev returns the latest revision that the cluster knows to be on disk here.
func (s *savedReport) reportedRev() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reported
}

// awaitReport waits until a report is due. last is the time of the previous one.
func (s *savedReport) awaitReport(ctx context.Context, last time.Time) bool {
	due := time.NewTimer(time.Until(last.Add(treePace)))
	defer due.Stop()
	ripe := false
	for ctx.Err() == nil {
		if _, _, urgent := s.next(); s.hasNews() && (urgent || ripe) {
			return true
		}
		select {
		case <-s.changed:
		case <-due.C:
			ripe = true
		case <-ctx.Done():
		}
	}
	return false
}

// reportSaved writes to the tree which revision is on disk, until ctx ends.
func (f *tailer) reportSaved(ctx context.Context) {
	var last time.Time
	for f.saved.awaitReport(ctx, last) {
		last = time.Now()
		rev, cluster, room := f.saved.take()
		report := ctl.SavedReport{Rev: rev, Cluster: cluster, Format: store.Format, Room: room}.Bytes()
		err := f.writeReport(ctx, ctl.Saved+"/"+f.saved.journal, report)
		switch {
		case errors.Is(err, client.ErrLost):
			return // The next connection repeats the report.
		case err == nil:
			f.saved.setReported(rev, cluster)
			f.saved.connected.Store(true)
			f.state.update(func(h *status.Journal) { h.Reported = rev })
			f.state.markWorking(status.Report)
		case ctx.Err() == nil:
			f.log.Warn("cannot report what is on disk; trying again", "rev", rev, "err", err)
			if !lacksMajority(err) {
				f.state.markFailing(status.Report, err)
			}
			f.saved.retry()
			wait.Sleep(ctx, reportPause)
		}
	}
}

// retry makes the next report urgent, after one has failed.
func (s *savedReport) retry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.urgent, s.toldRoom = true, 0
}

// lacksMajority reports whether a write has failed for lack of quorum. That is not a fault of the
// journal, which still saves all of its node's changes.
func lacksMajority(err error) bool {
	return isAny(err, context.DeadlineExceeded, client.ErrNoQuorum, client.ErrReadonly, client.ErrOutcomeUnknown)
}
