package writer

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// By default the journal of a member keeps a week, and drops what is older.
func TestJournalKeepsAWeek(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	j, err := journal.Open(dir, journal.Config{Log: log})
	assert.Equal(t, nil, err)
	defer j.Close()

	rev := int64(1) // one for each day
	f := &tailer{dir: dir, j: j, state: newState("", ""), log: log}
	cfg := &Config{SnapshotAge: day, SnapshotBytes: 16 << 20, KeepIsDefault: true}
	k := newCompactor(f, cfg, func() time.Duration { return time.Duration(rev) * day })
	assert.Equal(t, nil, j.Begin("c", "i", rev))
	head, noFiles := &journal.Head{Cluster: "c", Id: "i", Rev: rev}, func(func(store.File, error) bool) {}
	assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(dir, rev), head, noFiles))
	j.Keep()

	for rev < 11 {
		rev++
		assert.Equal(t, nil, j.Append(&journal.Record{Rev: rev, Changes: []*journal.Change{{Path: "/a"}}}))
		assert.Equal(t, nil, j.Commit())
		f.state.setDurable(rev, nil)
		assert.Equal(t, nil, k.compactIfDue(t.Context()))
	}
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, rev-7, a.Snapshots[0].Rev)
}
