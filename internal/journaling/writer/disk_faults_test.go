package writer

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// memoryDir is the folder of the journal on a disk in memory.
const memoryDir = "/journal"

// startOn returns the view of a new process of a disk.
func startOn(t *testing.T, disk *memdisk.Disk) journal.Disk {
	return journal.DiskOf(fsenv.With(t.Context(), disk.Start()))
}

// compactorOn starts a member's writer with default limits, as far as its compactor.
func compactorOn(t *testing.T, disk *memdisk.Disk, uptime *time.Duration) *compactor {
	t.Helper()
	cfg := memberConfig(memoryDir, "")
	cfg.KeepIsDefault, cfg.storage = true, startOn(t, disk)
	return newCompactor(quietTailer(t, cfg), cfg, func() time.Duration { return *uptime })
}

// saveSnapshotOn saves a snapshot of cluster A whose values have a size in all.
func saveSnapshotOn(t *testing.T, d journal.Disk, rev int64, size int) {
	t.Helper()
	head := &journal.Head{Cluster: "c", Id: "A", Rev: rev}
	files := func(yield func(store.File, error) bool) {
		for path, left := "/x", size; left > 0; path, left = path+"x", left-mb {
			if !yield(store.File{Path: path, Value: make([]byte, min(left, mb)), Rev: 1}, nil) {
				return
			}
		}
	}
	assert.Equal(t, nil, d.SaveSnapshotAs(journal.SnapshotPath(memoryDir, rev), 0, head, files))
}

// The limits of a new journal stay, even if the power fails right after its first snapshot, or the
// ages become unreadable.
func TestLimitsSurvivePowerCut(t *testing.T) {
	for seed := range uint64(20) {
		disk, uptime := memdisk.New(seed), new(time.Duration)
		saveSnapshotOn(t, compactorOn(t, disk, uptime).storage, 100, 1)
		disk.CutPower()
		assert.T(t, compactorOn(t, disk, uptime).newKeep, "want the limits of a new journal; seed", seed)

		assert.Equal(t, nil, fsenv.WriteFile(disk.Start(), filepath.Join(memoryDir, agesName), nil, 0o600))
		disk.CutPower()
		assert.T(t, compactorOn(t, disk, uptime).newKeep, "want them without the ages, too; seed", seed)
	}
}

func TestAgesSurvivePowerCut(t *testing.T) {
	for seed := range uint64(20) {
		disk, uptime := memdisk.New(seed), new(time.Duration)
		k := compactorOn(t, disk, uptime)
		for _, *uptime = range []time.Duration{0, time.Hour} {
			assert.Equal(t, nil, k.ages.update([]journal.Snapshot{{Rev: 100}}))
		}
		disk.CutPower()
		assert.Equal(t, time.Hour, compactorOn(t, disk, uptime).ages.ageOf(100), "seed", seed)
	}
}

// A member that needs a snapshot of its node after a start removes history to make room for it.
func TestHistoryGivesWayToFirstSnapshot(t *testing.T) {
	const size = 100 << 10
	disk := memdisk.New(1)
	d := startOn(t, disk)
	id, err := d.CreateID(memoryDir, 0)
	assert.Equal(t, nil, err)
	for rev := range int64(5) {
		saveSnapshotOn(t, d, 100+rev, size)
	}
	disk.Fill(size / 2)

	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	defer n.End()
	n.Put(t, "/x", strings.Repeat("x", size))

	log, cfg := newTold(), memberConfig(memoryDir, n.Addr)
	cfg.Log = slog.New(log)
	ctx, cancel := context.WithCancel(fsenv.With(t.Context(), disk.Start()))
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		if err := Run(ctx, *cfg); err != nil {
			t.Errorf("the writer ends with %v; want no error", err)
		}
	})
	log.next(t, "cannot begin with a snapshot")
	log.next(t, "saved a snapshot of the cluster")
}

// While a cluster recovers, a journal without room takes the changes of the recovery, and a backlog
// of half its reserve. The changes of clients leave the space of the reserve alone.
func TestRoomInRecovery(t *testing.T) {
	const reserve = 2 * mb / 32
	for _, c := range []struct {
		name     string
		snapshot int
	}{{"the tree takes half of the space", reserve}, {"the tree takes most of it", mb}} {
		disk := memdisk.New(1)
		disk.SetCapacity(2 * mb)
		f := compactorOn(t, disk, new(time.Duration)).tailer
		f.saved = newSavedReport("J")
		f.recovering.Store(true)
		saveSnapshotOn(t, f.storage, 100, c.snapshot)
		disk.Fill(reserve) // as after releaseReserve

		takes := func(backlog bool, path string, n int) bool {
			recs := []*journal.Record{{Changes: []*journal.Change{{Path: path}}}}
			return (&committer{tailer: f, backlog: backlog, recs: recs}).checkRoom(n) == nil
		}
		assert.T(t, !takes(false, "/x", 1000), "want no change of a client;", c.name)
		assert.T(t, !takes(true, "/ctl/x", reserve), "want no large backlog;", c.name)
		assert.T(t, takes(true, "/x", reserve/3), "want a small backlog;", c.name)
		assert.T(t, !takes(true, "/x", reserve/3), "want its parts to add up;", c.name)
		assert.T(t, takes(false, "/ctl/x", reserve), "want the changes of the recovery;", c.name)
	}
}

// The reserve that a journal has released counts for its backlog, although other programs have left
// too little space for a new one of that size.
func TestBacklogUsesTheReleasedReserve(t *testing.T) {
	disk := memdisk.New(1)
	disk.SetCapacity(1000 * mb)
	f := compactorOn(t, disk, new(time.Duration)).tailer
	f.saved = newSavedReport("J")
	saveSnapshotOn(t, f.storage, 100, 2*mb)
	assert.Equal(t, nil, f.fillReserve(new(reserveGoal)))
	disk.Fill(0)
	f.recovering.Store(true)
	assert.Equal(t, nil, f.releaseReserve())

	w := &committer{tailer: f, backlog: true}
	assert.Equal(t, nil, w.checkRoom(mb))
	assert.NotEqual(t, nil, w.checkRoom(mb))
}

// A reserve that has its size costs no read of the journal, until there is a new snapshot.
func TestFullReserveReadsNothing(t *testing.T) {
	disk := memdisk.New(1)
	disk.SetCapacity(1000 * mb)
	f := compactorOn(t, disk, new(time.Duration)).tailer
	var goal reserveGoal
	for rev, size := range []int{1, mb} {
		saveSnapshotOn(t, f.storage, int64(100+rev), size)
		f.state.setNewestSnapshot(&journal.Head{Rev: int64(100 + rev)})
		assert.Equal(t, nil, f.fillReserve(&goal))
		assert.T(t, f.reserved() > int64(minReserve+size), f.reserved())

		disk.Intercept(func(c memdisk.Call) error {
			assert.Equal(t, reserveName, filepath.Base(c.Path))
			return nil
		})
		assert.Equal(t, nil, f.fillReserve(&goal))
		disk.Intercept(nil)
	}
}
