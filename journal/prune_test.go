package journal

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

// Of two overlapping segments, Prune may keep the one that ends first. This must not look like a
// loss.
func TestPruneOfOverlapping(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	j.Keep()
	put(t, j, 1, 11, 1)
	first := j.path
	j.Close()
	flip(t, first, len(mustRead(t, first))/2)
	j = open(t, dir, Config{})
	next := 0

	for i := 1; i <= 10; i++ {
		if revision(i) == j.Rev() {
			next = i + 1
		}
	}

	put(t, j, next, next+2, 1) // the cluster had what was lost
	j.Close()
	j = open(t, dir, Config{})
	if j.Rev() != revision(10) {
		t.Fatal(j.Rev())
	}

	saveModel(t, dir, 10)
	a, _ := Read(dir)
	if _, err := a.Prune(Retention{Revs: 0, Bytes: 1}, time.Now()); err != nil {
		t.Fatal(err)
	}

	put(t, j, 11, 13, 1)
	j.Close()
	if n, all := harms(t, dir); n != 0 {
		t.Errorf("all that is kept is there, and verify: %q", all)
	}
}

// A damaged head of one segment must not prevent pruning.
func TestPruneBesideADamagedHead(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 301, 1)
	saveModel(t, dir, 100)
	saveModel(t, dir, 200)
	saveModel(t, dir, 300)
	j.Close()
	segs := segments(t, dir)
	flip(t, segs[3], 20)
	a, _ := Read(dir)
	removed, err := a.Prune(Retention{Revs: 1}, time.Now())
	left := segments(t, dir)
	t.Log(len(segs), "segments, removed", len(removed), "files, left", len(left), err)
	if len(left) > len(segs)/2 {
		t.Errorf("%d of %d segments are kept for ever", len(left), len(segs))
	}
}

// A snapshot with an unreadable head must not prevent pruning by age.
func TestPruneByAgeBesideADamagedSnapshot(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 101, 1)
	for _, i := range []int{20, 40, 60, 80, 100} {
		saveModel(t, dir, i)
	}
	j.Close()
	flip(t, SnapshotPath(dir, revision(20)), 20)
	a, _ := Read(dir)
	removed, err := a.Prune(Retention{Age: time.Hour}, time.Now()) // the times are of 1970
	if len(removed) == 0 {
		t.Errorf("nothing is dropped, though all are 50 years old: %v", err)
	}
}

// Reading during a Prune fails only with ErrMissing.
func TestReadBesidePrune(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 31, 1)
	saveModel(t, dir, 20)
	j.Close()
	a, _ := Read(dir)
	b, _ := Read(dir)
	if _, err := b.Prune(Retention{Revs: 1}, time.Now()); err != nil {
		t.Fatal(err)
	}

	if _, err := a.RevAt(time.Unix(revision(5), 0), nil); err != nil && !errors.Is(err, ErrMissing) {
		t.Error("RevAt:", err)
	}
	for _, err := range a.Verify(nil) {
		if err != nil && !errors.Is(err, ErrMissing) {
			t.Error("Verify:", err)
		}
	}

	if _, err := a.At(revision(5), nil); err != nil && !errors.Is(err, ErrMissing) {
		t.Error("At:", err)
	}
	for f, err := range b.Verify(nil) {
		t.Log(f, err)
	}
}

// An empty snapshot file with a very high revision in its name must not affect what is pruned.
func TestPruneForeign(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 31, 1)
	saveModel(t, dir, 20)
	j.Close()
	mustWrite(t, SnapshotPath(dir, 9_000_000_000_000_000), nil)
	a, _ := Read(dir)
	removed, err := a.Prune(Retention{Revs: 1_000_000}, time.Now())
	if len(removed) > 0 {
		t.Errorf("keep 1,000,000 revisions; of 90 went %d files %v", len(removed), err)
	}
}

// If Prune fails because of a damaged old snapshot, its error must not say that the newest tree is
// damaged.
func TestPruneErrorOfADamagedSnapshot(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 31, 1)
	saveModel(t, dir, 20)
	saveModel(t, dir, 29)
	j.Close()
	path := SnapshotPath(dir, revision(20))
	os.Truncate(path, int64(len(mustRead(t, path)))-1)
	a, _ := Read(dir)
	if _, err := a.At(revision(30), nil); err != nil {
		t.Fatal(err)
	}

	_, err := a.Prune(Retention{Revs: 30}, time.Now())
	if errors.Is(err, ErrNotWhole) {
		t.Errorf("the latest tree is available, but the error says that it is damaged: %v", err)
	}
}

// A snapshot from a time with a wrong clock must not remove everything before it.
func TestPruneClock(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	j := open(t, dir, Config{})
	j.Begin("local", "ID", begin)
	save := func(rev int64, at time.Time) {
		h := &Head{Cluster: "local", Id: "ID", Rev: rev, Time: at.UnixNano()}
		if err := SaveSnapshot(SnapshotPath(dir, rev), h, filesOf()); err != nil {
			t.Fatal(err)
		}
	}

	save(begin, now.Add(-3*time.Hour))
	put(t, j, 1, 5, 1)
	j.Rotate()
	put(t, j, 5, 10, 1)
	save(revision(6), time.Unix(40, 0)) // 1970
	j.Rotate()
	put(t, j, 10, 12, 1)
	save(revision(10), now)
	j.Close()
	a, _ := Read(dir)
	removed, err := a.Prune(Retention{Age: 30 * 24 * time.Hour}, now)
	if len(removed) > 0 {
		t.Errorf("nothing is older than 3 hours, keep-age is 30 days, removed %v %v", removed, err)
	}
}

