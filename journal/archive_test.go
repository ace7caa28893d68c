package journal

import (
	"errors"
	"math"
	"os"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// After a failed write that could not be cut off, a segment has records beyond the start of the
// next one. Readers must find them from every starting point.
func TestUpToOfAnUncutTail(t *testing.T) {
	dir := t.TempDir()
	synced := map[string]int64{}
	var failSync, failTrunc, killWrite bool
	mk := func(path string) (fsenv.File, error) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		return &sickFile{
			File:      f,
			synced:    synced,
			path:      path[:len(path)-len(tempSuffix)],
			failSync:  &failSync,
			failTrunc: &failTrunc,
			killWrite: &killWrite,
		}, err
	}

	j := based(t, dir, Config{Disk: Disk{hooks{create: mk}}})
	put(t, j, 1, 4, 1)
	failSync, failTrunc = true, true
	for i := 4; i < 8; i++ {
		j.Append(record(revision(i)))
	}

	if j.Commit() == nil {
		t.Fatal("no failure")
	}
	killWrite = true
	done := make(chan bool)
	go func() { defer close(done); j.Commit() }() // begins a segment, and is killed
	<-done
	j.lock.Unlock()
	killWrite, failTrunc = false, false
	j = open(t, dir, Config{Disk: Disk{hooks{create: mk}}})
	if j.Rev() != revision(7) {
		t.Fatalf("after the kill the journal ends at %d, want %d", j.Rev(), revision(7))
	}

	put(t, j, 8, 10, 1)
	j.Close()
	a, _ := Read(dir)
	for _, from := range []int64{begin + 1, revision(5)} {
		for r, err := range a.Records(from, math.MaxInt64) {
			if r == nil {
				t.Errorf("from %d on: %v; %d was reported durable", from, err, revision(7))
			}
		}
	}
}

// A damaged head of one segment must not force At and Open to read the whole folder.
func TestReadBesideADamagedHead(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 200})
	put(t, j, 1, 301, 1)
	saveModel(t, dir, 300)
	j.Close()
	segs := segments(t, dir)
	cost := func() (n int64) {
		a, _ := Read(dir)
		if _, err := a.At(revision(300), func(b int64) error { n += b; return nil }); err != nil {
			t.Fatal(err)
		}
		c := &cursor{
			from:     revision(300) + 1,
			to:       1 << 60,
			progress: func(b int64) error { n += b; return nil },
			yield:    func(*Record, error) bool { return true },
		}
		a.readRecords(c)
		return n
	}

	before := cost()
	flip(t, segs[len(segs)-2], 20)
	if after := cost(); after > 10*before {
		t.Errorf("going on takes %d bytes read, instead of %d", after, before)
	}
}

// Records yields exactly the requested range.
func TestRange(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{SegmentBytes: 300})
	put(t, j, 1, 31, 1)
	assert.Equal(t, nil, j.Close())
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for from := begin + 1; from <= int(revision(31)); from++ {
		for to := from; to <= int(revision(31)); to += 5 {
			var want, got []int64
			for i := 1; i <= 30; i++ {
				if rev := revision(i); rev >= int64(from) && rev <= int64(to) {
					want = append(want, rev)
				}
			}
			for r, err := range a.Records(int64(from), int64(to)) {
				assert.Equal(t, nil, err)
				got = append(got, r.Rev)
			}
			assert.Equal(t, want, got, from, to)
		}
	}
}

// The revisions before the first segment are a recorded gap.
func TestRecordsFromTheBeginning(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	assert.Equal(t, nil, j.Close())
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	for _, from := range []int64{math.MinInt64, 0, 1, begin} {
		for _, err := range a.Records(from, math.MaxInt64) {
			assert.T(t, err == nil || Harmless(err), from, err)
		}
	}
}

// A segment that the writer removed while the folder was read had no records.
func TestReadBesideAbandon(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 5, 1)
	j.Rotate()
	put(t, j, 5, 6, 1)
	path := j.path
	j.Close()
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Remove(path))

	for f, err := range a.Verify(nil) {
		assert.Equal(t, nil, err)
		assert.T(t, errors.Is(f.Err, ErrLost), f.Err) // here it was durable
	}
	rev, _, err := a.End()
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(4), rev)
}

// If the end of a segment is lost and the next one begins after the requested range, the loss must
// still be reported.
func TestRecordsSilent(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 11, 1)
	path := j.path
	j.Rotate()
	put(t, j, 11, 21, 1)
	j.Close()
	b := mustRead(t, path)
	mustWrite(t, path, b[:len(b)/2])
	a, _ := Read(dir)
	var revs []int64
	wrong := 0

	for r, err := range a.Records(begin+1, revision(8)) {
		if err != nil {
			wrong++
			t.Log(err)
		} else {
			revs = append(revs, r.Rev)
		}
	}

	if len(revs) < 8 && wrong == 0 {
		t.Errorf("%d of 8 records, and not a word", len(revs))
	}
	_, err := a.At(revision(8), nil)
	t.Log(err)
	if err != nil && !errors.As(err, new(*Damage)) {
		t.Errorf("no cause told: %v", err)
	}
}

// A missing folder, an empty one, and one with other files are no journals.
func TestNoJournal(t *testing.T) {
	dir := t.TempDir()
	_, err := Read(dir)
	assert.T(t, errors.Is(err, ErrNotJournal), err)
	mustWrite(t, dir+"/1.seg", nil)
	mustWrite(t, dir+"/00000001-000000000000010x.seg", nil)
	_, err = Read(dir)
	assert.T(t, errors.Is(err, ErrNotJournal), err)
	_, err = Read(dir + "/none")
	assert.T(t, errors.Is(err, os.ErrNotExist), err)
	mustWrite(t, dir+"/x", []byte("hello"))
	_, err = LoadSnapshot(dir + "/x")
	assert.T(t, errors.Is(err, ErrNotJournal), err)
	mustWrite(t, dir+"/x", nil)
	_, err = LoadSnapshot(dir + "/x")
	assert.T(t, errors.Is(err, ErrNotJournal), err)
}
