package journal

import (
	"errors"
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

// latestRev returns the revision of the newest state, and checks its files if it is one of model.
func latestRev(t *testing.T, dir string) int64 {
	t.Helper()
	l, err := LoadLatest(dir)
	assert.Equal(t, nil, err)
	if n := int(l.Head.Rev-begin) / 3; revision(n) == l.Head.Rev {
		sameTree(t, model(n), treeOf(l))
	}
	return l.Head.Rev
}

func isLost(t *testing.T, dir string) {
	t.Helper()
	l, err := LoadLatest(dir)
	assert.T(t, errors.Is(err, ErrLost), l, err)
}

func TestLoadLatestOfNothing(t *testing.T) {
	dir := t.TempDir()
	_, err := LoadLatest(dir)
	assert.T(t, errors.Is(err, ErrNoSnapshot), err)
	mustWrite(t, dir+"/"+markName, []byte(markText(7)))
	isLost(t, dir)
	_, err = LoadLatest(dir + "/missing")
	assert.T(t, errors.Is(err, os.ErrNotExist), err)
}

// A new part of the journal counts as soon as its snapshot is complete. Until then the state before
// it does.
func TestLoadLatestAcrossClusters(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	defer j.Close()
	put(t, j, 1, 5, 2)
	next := revision(40) + 1
	assert.Equal(t, nil, j.Begin("local", "ID2", next))
	assert.Equal(t, revision(4), latestRev(t, dir))
	put(t, j, 50, 53, 1)
	j.Rotate()
	put(t, j, 53, 55, 1)
	assert.Equal(t, revision(4), latestRev(t, dir))
	l, err := LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(54), l.Head.Last)
	assert.Equal(t, record(revision(54)).Time, l.Head.LastTime)
	emptyAt(t, dir, next)
	l, err = LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(54), l.Head.Rev)
	assert.Equal(t, "/fresh", treeOf(l).Files["/fresh"].Path)
	j.Keep()
	put(t, j, 55, 56, 1)
	assert.Equal(t, nil, j.Close())
	assert.Equal(t, nil, os.Remove(SnapshotPath(dir, next)))
	isLost(t, dir)
}

// An unfinished write at the end is no loss. Missing revisions that were durable are.
func TestLoadLatestWithoutTheEnd(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	assert.Equal(t, nil, j.mark.saveFile(dir))
	durable := int(j.size)
	put(t, j, 5, 9, 1)
	j.mark.dirty = false // the process was killed before it wrote the mark
	assert.Equal(t, nil, j.Close())
	path := segments(t, dir)[0]
	b := mustRead(t, path)

	for n := len(b); n > 0; n-- {
		mustWrite(t, path, b[:n])
		l, err := LoadLatest(dir)
		if err != nil {
			assert.T(t, errors.Is(err, ErrLost), err)
			assert.Equal(t, durable-1, n)
			return
		}
		assert.T(t, l.Head.Rev >= revision(4), n)
	}
	t.Fatal("nothing was lost")
}

// A journal without a segment counts only if a newer snapshot replaces it.
func TestLoadLatestWithoutASegment(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	j.Rotate()
	put(t, j, 5, 9, 1)
	j.Rotate()
	put(t, j, 9, 12, 1)
	assert.Equal(t, nil, j.Close())
	assert.Equal(t, revision(11), latestRev(t, dir))
	path := segments(t, dir)[1]
	b := mustRead(t, path)
	assert.Equal(t, nil, os.Remove(path))
	isLost(t, dir)
	saveModel(t, dir, 9)
	assert.Equal(t, revision(11), latestRev(t, dir)) // the snapshot does not need it
	flip(t, SnapshotPath(dir, revision(9)), headerLen+3)
	isLost(t, dir)
	mustWrite(t, path, b)
	assert.Equal(t, revision(11), latestRev(t, dir)) // from the older snapshot
}

func TestStamp(t *testing.T) {
	dir := t.TempDir()
	var last string
	grown := func() bool {
		t.Helper()
		s, err := new(Disk).Stamp(dir)
		assert.Equal(t, nil, err)
		before := last
		last = s
		return s != before
	}

	assert.Equal(t, false, grown())
	j := based(t, dir, Config{})
	assert.Equal(t, true, grown())
	assert.Equal(t, false, grown())
	put(t, j, 1, 2, 1)
	assert.Equal(t, true, grown())
	put(t, j, 2, 3, 1)
	assert.Equal(t, true, grown())
	assert.Equal(t, nil, j.Close())
	assert.Equal(t, false, grown())
}