// kept prunes a copy of a folder, and returns the first record whose tree is still available.
func kept(t *testing.T, dir string, r Retention, now time.Time) (first int) {
	t.Helper()
	dir = copyOf(t, dir)
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	_, err = a.Prune(r, now)
	assert.Equal(t, nil, err)
	a, err = Read(dir)
	assert.Equal(t, nil, err)

	for first = 0; ; first++ {
		if _, err := a.At(revision(first), nil); err == nil {
			break
		}
	}

	for i := first; i <= 30; i++ {
		tree, err := a.At(revision(i), nil)
		assert.Equal(t, nil, err)
		sameTree(t, model(i), tree)
	}

	for f, err := range a.Verify(nil) {
		assert.Equal(t, nil, err)
		assert.T(t, f.Harmless, f.Err)
	}

	j := open(t, dir, Config{})
	assert.Equal(t, revision(30), j.Rev())
	assert.Equal(t, nil, j.Close())
	return first
}

// Prune removes exactly what a limit excludes, and keeps no changes without the snapshot before
// them.
func TestPrune(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 31, 1)
	for _, n := range []int{10, 20, 27} {
		saveModel(t, dir, n)
	}

	assert.Equal(t, nil, j.Close())
	at := func(i int) time.Time { return time.Unix(revision(i), 0) }
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		r    Retention
		now  time.Time
		want int
	}{
		{Retention{}, at(1000), 0},
		{Retention{Age: time.Hour}, at(30), 0},
		{Retention{Age: 6 * time.Second}, at(12), 10}, // two records back
		{Retention{Age: 6 * time.Second}, at(11), 0},
		{Retention{Age: time.Second}, at(1000), 27},
		{Retention{Rev: revision(20)}, at(30), 20},
		{Retention{Rev: revision(20) - 1}, at(30), 10},
		{Retention{Rev: revision(1000)}, at(30), 27},
		{Retention{Revs: 9}, at(30), 27},
		{Retention{Revs: 10}, at(30), 20},
		{Retention{Revs: 1 << 40}, at(30), 0},
		{Retention{Bytes: math.MaxInt64}, at(30), 0},
		{Retention{Bytes: 1}, at(30), 27},
		{Retention{Bytes: a.bytesFrom(1)}, at(30), 10},
		{Retention{Bytes: a.bytesFrom(1) - 1}, at(30), 20},
		{Retention{Bytes: a.bytesFrom(1), Revs: 10, Age: time.Hour}, at(30), 20},
	} {
		assert.Equal(t, c.want, kept(t, dir, c.r, c.now), c.r)
	}
}

// Prune removes nothing if the first snapshot to keep is damaged.
func TestPruneDamaged(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 31, 1)
	saveModel(t, dir, 20)
	assert.Equal(t, nil, j.Close())
	path := SnapshotPath(dir, revision(20))
	assert.Equal(t, nil, os.Truncate(path, int64(len(mustRead(t, path)))-1))
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	removed, err := a.Prune(Retention{Revs: 1}, time.Now())
	assert.NotEqual(t, nil, err)
	assert.Equal(t, 0, len(removed))
	tree, err := a.At(revision(30), nil)
	assert.Equal(t, nil, err)
	sameTree(t, model(30), tree)
}

// The segment that was the newest when a reader listed the folder can be pruned before the reader opens
// it. The reader must not take that segment for an empty one, and so the snapshot for the latest state.
func TestReaderNoticesPrunedNewestSegment(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	defer j.Close()
	j.Keep()
	put(t, j, 1, 11, 1)
	listed, err := Read(dir)
	assert.Equal(t, nil, err)
	oldSnapshot := mustRead(t, listed.Snapshots[0].Path)

	assert.Equal(t, nil, j.Split())
	saveModel(t, dir, 10)
	now, err := Read(dir)
	assert.Equal(t, nil, err)
	_, err = now.Prune(Retention{Bytes: 1}, time.Now())
	assert.Equal(t, nil, err)
	mustWrite(t, listed.Snapshots[0].Path, oldSnapshot) // Prune removes the snapshots last.

	_, err = listed.loadFrom(&listed.Snapshots[0], 0)
	assert.T(t, errors.Is(err, ErrMissing), err)
}

// If the folder cannot be listed again, a reader cannot rule out that a missing segment had records.
func TestMissingSegmentInUnreadableFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "journal")
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	assert.Equal(t, nil, j.Close())
	listed, err := Read(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.RemoveAll(dir))

	_, err = listed.Segments[len(listed.Segments)-1].openReader(nil)
	assert.T(t, errors.Is(err, ErrMissing), err)
}
