package writer

import (
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/journal"
)

// state is the current state of the writer, for its status file, metrics and reports.
type state struct {
	report  string        // the file in the tree for a backup's durable revision, or ""
	changed chan struct{} // cap 1: the durable revision is to be reported
	disk    chan struct{} // cap 1: the error of status.Disk has changed
	lags    chan struct{} // cap 1: the journal has begun to lag

	m               *metrics
	droppedLogLines func() int64 // returns how many log lines were lost; may be nil

	mu      sync.Mutex
	now     status.Journal
	behind  time.Time // when the journal began to lag; zero if it does not lag
	contact time.Time // when the cluster last answered a backup; zero for a member
	wanted  bool      // A report is due soon, for example after a change outside /ctl.

	dropped   droppedRevs
	wholeFrom int64 // wholeFrom is the revision from which the latest verification found the history intact.
}

// droppedRevs says that all changes in (after, upTo] are renewals, which a backup has dropped.
type droppedRevs struct{ after, upTo int64 }

func newState(report, version string) *state {
	s := &state{report: report, changed: make(chan struct{}, 1), disk: make(chan struct{}, 1),
		lags: make(chan struct{}, 1)}
	s.now.PID = os.Getpid()
	s.now.Version = version
	s.now.Errors = make(map[status.Component]string)
	s.m = newMetrics(s)
	return s
}

// update changes the status under the lock.
func (s *state) update(change func(h *status.Journal)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.now)
}

// setCluster sets the cluster that the journal follows, and the journal's last revision.
func (s *state) setCluster(name, id string, durable int64) {
	s.update(func(h *status.Journal) { h.Cluster, h.ID, h.Durable = name, id, durable })
}

// beginAgain reports that a snapshot has replaced all files of the journal.
func (s *state) beginAgain(head *journal.Head) {
	s.mu.Lock()
	s.dropped, s.wholeFrom = droppedRevs{}, 0
	s.now.Damaged, s.now.JournalGaps, s.now.ClusterRev = 0, 0, head.Rev
	s.mu.Unlock()

	s.setCluster(head.Cluster, head.Id, head.Rev)
	s.addSnapshot(head)
	s.setDurable(head.Rev, nil)
}

// setDurable sets the revision up to which everything is on disk. recs are the latest records; nil
// stands for a snapshot.
func (s *state) setDurable(rev int64, recs []*journal.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Durable = rev
	delete(s.now.Errors, status.Watch)
	s.updateLag(time.Now())
	if s.report == "" {
		return
	}
	s.wanted = s.wanted || recs == nil || anyChange(recs, isOutsideCtl)
	wakeReader(s.changed)
}

// toReport returns the durable revision, and whether it should be reported soon, as after a change
// outside /ctl. It resets that flag.
func (s *state) toReport() (rev int64, wanted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted, s.wanted = s.wanted, false
	return s.now.Durable, wanted
}

// requestReport requests a report, even if the durable revision has not changed.
func (s *state) requestReport() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = true
	wakeReader(s.changed)
}

func (s *state) durableRev() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now.Durable
}

// setClusterRev sets the revision that the cluster had at a time.
func (s *state) setClusterRev(rev int64, node string, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.ClusterRev, s.now.Node = rev, node
	if !s.contact.IsZero() {
		s.contact, s.now.Polled = at, at.UTC()
	}
	delete(s.now.Errors, status.Cluster)
	s.updateLag(at)
}

// noteContact notes that the cluster of a backup has sent changes.
func (s *state) noteContact(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.contact = at
}

// isInDoubt reports whether the journal lags, or has an error.
func (s *state) isInDoubt() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now.LagRevs > 0 || len(s.now.Errors) > 0
}

// setDropped records the latest range of revisions that had only renewals, so that they do not count as
// lag.
func (s *state) setDropped(revs droppedRevs) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropped = revs
	s.updateLag(time.Now())
}

// updateLag computes how far the journal is behind the cluster.
func (s *state) updateLag(at time.Time) {
	reached := s.now.Durable
	if reached > 0 && reached >= s.dropped.after {
		reached = max(reached, s.dropped.upTo)
	}
	s.now.LagRevs = max(0, s.now.ClusterRev-reached)
	switch {
	case s.now.LagRevs == 0:
		s.behind = time.Time{}
	case s.behind.IsZero():
		s.behind = at
		wakeReader(s.lags)
	}
}

// countCommit counts a commit in the metrics.
func (s *state) countCommit(records, bytes int, took time.Duration) {
	s.m.records.Add(float64(records))
	s.m.bytes.Add(float64(bytes))
	s.update(func(h *status.Journal) { h.Syncs.Add(took) })
}

