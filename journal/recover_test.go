package journal

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

// The journal has two clusters, and the snapshot of the later one is damaged. Open must find a
// state from which the journal can continue, and the trees of both must be available afterwards.
func TestNewerEraDamaged(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 31, 1)
	j.Keep()
	emptyAt(t, dir, 2_000_000_000)
	j.Begin("local", "ID2", 2_000_000_000)
	j.Keep()
	j.Append(record(2_000_000_001))
	j.Commit()
	j.Close()
	flip(t, SnapshotPath(dir, 2_000_000_000), 20)
	j = open(t, dir, Config{})
	name, id := j.Cluster()
	t.Log(j.Rev(), name, id, j.highest)
	if err := j.Begin("local", "ID2", 2_000_000_005); err != nil {
		t.Error(err)
	}

	emptyAt(t, dir, 2_000_000_005)
	j.Append(record(2_000_000_006))
	if err := j.Commit(); err != nil {
		t.Error(err)
	}

	j.Keep()
	j.Close()
	a, _ := Read(dir)
	for _, rev := range []int64{revision(30), 2_000_000_006} {
		if _, err := a.At(rev, nil); err != nil {
			t.Error(err)
		}
	}
	for f := range a.Verify(nil) {
		t.Log(f)
	}
}

// If the head of the only segment is damaged, the cluster is known from the snapshot.
func TestHeadOfTheOnlySegment(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 31, 1)
	path := j.path
	j.Close()
	b := mustRead(t, path)
	b[14] ^= 1
	mustWrite(t, path, b)
	if _, err := Open(dir, Config{Log: quiet}); err != nil {
		t.Error(err)
	}
}

// A journal can continue from a snapshot without segments.
func TestOpenSnapshotAlone(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, based(t, dir, Config{}).Close())
	j := open(t, dir, Config{})
	assert.Equal(t, int64(begin), j.Rev())
	put(t, j, 1, 5, 1)
	assert.Equal(t, nil, j.Close())
	revs, _, _ := contents(t, dir)
	assert.Equal(t, revisions(4), revs)
	sound(t, dir)
}

// After a crash during the very first write, the journal can be opened.
func TestFirstWriteTorn(t *testing.T) {
	for _, n := range []int{0, 5, 20} {
		dir := t.TempDir()
		j := based(t, dir, Config{})
		put(t, j, 1, 2, 1)
		path := j.path
		j.lock.Unlock()
		os.Truncate(path, int64(n))
		_, err := Open(dir, Config{Log: quiet})
		if err != nil {
			t.Errorf("cut at %d: %v", n, err)
		}
	}
}

// After damage in the middle of the last segment, Open continues before it. The records after the
// damage become usable when the cluster sends the missing ones again. With a snapshot beyond the
// damage, Open continues at the end.
func TestGoOnBeforeDamage(t *testing.T) {
	for _, snap := range []bool{false, true} {
		dir := t.TempDir()
		j := based(t, dir, Config{})
		put(t, j, 1, 3, 1)
		off := j.size
		put(t, j, 3, 31, 1)
		if snap {
			saveModel(t, dir, 10)
		}

		path := j.path
		j.Close()
		b := mustRead(t, path)
		b[off+20] ^= 1
		mustWrite(t, path, b)
		j = open(t, dir, Config{})
		if snap {
			assert.Equal(t, revision(30), j.Rev())
			put(t, j, 31, 33, 1)
		} else {
			assert.Equal(t, revision(2), j.Rev())
			put(t, j, 3, 4, 1) // the cluster sends again, and then dies
		}

		j.lock.Unlock()
		a, err := Read(dir)
		assert.Equal(t, nil, err)
		tree, err := a.At(revision(30), nil)
		assert.Equal(t, nil, err)
		sameTree(t, model(30), tree)
		revs, damage, gaps := contents(t, dir)
		if snap {
			assert.Equal(t, 31, len(revs))
			assert.T(t, len(damage) == 1 && len(gaps) == 1 && !gaps[0].Stated, damage, gaps)
			continue
		}

		assert.Equal(t, revisions(30), revs)
		assert.Equal(t, 0, len(damage)+len(gaps))
		j = open(t, dir, Config{})
		assert.Equal(t, revision(30), j.Rev())
		j.Close()
	}
}

// An unreadable snapshot or segment does not prevent the use of older files.
func TestUnreadableSnapshot(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	j.Close()
	os.Mkdir(SnapshotPath(dir, revision(5)), 0o700) // reads fail, as with EIO of a bad sector
	a, _ := Read(dir)
	if _, err := a.At(revision(10), nil); err != nil {
		t.Errorf("older snapshot is whole, but At: %v", err)
	}

	os.Remove(SnapshotPath(dir, revision(5)))
	os.Mkdir(filepath.Join(dir, fmt.Sprintf(segmentName, 2, revision(10))), 0o700)
	a, _ = Read(dir)
	if _, _, err := a.End(); err != nil {
		t.Errorf("End: %v", err)
	}
	if _, err := a.Latest(); err != nil {
		t.Errorf("Latest: %v", err)
	}
	if _, err := Open(dir, Config{Log: quiet}); err != nil {
		t.Errorf("Open: %v", err)
	}
}

// Open removes only its own temporary files.
func TestForeignTemp(t *testing.T) {
	dir := t.TempDir()
	mustWrite(t, filepath.Join(dir, "notes.tmp"), []byte("mine"))
	j := open(t, dir, Config{})
	j.Close()
	if _, err := os.Stat(filepath.Join(dir, "notes.tmp")); err != nil {
		t.Error(err)
	}
}
