package writer

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// fleetFiles yields 10,000 sessions, each with a registration.
func fleetFiles(yield func(store.File, error) bool) {
	for _, dir := range []string{ctl.Links + "/services/web", ctl.Sessions, "/services/web"} {
		for i := range 10_000 {
			f := store.File{Path: fmt.Sprintf("%s/%016d", dir, i), Value: make([]byte, 60), Rev: 1}
			if !yield(f, nil) {
				return
			}
		}
	}
}

// With the default limits, the journal of a member holds a day of 20 changes a second, next to the
// files of 10,000 sessions and the reports of three nodes. No renewal reaches a journal, as package
// nodesim checks.
//
// Promise: journal-lasts-a-day
func TestJournalHoldsADayOfAFleet(t *testing.T) {
	testenv.SkipIfRace(t)
	if testing.Short() {
		t.Skip("it writes two million records")
	}
	const changes, reports, renewals = 20, 6, 5000 // a second
	dir, log, began := t.TempDir(), slog.New(slog.DiscardHandler), time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	j, err := journal.Open(dir, journal.Config{Log: log})
	assert.Equal(t, nil, err)
	defer j.Close()

	var up time.Duration
	f := &tailer{dir: dir, j: j, state: newState("", ""), log: log}
	cfg := &Config{SnapshotAge: day, SnapshotBytes: 16 << 20, KeepIsDefault: true}
	k := newCompactor(f, cfg, func() time.Duration { return up })
	rev := int64(1)
	assert.Equal(t, nil, j.Begin("c", "i", rev))
	head := &journal.Head{Version: journal.VersionFor(store.Format), Cluster: "c", Id: "i", Rev: rev}
	assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(dir, rev), head, fleetFiles))
	j.Keep()

	valueAt := func(up time.Duration) []byte { return fmt.Appendf(nil, "%100v", up) }
	for ; up <= day+2*time.Hour; up += time.Second {
		from := origin.Origin{Time: began.Add(up), Author: "deploy@10.0.0.1"}
		value, fields := valueAt(up), from.AppendFields(nil)
		for i := range changes + reports {
			c := &journal.Change{Path: fmt.Sprint("/config/", i), Value: value, Fields: fields, Created: 1, Writes: rev}
			if i >= changes {
				c.Path = ctl.NodeFile(fmt.Sprintf("%016d", i), ctl.Applied)
			}
			rev += renewals / changes
			assert.Equal(t, nil, j.Append(&journal.Record{Rev: rev, Changes: []*journal.Change{c}}))
		}
		if up%(10*time.Minute) == 0 {
			assert.Equal(t, nil, j.Commit())
			f.state.setDurable(rev, nil)
			assert.Equal(t, nil, k.compactIfDue(t.Context()))
			if f.rotate.Swap(false) {
				j.Rotate()
			}
		}
	}

	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	assert.T(t, a.Bytes() <= newMemberKeep.Bytes, a.Bytes())
	then, err := a.RevAt(began.Add(2*time.Hour), nil)
	assert.Equal(t, nil, err)
	tree, err := a.At(then, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, string(valueAt(2*time.Hour)), string(tree.Files["/config/0"].Value))
	t.Logf("%d MB in %d snapshots and %d segments", a.Bytes()/1e6, len(a.Snapshots), len(a.Segments))
}
