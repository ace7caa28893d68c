package writer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// A journal follows a successor without a new snapshot if it has exactly the state from which that
// continues. A restored cluster has other revisions, so it needs a snapshot.
func TestContinueWithoutSnapshot(t *testing.T) {
	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	files := fakenode.ClusterFiles("A", "", "A")
	files[ctl.Dir+"/node/X/addr"] = "x:1"
	n := fakenode.StartMember(t, "", id, 1000, files)
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "1"))
	first := int64(5000)

	for _, c := range []struct {
		id, from  string
		ahead     int64 // of the journal
		snapshots int   // new ones
		restored  bool
	}{
		{"B", "A", 0, 0, false},
		{"C", "B", 1, 1, false},
		{"D", "C", 0, 1, true},
	} {
		assert.Equal(t, nil, stop())
		n.End()
		before, snapshots := stateIn(t, dir)
		files := fakenode.ClusterFiles(c.id, fmt.Sprintf("%s %d", c.from, before.Head.Rev+c.ahead), "")
		files[ctl.Begun] = "A " + c.from + " 1" // clients are not served yet
		files[ctl.Lost] = fmt.Sprint(before.Head.Rev+c.ahead, " ", first)
		if c.restored {
			delete(files, ctl.Lost)
		}
		files[ctl.Dir+"/node/Y/addr"] = "y:1"
		n = fakenode.StartMember(t, n.Addr, id, first, files)
		stop = runMember(t, dir, n.Addr)
		awaitSaved(t, n, dir, id, c.id, first)
		awaitSaved(t, n, dir, id, c.id, n.Put(t, "/y", c.id)) // as a client once it is served
		first += 5000

		now, after := stateIn(t, dir)
		assert.Equal(t, snapshots+c.snapshots, after)
		tree := make(map[string]store.File)
		for f := range now.Files() {
			tree[f.Path] = f
		}
		assert.Equal(t, c.id, string(tree["/y"].Value))
		assert.Equal(t, first-5000, tree[ctl.ID].Rev)
		assert.Equal(t, "", tree[ctl.Dir+"/node/X/addr"].Path)
		assert.Equal(t, "y:1", string(tree[ctl.Dir+"/node/Y/addr"].Value))
		assert.Equal(t, c.snapshots == 0, tree["/x"].Rev > 0) // this node's tree lacks the file
	}
	assert.Equal(t, nil, stop())
	n.End()
}

// stateIn returns the newest state of a journal, and the number of snapshots.
func stateIn(t *testing.T, dir string) (*journal.Latest, int) {
	t.Helper()
	l, err := journal.LoadLatest(dir)
	assert.Equal(t, nil, err)
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	return l, len(a.Snapshots)
}

// recovering is a node whose cluster recovers, and keeps its history.
type recovering struct {
	*fakenode.Member
	t        *testing.T
	id, lost string
	written  map[int64]string // the values of /x that no recovery has dropped
}

// write writes /x.
func (n *recovering) write() {
	value := fmt.Sprint(n.id, len(n.written))
	n.written[n.Put(n.t, "/x", value)] = value
}

// succeed begins a cluster that lacks the last revisions of this one. Without isRecovery it is a
// restored one.
func (n *recovering) succeed(dropped int64, isRecovery bool) {
	origin := n.Store.View().Applied() - dropped
	first, from := origin+1000, n.id
	n.Do(func() { n.Store.Apply(nil, first, nil) })
	n.id += "'"
	n.Put(n.t, ctl.ID, n.id)
	n.Put(n.t, ctl.Origin, fmt.Sprint(from, " ", origin))
	if isRecovery {
		n.lost += fmt.Sprintln(origin, first)
		n.Put(n.t, ctl.Lost, n.lost)
	}

	record := fmt.Sprint("A ", n.id, " ", first)
	n.Put(n.t, ctl.Begun, record)
	n.Put(n.t, ctl.Begun, record+" serving")
	n.write()
	n.Put(n.t, ctl.Begun, record+" serving granting")
}

