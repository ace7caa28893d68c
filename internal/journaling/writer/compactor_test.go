package writer

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// One bit of one old segment's head is no reason to make more snapshots, or to drop nothing any
// more.
func TestCompactorWithADamagedHead(t *testing.T) {
	dir := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	j, err := journal.Open(dir, journal.Config{SegmentBytes: 10 << 10, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()

	rev := int64(100)
	j.Begin("c", "i", rev)
	one := func(yield func(store.File, error) bool) {
		yield(store.File{Path: "/x", Value: []byte("x"), Rev: 1}, nil)
	}
	now := time.Now()
	journal.SaveSnapshot(journal.SnapshotPath(dir, rev),
		&journal.Head{Cluster: "c", Id: "i", Rev: rev, Time: now.UnixNano()}, one)
	j.Keep()
	write := func(n int) {
		for range n {
			rev++
			j.Append(&journal.Record{
				Rev:     rev,
				Time:    now.UnixNano(),
				Changes: []*journal.Change{{Path: "/x", Value: []byte(fmt.Sprintf("%0900d", rev))}},
			})
			if err := j.Commit(); err != nil {
				t.Fatal(err)
			}
		}
	}

	s := newState("", "")
	cfg := &Config{SnapshotAge: 24 * time.Hour, SnapshotBytes: 64 << 10, Keep: journal.Retention{Revs: 100}}
	k := newCompactor(&tailer{dir: dir, state: s, log: log}, cfg, func() time.Duration { return 0 })
	rounds := func() (made int) {
		for range 10 { // as many times five seconds
			write(1) // 1 kB
			s.setCluster("c", "i", rev)
			before, _ := journal.Read(dir)
			if err := k.compactIfDue(t.Context()); err != nil {
				t.Fatal(err)
			}
			after, _ := journal.Read(dir)
			if after.Snapshots[len(after.Snapshots)-1].Rev != before.Snapshots[len(before.Snapshots)-1].Rev {
				made++
			}
			j.Rotate()
		}
		return made
	}

	write(150)
	rounds()
	sound := rounds()
	a, _ := journal.Read(dir)
	path := a.Segments[slices.IndexFunc(a.Segments, func(s journal.Segment) bool { return s.After > 240 })].Path
	b, _ := os.ReadFile(path)
	b[20] ^= 1
	os.WriteFile(path, b, 0o600)
	if n := rounds(); n > sound+1 {
		a, _ = journal.Read(dir)
		t.Errorf("%d snapshots in 10 rounds, before the damage %d; now %d segments", n, sound, len(a.Segments))
	}
}

const day = 24 * time.Hour

// saveAt saves an empty snapshot, which says that its revision was heard of at a time.
func saveAt(t *testing.T, dir string, rev int64, heard time.Time) {
	t.Helper()
	head := &journal.Head{Rev: rev, Time: heard.UnixNano()}
	assert.Equal(t, nil, journal.SaveSnapshot(journal.SnapshotPath(dir, rev), head,
		func(func(store.File, error) bool) {}))
}

// oldest returns the revision of the oldest snapshot that is left once a new process, that keeps 30
// days, has run for a time.
func oldest(t *testing.T, dir string, ran time.Duration) int64 {
	t.Helper()
	var up time.Duration
	f := &tailer{dir: dir, state: newState("", ""), log: slog.New(slog.DiscardHandler)}
	k := newCompactor(f, &Config{Keep: journal.Retention{Age: 30 * day}}, func() time.Duration { return up })
	var a *journal.Archive
	for _, up = range []time.Duration{0, ran} {
		var err error
		a, err = journal.Read(dir)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, k.ages.update(a.Snapshots))
		assert.Equal(t, nil, k.dropOldFiles())
	}
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	return a.Snapshots[0].Rev
}

// Snapshots are dropped when the tool has run for long enough since they appeared, in one run or in
// several, whatever any clock says.
func TestNoClockDropsSnapshots(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	for i, heard := range []time.Time{now.Add(-400 * day), now.Add(-3 * day), now.Add(40 * day), time.Unix(1, 0), now} {
		saveAt(t, dir, int64(101+i), heard)
	}
	assert.Equal(t, int64(101), oldest(t, dir, 20*day))
	saveAt(t, dir, 110, now)
	assert.Equal(t, int64(101), oldest(t, dir, 9*day))
	assert.Equal(t, int64(105), oldest(t, dir, day))
	assert.Equal(t, int64(105), oldest(t, dir, 19*day))
	assert.Equal(t, int64(110), oldest(t, dir, day))

	// Without the file all count as new.
	saveAt(t, dir, 120, now)
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, agesName), []byte("{"), 0o600))
	assert.Equal(t, int64(110), oldest(t, dir, 29*day))
	assert.Equal(t, int64(120), oldest(t, dir, day))
}
