// Package recoveryreport reports the state of recovery to people: the revision on disk, late
// journals, and the latest recovery. Package recovery has the rules.
package recoveryreport

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Reporter reports the state of recovery at one node.
type Reporter struct {
	Store   *store.Store
	Node    string                   // the id of the node
	Journal string                   // the id of the node's journal; "": none
	Own     func() *proto.OwnJournal // returns the state of the node's journal; nil: unknown
	Now     func() int64             // a clock that does not jump, in nanoseconds
	Wall    origin.Clock             // the time of the cluster
	Log     *slog.Logger

	ages     revisionAges
	hasSaved atomic.Bool // the journal has reported that it has saved this node's registration
	logged   logged
}

// Status returns the part of the node's status about recovery. It leaves the fields Awaits and Spare
// unset.
func (r *Reporter) Status() *proto.RecoveryStatus {
	now := time.Duration(r.Now())
	v := r.Store.View()
	written := lastWrite(v)
	s := describeStatus(v, func(rev int64) time.Duration {
		age := r.ages.sinceAfter(rev, now)
		if rev >= written && age <= maxIdleLag {
			return 0
		}
		return age
	})
	for i, b := range s.Backups {
		s.Backups[i].BehindMS = max(b.BehindMS, r.ageOfEarlyReport(v, ctl.Backups+"/"+b.Name))
	}
	for i, j := range s.Journals {
		s.Journals[i].BehindMS = max(j.BehindMS, r.ageOfEarlyReport(v, ctl.Saved+"/"+j.ID))
	}
	s.Journal = r.Journal
	s.Unsaved = r.Journal != "" && !r.journalHasSaved(v)
	if r.Own != nil {
		s.Own = r.Own()
	}
	return s
}

// maxIdleLag is how long the journals of an idle cluster may take to report that they have saved a pulse.
// Younger unsaved pulses do not count as lag.
const maxIdleLag = status.IdleSyncEvery + 2*time.Second

// lastWrite returns an upper bound on the revision of the latest change that is not routine. Journals
// save such changes at once, but may delay routine ones such as pulses.
func lastWrite(v store.View) int64 {
	const maxScan = 256
	return v.LastChangeOf(v.Applied(), maxScan, func(path string) bool { return !ctl.IsRoutinePath(path) })
}

// ageOfEarlyReport returns the age in milliseconds of the progress report of a journal or backup at
// path, if it was written before this node started, and otherwise 0. r.ages cannot know such an age. The
// age is a measure of lag, because the report is itself a change that its sender had not saved.
func (r *Reporter) ageOfEarlyReport(v store.View, path string) int64 {
	f, _ := v.File(path)
	written := origin.TimeOf(f.Fields)
	if written == 0 || r.ages.beginsBefore(f.Rev) {
		return 0
	}
	return r.Wall.Time().Sub(time.Unix(0, written)).Milliseconds()
}

// journalHasSaved reports whether the journal has ever reported that it has the registration of
// this node on disk. An older report may be from before the node's start, and proves nothing.
func (r *Reporter) journalHasSaved(v store.View) bool {
	_, registered := v.Get(ctl.NodeFile(r.Node, ctl.Addr))
	if registered > 0 && recovery.SavedBy(v, r.Journal) >= registered {
		r.hasSaved.Store(true)
	}
	return r.hasSaved.Load()
}

const (
	sampleEvery = time.Second
	// A node that starts logs the latest recovery only if the recovery is younger than recent.
	recent = time.Minute
)

// Run observes the revisions of the tree, and logs what an operator should know, until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	for more := true; more; more = wait.Tick(ctx, sampleEvery) {
		r.ages.add(r.Store.View().Rev(), time.Duration(r.Now()))
		r.logged.logChanges(r.Log, r.Status())
	}
}

// logged is the state of recovery as it was last logged.
type logged struct {
	on, begun bool
	closed    string
	warned    bool            // the warning that clients are refused has been logged
	without   string          // the nodes without a journal, which keep recovery off
	behind    map[string]bool // the journals that were logged as being behind
}

// logChanges logs how the state differs from the one that was logged last.
func (t *logged) logChanges(log *slog.Logger, s *proto.RecoveryStatus) {
	// Warn only at the second check, since every recovery refuses clients for a moment.
	if t.closed != "" && s.Closed != "" && !t.warned {
		log.Warn("refusing clients", "why", s.Closed)
	}
	t.warned = t.closed != "" && s.Closed != ""
	if s.Last != nil && s.Closed == "" && (t.closed != "" || !t.begun && time.Since(s.Last.At) < recent) {
		logRecovered(log, s.Last)
	}

	switch {
	case t.begun && s.On && !t.on:
		log.Info("recovery is on", "journals", fmt.Sprint(len(s.Journals)))
	case t.begun && !s.On && t.on:
		log.Warn("recovery is off")
	}

	if without := strings.Join(s.Without, ","); without != t.without {
		t.without = without
		if without != "" {
			log.Warn(
				"recovery is off until every node has a data directory (doozerd -data-dir): all data is in memory only",
				"without_journal", without)
		}
	}
	t.begun, t.on, t.closed = true, s.On, s.Closed
	t.logBehind(log, s)
}

// logBehind logs when a journal falls behind, and when it has caught up.
func (t *logged) logBehind(log *slog.Logger, s *proto.RecoveryStatus) {
	behind := make(map[string]bool)
	for _, j := range s.Journals {
		behind[j.ID] = status.IsLate(j.BehindMS)
		switch {
		case behind[j.ID] && !t.behind[j.ID]:
			log.Warn("a member's journal is behind or unreachable", "journal", j.ID, "addr", j.Addr, "rev", j.Rev)
		case !behind[j.ID] && t.behind[j.ID]:
			log.Info("a member's journal has caught up", "journal", j.ID, "addr", j.Addr, "rev", j.Rev)
		}
	}
	t.behind = behind
}

// maxMoments limits how many samples of revision and time revisionAges keeps. One is added each second.
const maxMoments = 512

// revisionAges remembers when a node had which revision. The zero value is ready. Its methods may be
// called from any goroutine.
type revisionAges struct {
	mu      sync.Mutex
	moments []moment // ascending by both revision and time
}

type moment struct {
	rev int64
	at  time.Duration
}

// add remembers that rev is the latest revision at this time. Times and revisions must not fall.
func (a *revisionAges) add(rev int64, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.moments); n > 0 && a.moments[n-1].rev == rev {
		return // keep the time at which the revision was first seen
	}
	if len(a.moments) == maxMoments {
		a.thinOut(now)
	}
	a.moments = append(a.moments, moment{rev, now})
}

// thinOut removes the sample whose loss costs the least precision: the one whose neighbours are closest
// to each other, relative to its age.
func (a *revisionAges) thinOut(now time.Duration) {
	least, at := math.Inf(1), 1
	for i := 1; i < len(a.moments)-1; i++ {
		gap := float64(a.moments[i+1].at-a.moments[i-1].at) / float64(now-a.moments[i].at)
		if gap < least {
			least, at = gap, i
		}
	}
	a.moments = slices.Delete(a.moments, at, at+1)
}

// beginsBefore reports whether the node has seen a revision below rev.
func (a *revisionAges) beginsBefore(rev int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.moments) > 0 && a.moments[0].rev < rev
}

// sinceAfter returns how long ago the node had the first revision above rev, or 0 if it has none.
// Revisions from before the first call of add count from that call.
func (a *revisionAges) sinceAfter(rev int64, now time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.moments, func(m moment) bool { return m.rev > rev })
	if i < 0 {
		return 0
	}
	return max(0, now-a.moments[i].at)
}