// Promise: backup-gaps
func TestBackupGapAfterRecoveries(t *testing.T) {
	for _, c := range []struct {
		name     string
		format   string
		meantime func(n *recovering)
		gaps     int
	}{
		{"the same revision", "2", func(n *recovering) { n.succeed(0, true) }, 0},
		{"later writes", "2", func(n *recovering) { n.write(); n.write(); n.succeed(0, true) }, 0},
		{"a dropped change of a node", "2", func(n *recovering) { n.succeed(1, true) }, 0},
		{"three recoveries", "2", func(n *recovering) {
			n.succeed(1, true)
			n.succeed(0, true)
			n.write()
			n.succeed(0, true)
		}, 0},
		{"a dropped write", "2", func(n *recovering) { n.succeed(2, true) }, 1},
		{"a tree without a format", "0", func(n *recovering) { n.succeed(0, true) }, 0},
		{"a restore, and a recovery", "2", func(n *recovering) { n.succeed(0, false); n.succeed(0, true) }, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			files := fakenode.ClusterFiles("A", "", "A")
			files[ctl.Format] = c.format
			n := &recovering{fakenode.StartMember(t, "", "", 100_000, files), t, "A", "", map[int64]string{}}
			defer n.End()
			cfg := memberConfig(dir, n.Addr)
			cfg.Member = false
			stop := runWriter(t, cfg)
			awaitOnDisk(t, dir, "A", 100_000)
			n.write()
			awaitOnDisk(t, dir, "A", n.Put(t, ctl.NodeFile("X", ctl.Applied), "1"))
			assert.Equal(t, nil, stop())

			c.meantime(n)
			stop = runWriter(t, cfg)
			awaitOnDisk(t, dir, n.id, n.Put(t, "/y", ""))
			awaitStatus(t, dir, "the gap", func(s *status.Journal) bool { return s.Gaps >= c.gaps })
			assert.Equal(t, nil, stop())

			s, err := status.Read(fsenv.OS{}, dir)
			assert.Equal(t, nil, err)
			assert.Equal(t, c.gaps, int(s.Gaps))
			assertSound(t, dir)
			if c.gaps == 0 {
				assertValues(t, dir, n.written)
			}
		})
	}
}

// assertValues fails the test unless a journal has these values of /x, by revision.
func assertValues(t *testing.T, dir string, values map[int64]string) {
	t.Helper()
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	for rev, want := range values {
		tree, err := a.At(rev, nil)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, string(tree.Files["/x"].Value))
		assert.Equal(t, string(tree.Files[ctl.ID].Value), tree.Head.Id)
	}
}

// onMessage is a slog.Handler that calls a function when a message is logged.
type onMessage struct {
	told
	message string
	call    func()
}

func (h onMessage) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == h.message {
		h.call()
	}
	return h.told.Handle(ctx, r)
}

// A backup notes no gap because its own disk has failed once.
func TestNoGapAfterPassingError(t *testing.T) {
	for _, op := range []memdisk.Op{memdisk.List, memdisk.Write} {
		t.Run(string(op), func(t *testing.T) {
			t.Parallel()
			files := fakenode.ClusterFiles("A", "", "A")
			files[ctl.Format] = "2"
			n := &recovering{fakenode.StartMember(t, "", "", 100_000, files), t, "A", "", map[int64]string{}}
			defer n.End()
			disk := memdisk.New(1)
			d := startOn(t, disk)
			run := func(log slog.Handler) (stop func() error) {
				cfg := memberConfig(memoryDir, n.Addr)
				cfg.Member, cfg.Log = false, slog.New(log)
				return runWriterIn(fsenv.With(t.Context(), disk.Start()), t, cfg)
			}
			stop := run(slog.DiscardHandler)
			awaitOn(t, d, memoryDir, "A", 100_000)
			awaitOn(t, d, memoryDir, "A", n.Put(t, ctl.NodeFile("X", ctl.Applied), "1"))
			assert.Equal(t, nil, stop())

			n.succeed(1, true)
			var failed atomic.Bool
			failOnce := func(c memdisk.Call) error {
				if c.Op != op || strings.Contains(c.Path, "status") || failed.Swap(true) {
					return nil
				}
				return syscall.EIO
			}
			log := onMessage{newTold(), "follows", func() { disk.Intercept(failOnce) }}
			stop = run(log)
			log.next(t, "with") // a snapshot, or the successor. Until then, only the backup uses the disk
			awaitOn(t, d, memoryDir, n.id, n.Put(t, "/y", ""))
			assert.Equal(t, nil, stop())

			assert.T(t, failed.Load(), "want a failure of the disk")
			s, err := status.Read(disk.Start(), memoryDir)
			assert.Equal(t, nil, err)
			assert.Equal(t, 0, int(s.Gaps))
		})
	}
}

// A journal does not cross a recovery with changes that its disk has not taken. The recovery may
// have dropped them.
func TestPendingChangesCrossNoRecovery(t *testing.T) {
	dir := t.TempDir()
	saveSnapshotIn(t, journal.Disk{}, dir, "A", 1000, fakenode.ClusterFiles("A", "", "A"))
	files := servingFiles("B", "A 1000", 5000)
	files[ctl.Begun], files[ctl.Format] = "A A 1", "2"
	n := fakenode.StartMember(t, "", "", 5000, files)
	defer n.End()

	cfg := memberConfig(dir, n.Addr)
	f := quietTailer(t, cfg)
	defer f.j.Close()
	assert.Equal(t, nil, f.dial(t.Context(), cfg))
	defer f.c.Close()
	assert.Equal(t, nil, f.j.Append(&journal.Record{Rev: 1001, Changes: []*journal.Change{{Path: "/dropped"}}}))
	err := f.crossRecoveries(t.Context())
	assert.T(t, errors.Is(err, errNewSnapshot), err)
}

