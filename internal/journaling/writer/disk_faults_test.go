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
	return newCompactor(quietFollower(t, cfg), cfg, func() time.Duration { return *uptime })
}

// saveSnapshotOn saves a snapshot of cluster A with one file of a size.
func saveSnapshotOn(t *testing.T, d journal.Disk, rev int64, size int) {
	t.Helper()
	head := &journal.Head{Cluster: "c", Id: "A", Rev: rev}
	files := func(yield func(store.File, error) bool) {
		yield(store.File{Path: "/x", Value: make([]byte, size), Rev: 1}, nil)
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