// addSnapshot counts a new snapshot.
func (s *state) addSnapshot(h *journal.Head) {
	s.m.snapshots.Inc()
	s.setNewestSnapshot(h)
}

// setNewestSnapshot sets the newest snapshot.
func (s *state) setNewestSnapshot(head *journal.Head) {
	s.update(func(h *status.Journal) { h.Snapshot, h.SnapshotTime = head.Rev, time.Unix(0, head.Time).UTC() })
}

// readArchive sets the newest snapshot and the gaps from the journal's archive, which may be nil.
func (s *state) readArchive(a *journal.Archive) {
	if a == nil {
		return
	}
	for _, snap := range slices.Backward(a.Snapshots) {
		if h, err := snap.Head(); err == nil {
			s.setNewestSnapshot(h)
			break
		}
	}
	s.gapsIn(a)
	s.setReach(a)
}

// setReach records the oldest revision that the journal can restore, and its time.
func (s *state) setReach(a *journal.Archive) {
	s.mu.Lock()
	from := s.wholeFrom
	s.mu.Unlock()

	head := a.Reach(from)
	var at time.Time
	if head.ChangeTime() > 0 {
		at = time.Unix(0, head.ChangeTime()).UTC()
	}
	s.update(func(h *status.Journal) { h.Oldest, h.OldestTime = head.GetRev(), at })
}

// setScrubbed records the result of a verification of all files, and the time of its end.
func (s *state) setScrubbed(found journal.Scrubbed, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wholeFrom, s.now.Damaged, s.now.Verified = found.From, len(found.Damage), at.UTC()
}

// addRepair counts a snapshot that was requested because of damage.
func (s *state) addRepair() {
	s.m.repairs.Inc()
	s.update(func(h *status.Journal) { h.Repairs++ })
}

// gapsIn counts the gaps in a journal, where changes are known to be missing.
func (s *state) gapsIn(a *journal.Archive) {
	gaps := 0
	// Skip the oldest segment: changes missing before it leave no hole between the kept segments.
	for i := 1; i < len(a.Segments); i++ {
		if h, err := a.Segments[i].Head(); err == nil && h.Gap {
			gaps++
		}
	}
	s.update(func(h *status.Journal) { h.JournalGaps = gaps })
}

// addGap counts a new gap, a range of changes that the journal has missed. It resets the durable
// revision to 0, since the journal needs a new snapshot.
func (s *state) addGap() {
	s.m.gaps.Inc()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Gaps++
	s.now.JournalGaps++
	s.now.Durable = 0
}

// get returns the state at a time.
func (s *state) get(at time.Time) status.Journal {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now
	now.Errors = maps.Clone(s.now.Errors)
	now.NoSnapshot = now.NoSnapshot && now.Errors[status.Watch] != ""
	now.Updated = at.UTC()
	if s.droppedLogLines != nil {
		now.DroppedLogLines = s.droppedLogLines()
	}
	if !s.behind.IsZero() {
		now.LagSeconds = max(0, at.Sub(s.behind).Seconds())
	}
	fails := now.Errors[status.Cluster] != "" || now.Errors[status.Watch] != ""
	if silence := at.Sub(s.contact); fails && !s.contact.IsZero() && silence > maxSilence {
		now.LastContact, now.LagSeconds = s.contact.UTC(), max(now.LagSeconds, silence.Seconds())
	}
	return now
}

// maxSilence is the time without an answer after which a backup no longer knows its lag.
const maxSilence = 5 * statusEvery

// maxErrorText is the maximum length of an error in the status.
const maxErrorText = 500

// markFailing sets the error of a component. It reports whether the component had none.
func (s *state) markFailing(what status.Component, err error) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := err.Error()
	first = s.now.Errors[what] == ""
	s.now.Errors[what] = text[:min(len(text), maxErrorText)]
	if what == status.Disk {
		wakeReader(s.disk)
	}
	if what == status.Watch {
		s.now.NoSnapshot = errors.Is(err, status.ErrNoSnapshot)
	}
	return first
}

// markWorking clears the error of a component.
func (s *state) markWorking(what status.Component) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if what == status.Disk && s.now.Errors[what] != "" {
		wakeReader(s.disk)
	}
	delete(s.now.Errors, what)
}

// failure returns the error of a component, or "" if it works.
func (s *state) failure(what status.Component) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now.Errors[what]
}

// failingGauge returns 1 if a component fails, and otherwise 0.
func (s *state) failingGauge(what status.Component) float64 {
	if s.failure(what) != "" {
		return 1
	}
	return 0
}