// saveSnapshotIn saves a snapshot of a cluster, with files by their paths.
func saveSnapshotIn(t *testing.T, d journal.Disk, dir, id string, rev int64, files map[string]string) {
	t.Helper()
	head := &journal.Head{Cluster: "c", Id: id, Rev: rev}
	err := d.SaveSnapshotAs(journal.SnapshotPath(dir, rev), 0, head, func(yield func(store.File, error) bool) {
		for _, path := range slices.SortedFunc(maps.Keys(files), journal.ComparePaths) {
			if !yield(store.File{Path: path, Value: []byte(files[path]), Rev: rev}, nil) {
				return
			}
		}
	})
	assert.Equal(t, nil, err)
}

// A journal whose recovery was interrupted crosses the next one only if it has that one's origin.
func TestCrossesAfterInterruptedRecovery(t *testing.T) {
	for later, snapshots := range []int{1, 2} {
		dir := t.TempDir()
		id, addr, origin := followRecovery(t, dir, "A A 1", 0)
		var rev int
		_, err := fmt.Sscanf(origin, "A %d", &rev)
		assert.Equal(t, nil, err)
		files := servingFiles("C", fmt.Sprint("A ", rev+later), 200_000)
		files[ctl.Begun] = "A A 1"
		n := fakenode.StartMember(t, addr, id, 200_000, files)
		stop := runMember(t, dir, addr)
		awaitSaved(t, n, dir, id, "C", 200_000)
		assert.Equal(t, nil, stop())
		n.End()

		_, got := stateIn(t, dir)
		assert.Equal(t, snapshots, got)
		assertSound(t, dir)
	}
}

// A journal that its node has found to be wrong crosses no recovery, though it has the origin. It
// does not count until it has a new snapshot, also if the next node knows nothing of that.
func TestWrongJournalCrossesNoRecovery(t *testing.T) {
	disk := memdisk.New(1)
	d := startOn(t, disk)
	id, err := d.CreateID(memoryDir, 0)
	assert.Equal(t, nil, err)
	saveSnapshotIn(t, d, memoryDir, "A", 1000, fakenode.ClusterFiles("A", "", "A"))
	files := servingFiles("B", "A 1000", 5000)
	files[ctl.Begun] = "A A 1"
	n := fakenode.StartMember(t, "", id, 5000, files)
	defer n.End()

	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	_, end, err := fakenode.ServeAt(l, server.Config{Store: n.Store, Journal: id, JournalWrongUpTo: 1000})
	assert.Equal(t, nil, err)
	defer end()

	// It does not begin again before it has saved its tree.
	disk.Intercept(func(c memdisk.Call) error {
		if c.Op == memdisk.Create && strings.Contains(c.Path, "discarded-") {
			return syscall.ENOSPC
		}
		return nil
	})
	err = Run(fsenv.With(t.Context(), disk.Start()), *memberConfig(memoryDir, l.Addr().String()))
	assert.T(t, errors.Is(err, syscall.ENOSPC), err)
	_, err = d.LoadLatest(memoryDir)
	assert.T(t, errors.Is(err, journal.ErrLost), err)

	disk.Intercept(func(c memdisk.Call) error {
		if c.Op == memdisk.Create && strings.Contains(c.Path, ".snap") && !strings.Contains(c.Path, "discarded-") {
			return syscall.EIO
		}
		return nil
	})
	log, cfg := newTold(), memberConfig(memoryDir, l.Addr().String())
	cfg.Log = slog.New(log)
	stop := runWriterIn(fsenv.With(t.Context(), disk.Start()), t, cfg)
	log.next(t, "cannot begin with a snapshot")
	assert.Equal(t, nil, stop())
	disk.Intercept(nil)
	disk.CutPower()
	d = startOn(t, disk)
	_, err = d.LoadLatest(memoryDir)
	assert.T(t, errors.Is(err, journal.ErrLost), err)

	stop = runWriterIn(fsenv.With(t.Context(), disk.Start()), t, memberConfig(memoryDir, n.Addr))
	awaitOn(t, d, memoryDir, "B", 5000)
	assert.Equal(t, nil, stop())
	a, err := d.Read(memoryDir)
	assert.Equal(t, nil, err)
	tree, err := a.At(5000, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, "of B", string(tree.Files["/data"].Value))
}
