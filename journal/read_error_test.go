package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// killedRecords is the number of durable records in the journal of killedWriter.
const killedRecords = 600

// killedWriter returns a disk with a journal of several segments and snapshots. The durable mark
// lags, as it does for up to a second.
func killedWriter(t *testing.T, seed uint64) *memdisk.Disk {
	t.Helper()
	disk := memdisk.New(seed)
	p := disk.Start()
	d := Disk{p}
	j := open(t, machineDir, Config{Disk: d, SegmentBytes: 12 << 10})
	assert.Equal(t, nil, j.Begin("c", "i", begin))
	assert.Equal(t, nil, saveTree(d, begin))
	j.Keep()
	put(t, j, 1, killedRecords+1, 10)
	assert.Equal(t, nil, saveTree(d, revision(killedRecords/2)))
	assert.Equal(t, nil, j.mark.lower(machineDir, revision(10)))
	p.Kill()
	j.syncer.Close()
	return disk
}

// failReads lets all reads fail of the files whose names end in one of the suffixes.
func failReads(disk *memdisk.Disk, suffixes ...string) {
	disk.Intercept(func(c memdisk.Call) error {
		endsIn := func(suffix string) bool { return strings.HasSuffix(c.Path, suffix) }
		if c.Op == memdisk.Read && slices.ContainsFunc(suffixes, endsIn) {
			return syscall.EIO
		}
		return nil
	})
}

func lastSegment(t *testing.T, d Disk) string {
	t.Helper()
	a, err := d.Read(machineDir)
	assert.Equal(t, nil, err)
	return a.Segments[len(a.Segments)-1].Path
}

func TestReadErrorHidesTheEnd(t *testing.T) {
	t.Parallel()
	last := lastSegment(t, Disk{killedWriter(t, 1).Start()})
	for _, unreadable := range [][]string{{markName}, {last}, {markName, last}, {markName, ".seg", ".snap"}} {
		t.Run(filepath.Base(fmt.Sprint(unreadable)), func(t *testing.T) {
			disk := killedWriter(t, 1)
			d := Disk{disk.Start()}
			failReads(disk, unreadable...)

			_, err := d.LoadLatest(machineDir)
			assert.T(t, errors.Is(err, ErrLost), err)
			_, err = d.LoadStore(machineDir, store.Config{})
			assert.T(t, errors.Is(err, ErrLost), err)

			a, err := d.Read(machineDir)
			assert.Equal(t, nil, err)
			assert.T(t, errors.Is(a.CheckEnd(), ErrLost), a.CheckEnd())
			harms := false
			for f := range a.Verify(nil) {
				harms = harms || f.Err != nil && !f.Harmless
			}
			assert.T(t, harms, "verify finds no harm")

			j := open(t, machineDir, Config{Disk: d})
			assert.Equal(t, int64(0), j.Rev())
			assert.Equal(t, nil, j.Close())

			disk.Intercept(nil)
			latest, err := d.LoadLatest(machineDir)
			assert.Equal(t, nil, err)
			assert.Equal(t, revision(killedRecords), latest.Head.Rev)
		})
	}
}

// Whichever reads fail, a reader gets all that was durable, or an error that is not that of an
// empty journal. The writer continues at the end, or with a snapshot.
func TestReadErrorsNeverShortenAJournal(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	const end = begin + 3*killedRecords
	loaded, refused := 0, 0
	disk := killedWriter(t, 1)
	d := Disk{disk.Start()}
	disk.SetFaults(memdisk.Faults{ReadErrors: 0.1})
	for range 200 {
		if l, err := d.LoadStore(machineDir, store.Config{}); err == nil {
			assert.Equal(t, int64(end), l.Head.Rev)
			loaded++
		} else {
			assert.T(t, errors.Is(err, ErrLost) || errors.Is(err, syscall.EIO), err)
			refused++
		}

		if j, err := Open(machineDir, Config{Disk: d, Log: quiet}); err == nil {
			assert.T(t, j.Rev() == 0 || j.Rev() == end, j.Rev())
			assert.Equal(t, nil, j.Close())
		}
	}
	assert.T(t, loaded > 0 && refused > 0, loaded, refused)
}

// A segment that stays unreadable does no harm once the writer has continued with a snapshot.
func TestSnapshotReplacesAHiddenEnd(t *testing.T) {
	t.Parallel()
	disk := killedWriter(t, 1)
	d := Disk{disk.Start()}
	failReads(disk, lastSegment(t, d))
	j := open(t, machineDir, Config{Disk: d})
	assert.Equal(t, nil, j.Begin("c", "i", revision(killedRecords)))
	assert.Equal(t, nil, saveTree(d, revision(killedRecords)))
	j.Keep()
	put(t, j, killedRecords+1, killedRecords+2, 1)
	assert.Equal(t, nil, j.Close())

	l, err := d.LoadStore(machineDir, store.Config{})
	assert.Equal(t, nil, err)
	assert.Equal(t, revision(killedRecords+1), l.Head.Rev)
	j = open(t, machineDir, Config{Disk: d})
	assert.Equal(t, revision(killedRecords+1), j.Rev())
	assert.Equal(t, nil, j.Close())
}

// A folder with nothing but an unreadable mark is not that of a new journal.
func TestReadErrorInAnEmptiedFolder(t *testing.T) {
	t.Parallel()
	disk := memdisk.New(1)
	d := Disk{disk.Start()}
	assert.Equal(t, nil, d.makeDir(machineDir, 0o600))
	assert.Equal(t, nil, (&durableMark{rev: 7, disk: d, mode: 0o600}).syncFile(machineDir))
	failReads(disk, markName)
	_, err := d.LoadStore(machineDir, store.Config{})
	assert.T(t, errors.Is(err, ErrLost), err)
}

func TestReadErrorGivesNoOtherID(t *testing.T) {
	t.Parallel()
	const id = "6EJ2XHF7WMRS5UPT"
	disk := memdisk.New(1)
	d := Disk{disk.Start()}
	assert.Equal(t, nil, d.makeDir(machineDir, 0o600))
	assert.Equal(t, nil, fsenv.WriteFile(d.FS(), filepath.Join(machineDir, idName+tempSuffix), []byte(id), 0o600))
	failReads(disk, tempSuffix)
	_, err := d.CreateID(machineDir, 0)
	assert.T(t, errors.Is(err, syscall.EIO), err)

	disk.Intercept(nil)
	got, err := d.CreateID(machineDir, 0)
	assert.Equal(t, []any{id, nil}, []any{got, err})
}

func TestReadErrorDoesNotFinishSupersede(t *testing.T) {
	t.Parallel()
	disk := killedWriter(t, 1)
	j := open(t, machineDir, Config{Disk: Disk{disk.Start()}})
	defer j.Close()
	failReads(disk, SnapshotPath(machineDir, begin))
	assert.T(t, isDamage(j.FinishSupersede(begin)))
}
