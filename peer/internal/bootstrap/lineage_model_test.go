package bootstrap

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// This file compares package lineage with a model that remembers everything. The test is here, so
// that real founders write the files.

// The ways from one cluster to the next.
const (
	byLossless        = 'L'
	byLossy           = 'Y'
	byInterrupted     = 'l' // a lossless recovery that never serves
	byInterruptedLoss = 'y' // a lossy one
	byRestore         = 'R' // of the latest state
	byEarlyRestore    = 'E' // of the first cluster's snapshot
	byOldSnapshot     = 'O' // a restore of what an older doozer-backup makes of the latest state
)

// observer is a client that has seen one cluster, and misses all others up to the latest one.
type observer struct {
	place          lineage.Place
	saved, unsaved int64 // the last revision on disk, and the next one
	isKept         bool  // the latest cluster has the change at saved
	isLossless     bool  // only lossless recoveries have followed
}

// lineModel is a line of clusters, with an observer of each one that has served.
type lineModel struct {
	t         *testing.T
	st        *store.Store
	snapshot  store.View // of the first cluster
	observers []observer
	forgets   bool // records were dropped
}

func newLineModel(t *testing.T) *lineModel {
	m := &lineModel{t: t, st: foundAt(t, 10_000_000, foundersOf("A")).Store}
	m.serve()
	m.snapshot = m.st.View()
	return m
}

func (m *lineModel) serve() {
	serveIn(m.t, m.st, ctl.DurableOn)
	set(m.t, m.st, "/a", "")
	rev := m.st.View().Rev()
	m.observers = append(m.observers, observer{lineage.Of(m.st.View()).Place(rev + 1), rev, rev + 1, true, true})
}

// restore continues with a cluster that is restored from a snapshot.
func (m *lineModel) restore(v store.View, isOld bool) {
	r := &Restore{Rev: m.st.View().Applied() + 1000, FromID: recovery.ClusterOf(v), FromRev: v.Rev()}
	r.Files = func(yield func(store.File, error) bool) {
		v.FilesWithFields(func(f *store.File) bool {
			return isOld && ctl.Contains(f.Path) && f.Path != ctl.Begun || yield(*f, nil)
		})
	}
	self := foundersOf("A")[0]
	cfg := &Config{Restore: r, Recover: "folder", Log: slog.New(slog.DiscardHandler)}
	o, err := cfg.restoreCluster(m.t.Context(), identityOf(self), self)
	assert.Equal(m.t, nil, err)
	m.st = o.Store
}

// after returns the model after one more step.
func (m lineModel) after(step rune) *lineModel {
	isLossless := step == byLossless || step == byInterrupted
	m.observers = slices.Clone(m.observers)
	for i := range m.observers {
		o := &m.observers[i]
		o.isLossless = o.isLossless && isLossless
		o.isKept = i == 0 || o.isKept && step != byEarlyRestore
	}

	switch step {
	case byRestore, byOldSnapshot:
		m.restore(m.st.View(), step == byOldSnapshot)
		m.forgets = m.forgets || step == byOldSnapshot
	case byEarlyRestore:
		m.restore(m.snapshot, false)
	default:
		m.st = recoverTree(m.t, m.st, isLossless)
	}
	if step != byInterrupted && step != byInterruptedLoss {
		m.serve()
	}
	return &m
}

// checkFates checks that no fate is wrong, and that all are known if isComplete.
func (m *lineModel) checkFates(h lineage.History, isComplete bool, steps string) {
	last := len(m.observers) - 1
	assert.Equal(m.t, lineage.Kept, h.FateOf(m.observers[last].saved), steps)
	for i, o := range m.observers[:last] {
		for rev, isKept := range map[int64]bool{o.saved: o.isKept, o.unsaved: false} {
			fate := h.FateOf(rev)
			if fate == lineage.Unknown && isComplete || fate != lineage.Unknown && isKept != (fate == lineage.Kept) {
				m.t.Fatalf("after %s, revision %d of cluster %d has the fate %d; kept: %t", steps, rev, i, fate, isKept)
			}
		}
	}
}

func (m *lineModel) check(steps string) {
	v := m.st.View()
	h := lineage.HistoryOf(v)
	m.checkFates(h, !m.forgets, steps)
	for _, hidden := range []string{ctl.Inherited, ctl.Recovery} { // as in trees that earlier releases have stored
		m.checkFates(lineage.ParseHistory(func(path string) ([]byte, int64) {
			if strings.HasPrefix(path, hidden) {
				return nil, 0
			}
			return v.Get(path)
		}), false, steps+" without "+hidden)
	}

	for i, o := range m.observers[:len(m.observers)-1] {
		assert.Equal(m.t, []bool{true, o.isLossless, o.isLossless},
			[]bool{h.Succeeds(o.place), h.HasAllWritesOf(o.place), h.MayWatchFrom(o.unsaved)}, steps, i)
	}
	assert.T(m.t, !lineage.HistoryOf(m.snapshot).Succeeds(h.Place(v.Rev())), "the first cluster is later", steps)
	assert.T(m.t, !h.Succeeds(lineage.Place{ID: "FOREIGN"}), "it succeeds a foreign cluster", steps)
}

func TestLineageOfAllShortSequences(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	var explore func(m *lineModel, steps string)
	explore = func(m *lineModel, steps string) {
		next := []rune{byLossless, byLossy, byInterrupted, byInterruptedLoss, byRestore, byEarlyRestore, byOldSnapshot}
		if recovery.IsRecorded(m.st.View()) { // otherwise no client sees it
			m.check(steps)
		}
		if len(steps) < 4 {
			for _, step := range next {
				explore(m.after(step), steps+string(step))
			}
		}
	}
	explore(newLineModel(t), "")
}

// When the records are full, the oldest revisions become unknown.
func TestLineageBeyondItsRecords(t *testing.T) {
	testenv.SkipIfRace(t)
	for _, pattern := range []string{"Y", "R", "YYYR", "yY"} {
		m := newLineModel(t)
		for _, step := range "R" + strings.Repeat(pattern, ctl.MaxLost+2) {
			m = m.after(step)
			m.forgets = len(m.observers) > ctl.MaxLost
			if step != byInterruptedLoss {
				m.check(pattern)
			}
		}
		assert.Equal(t, lineage.Unknown, lineage.HistoryOf(m.st.View()).FateOf(m.observers[1].unsaved), pattern)
	}
}
