package journal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// Every file that the newest tree needs is missed when it is removed, and no other one is.
func TestCheckFiles(t *testing.T) {
	write := func(dir string) *Journal {
		j := based(t, dir, Config{})
		put(t, j, 1, 3, 1) // only the older snapshot needs these
		j.Rotate()
		saveTreeAt(t, dir, revision(2))
		put(t, j, 3, 5, 1)
		j.Rotate()
		put(t, j, 5, 7, 1)
		return j
	}
	dir := t.TempDir()
	j := write(dir)
	assert.Equal(t, nil, j.CheckFiles())
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	_, err = a.Prune(Retention{Rev: revision(2)}, time.Time{})
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.CheckFiles())
	assert.Equal(t, nil, j.Close())
	needed, err := filepath.Glob(dir + "/*.s*")
	assert.Equal(t, nil, err)
	assert.Equal(t, 3, len(needed), needed)

	for _, reopened := range []bool{false, true} {
		for _, path := range needed {
			dir := t.TempDir()
			j := write(dir)
			if reopened {
				assert.Equal(t, nil, j.Close())
				j = open(t, dir, Config{})
				put(t, j, 7, 8, 1)
			}
			assert.Equal(t, nil, j.CheckFiles())
			assert.Equal(t, nil, os.Remove(filepath.Join(dir, filepath.Base(path))))
			put(t, j, 8, 9, 1) // it still seems to work
			err := j.CheckFiles()
			assert.T(t, errors.Is(err, ErrLost), path, reopened, err)
			assert.Equal(t, nil, j.Close())
		}
	}
}

func saveTreeAt(t *testing.T, dir string, rev int64) {
	t.Helper()
	h := &Head{Cluster: "local", Id: "ID", Rev: rev}
	assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, rev), h,
		filesOf(store.File{Path: "/old", Value: []byte("x"), Rev: 7})))
}

// The journal continues in a folder that was removed, and only one process writes to it.
func TestBeginInRemovedFolder(t *testing.T) {
	dir := t.TempDir() + "/j"
	id, err := CreateID(dir, 0)
	assert.Equal(t, nil, err)
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	assert.Equal(t, nil, os.RemoveAll(dir))
	assert.T(t, errors.Is(j.CheckFiles(), ErrLost))
	assert.Equal(t, nil, j.Begin("local", "ID", revision(5)))
	_, err = LoadLatest(dir)
	assert.T(t, errors.Is(err, ErrLost), err) // until the snapshot is there
	assert.T(t, Locked(dir))
	saveTreeAt(t, dir, revision(5))
	j.Keep()
	assert.Equal(t, nil, new(Disk).KeepID(dir, id, 0))
	put(t, j, 6, 8, 1)
	assert.Equal(t, nil, j.CheckFiles())
	latest, err := LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(7), latest.Head.Rev)
	again, err := ReadID(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, id, again)
	assert.Equal(t, nil, j.Close())
}

// After Split, a snapshot replaces all segments before it.
func TestSplit(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	assert.Equal(t, nil, j.Split())
	assert.Equal(t, nil, j.Split())
	saveTreeAt(t, dir, revision(2))
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	removed, err := a.Prune(Retention{Rev: revision(2)}, time.Time{})
	assert.Equal(t, nil, err)
	assert.Equal(t, 2, len(removed), removed)

	put(t, j, 3, 5, 1)
	saveTreeAt(t, dir, revision(4))
	a, err = Read(dir)
	assert.Equal(t, nil, err)
	_, err = a.Prune(Retention{Rev: revision(4)}, time.Time{}) // its changes are in the segment that is being written
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.Split())
	a, err = Read(dir)
	assert.Equal(t, nil, err)
	removed, err = a.Prune(Retention{Bytes: 1}, time.Time{})
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(removed), removed)
	put(t, j, 5, 7, 1)
	assert.Equal(t, nil, j.CheckFiles())
	assert.Equal(t, nil, j.Close())
	latest, err := LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(6), latest.Head.Rev)
}

// A journal that went back to an older state does not count until it has a newer snapshot.
func TestExpectRev(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	assert.Equal(t, nil, j.ExpectRev(revision(2)))
	_, err := LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.ExpectRev(revision(9)))
	_, err = LoadLatest(dir)
	assert.T(t, errors.Is(err, ErrLost), err)
	assert.Equal(t, nil, j.Begin("local", "ID", revision(10)))
	saveTreeAt(t, dir, revision(10))
	j.Keep()
	_, err = LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.Close())
}

func TestWriteAgain(t *testing.T) {
	path := t.TempDir() + "/f"
	want := make([]byte, 3<<20+5)
	for i := range want {
		want[i] = byte(i >> 8)
	}
	assert.Equal(t, nil, os.WriteFile(path, want, 0o600))
	assert.Equal(t, nil, Disk{}.writeAgain(path))
	got, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	assert.T(t, string(got) == string(want))
}
