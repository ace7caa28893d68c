package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// closeWithoutMark leaves a journal as a power cut can: the durable mark is lost.
func closeWithoutMark(t *testing.T, j *Journal) {
	t.Helper()
	assert.Equal(t, nil, j.Close())
	assert.Equal(t, nil, os.Remove(filepath.Join(j.dir, markName)))
}

// Each byte before the last batch is known to be durable, and no byte of that batch is.
func TestLaterBatchProvesSync(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	dir := memoryDir(t)
	j := based(t, dir, Config{})
	assert.Equal(t, nil, j.Split())
	first := int(j.size)
	put(t, j, 1, 7, 3)
	synced := int(j.size)
	put(t, j, 7, 10, 3)
	closeWithoutMark(t, j)

	for at := first; at < int(j.size); at++ {
		flip(t, j.path, at)
		lost := at < synced
		_, err := Disk{}.LoadStore(dir, store.Config{})
		assert.T(t, lost && errors.Is(err, ErrLost) || !lost && err == nil, at, err)
		n, all := harms(t, dir)
		assert.Equal(t, lost, n > 0, at, all)

		again := open(t, dir, Config{})
		assert.Equal(t, lost, again.EndsEarly(), at)
		assert.Equal(t, nil, again.Close())
		flip(t, j.path, at)
	}
}

func TestLaterHeadProvesSync(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 4, 3)
	path := j.path
	assert.Equal(t, nil, j.Split())
	closeWithoutMark(t, j)
	flip(t, path, -1)

	_, err := LoadLatest(dir)
	assert.T(t, errors.Is(err, ErrLost), err)
	n, all := harms(t, dir)
	assert.T(t, n > 0, all)
	j = open(t, dir, Config{})
	defer j.Close()
	assert.T(t, j.EndsEarly())
}

// A segment of an earlier release does not show its batches, so it ends at the damage.
func TestOldSegmentProvesNothing(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, based(t, dir, Config{}).Close())
	b := appendFrame(nil, place{seq: 1}, kindHead, &Head{Version: formatVersion, Id: "ID", Rev: begin, Gap: true})
	for i := 1; i < 10; i++ {
		r := record(revision(i))
		r.Step = 3
		b = appendFrame(b, place{1, int64(len(b))}, kindRecord, r)
		if i == 3 {
			b[len(b)-1] ^= 1
		}
	}
	mustWrite(t, filepath.Join(dir, nameSegment(1, begin, 0)), b)

	l, err := LoadLatest(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(2), l.Head.Rev)
	n, all := harms(t, dir)
	assert.T(t, n > 0, all)
}

// After a power cut in a large batch, a node and a restore find the same state, and no check
// reports damage, however the journal continues.
func TestHolesInLastBatch(t *testing.T) {
	testenv.SkipIfRace(t)
	holes := 0
	for seed := range uint64(60) {
		disk := memdisk.New(seed)
		d := Disk{disk.Start()}
		j := open(t, machineDir, Config{Disk: d, Ahead: seed%2 == 0})
		assert.Equal(t, nil, errors.Join(j.Begin("c", "i", begin), saveTree(d, begin)))
		j.Keep()
		put(t, j, 1, 11, 2)
		disk.Intercept(func(c memdisk.Call) error {
			if c.Op == memdisk.Sync {
				disk.CutPower()
			}
			return nil
		})
		for i := 11; i < 100; i++ {
			assert.Equal(t, nil, j.Append(record(revision(i))))
		}
		assert.NotEqual(t, nil, j.Commit())
		disk.Intercept(nil)

		d = Disk{disk.Start()}
		j = open(t, machineDir, Config{Disk: d})
		assert.T(t, j.Rev() >= revision(10) && !j.EndsEarly(), seed, j.Rev())
		if j.Highest() > j.Rev() {
			holes++
		}
		checkUndamaged(t, d, j.Rev())

		if seed%3 == 0 {
			put(t, j, int(j.Rev()-begin)/3+1, 110, 7)
		} else {
			assert.Equal(t, nil, errors.Join(j.Begin("c", "i", revision(105)), saveTree(d, revision(105))))
			j.Keep()
			checkUndamaged(t, d, j.Rev())
			put(t, j, 106, 110, 1)
		}
		checkUndamaged(t, d, j.Rev())
	}
	assert.T(t, holes >= 5, "want power cuts that leave records after a hole; got", holes)
}

// checkUndamaged checks that a journal ends at a revision for all readers, and has no damage.
func checkUndamaged(t *testing.T, d Disk, rev int64) {
	t.Helper()
	l, err := d.LoadLatest(machineDir)
	assert.Equal(t, nil, err)
	assert.Equal(t, rev, l.Head.Rev)
	a, err := d.Read(machineDir)
	assert.Equal(t, nil, err)
	latest, err := a.Latest()
	assert.Equal(t, nil, err)
	assert.Equal(t, rev, latest)

	for f, err := range a.Verify(nil) {
		assert.T(t, err == nil && f.Harmless, f.Err, err)
	}
	assert.Equal(t, nil, a.ScrubNewest(rev, nil))
	found, err := a.ScrubHistory(rev, nil)
	assert.T(t, err == nil && found.Damage == nil, found, err)
}

// Zeros that a reader has buffered are no damage if the writer has replaced them since.
func TestWriterOvertakesReader(t *testing.T) {
	dir := memoryDir(t)
	j := based(t, dir, Config{Ahead: true})
	defer j.Close()
	put(t, j, 1, 3, 1)
	assert.T(t, bytes.HasSuffix(mustRead(t, j.path), zeros[:blockBytes]))

	a, err := Read(dir)
	assert.Equal(t, nil, err)
	var revs []int64
	overtake := func(int64) error {
		put(t, j, int(j.Rev()-begin)/3+1, 301, 50)
		return nil
	}
	assert.Equal(t, nil, a.Segments[0].visitRecords(overtake, func(r *Record) bool {
		revs = append(revs, r.Rev)
		return true
	}))
	assert.Equal(t, revisions(300), revs)
}
