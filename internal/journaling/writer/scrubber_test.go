package writer

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/journal"
)

// flipLastBit damages a file.
func flipLastBit(t *testing.T, fsys fsenv.FS, path string) {
	t.Helper()
	b, err := fsys.ReadFile(path)
	assert.Equal(t, nil, err)
	f, err := fsys.OpenFile(path, os.O_WRONLY, 0)
	assert.Equal(t, nil, err)
	_, err = f.WriteAt([]byte{b[len(b)-1] ^ 1}, int64(len(b)-1))
	assert.Equal(t, nil, errors.Join(err, f.Close()))
}

// scrubbing runs a scrubber for a journal with a snapshot of revision 100, until the test ends.
func scrubbing(t *testing.T, disk *memdisk.Disk, size int) *tailer {
	t.Helper()
	f := compactorOn(t, disk, new(time.Duration)).tailer
	saveSnapshotOn(t, f.storage, 100, size)
	f.state.setDurable(100, nil)
	go (&scrubber{tailer: f}).run(t.Context())
	return f
}

func TestScrubIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		f := scrubbing(t, memdisk.New(1), 1<<20)
		time.Sleep(firstScrub + minScrubPause)
		h := f.state.get(time.Now())
		assert.Equal(t, firstScrub+tickOffset+time.Second/8, h.Verified.Sub(begun).Round(time.Millisecond))
		assert.Equal(t, int64(100), h.Oldest)
	})
	assert.Equal(t, 4096*time.Second, scrubPause(1<<30))
	assert.Equal(t, day, scrubPause(1<<40))
}

// Damage is reported until it is repaired, and repairs that do not help become rare.
func TestScrubReportsDamageUntilRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := scrubbing(t, memdisk.New(1), 1)
		time.Sleep(time.Minute)
		damaged := time.Now()
		flipLastBit(t, f.storage.FS(), journal.SnapshotPath(memoryDir, 100))
		time.Sleep(minScrubPause)
		assert.Equal(t, 1, len(f.fresh))

		time.Sleep(time.Hour)
		h := f.state.get(time.Now())
		assert.T(t, strings.Contains(h.Errors[status.Verify], "100.snap") && h.Verified.Before(damaged), h)
		assert.Equal(t, 7, h.Repairs)

		saveSnapshotOn(t, f.storage, 200, 1)
		f.state.setDurable(200, nil)
		time.Sleep(time.Minute)
		h = f.state.get(time.Now())
		assert.T(t, len(h.Errors) == 0 && h.Verified.After(damaged) && h.Damaged == 1 && h.Oldest == 200, h)
	})
}

// A single read error costs no snapshot, but a bad block does.
func TestScrubWithReadErrors(t *testing.T) {
	for failures, repairs := range map[int64]int{1: 0, 1000: 1} {
		synctest.Test(t, func(t *testing.T) {
			disk := memdisk.New(1)
			f := scrubbing(t, disk, 1)
			var reads atomic.Int64
			disk.Intercept(func(c memdisk.Call) error {
				if c.Op == memdisk.Read && strings.HasSuffix(c.Path, ".snap") && reads.Add(1) <= failures {
					return syscall.EIO
				}
				return nil
			})
			time.Sleep(time.Minute)
			assert.Equal(t, repairs, len(f.fresh))
		})
	}
}

// A journal and a backup repair a snapshot and a segment, and keep the damaged file.
func TestWriterRepairsItself(t *testing.T) {
	t.Parallel()
	dirs := make(map[string]string) // by the damaged file
	for i, glob := range []string{"*.snap", "*.seg", "*.snap", "*.seg"} {
		dir := t.TempDir()
		id, err := journal.CreateID(dir, 0)
		assert.Equal(t, nil, err)
		n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
		defer n.End()
		log, cfg := newTold(), memberConfig(dir, n.Addr)
		cfg.Member, cfg.Log = i < 2, slog.New(log)
		defer runWriter(t, cfg)()
		log.next(t, "saved a snapshot of the cluster")
		rev := n.Put(t, "/x", "precious")
		awaitStatus(t, dir, "the write", func(s *status.Journal) bool { return s.Durable >= rev })

		paths, err := filepath.Glob(filepath.Join(dir, glob))
		assert.Equal(t, nil, err)
		flipLastBit(t, fsenv.OS{}, paths[0])
		assert.Equal(t, nil, RequestScrub(fsenv.OS{}, dir))
		dirs[paths[0]] = dir
	}

	for path, dir := range dirs {
		awaitStatus(t, dir, "a repair", func(s *status.Journal) bool {
			return s.Repairs == 1 && !s.Verified.IsZero() && s.Errors[status.Verify] == ""
		})
		l, err := journal.LoadLatest(dir)
		assert.Equal(t, nil, err)
		found := false
		for f := range l.Files() {
			found = found || string(f.Value) == "precious"
		}
		_, err = os.Stat(path)
		assert.T(t, found && err == nil, path, err)
	}
}

// An id that is deleted or damaged is written again, but not to a folder that is being emptied.
func TestIDIsWrittenAgain(t *testing.T) {
	const id = "AAAAAAAAAAAAAAAA"
	for _, content := range []string{"deleted", "emptied", "", "AAAAAAAAAAAAAAAC\n"} {
		synctest.Test(t, func(t *testing.T) {
			f, q := writing(t, 0)
			f.saved = newSavedReport(id)
			f.saved.tell = func(int64, string) {}
			if content != "deleted" && content != "emptied" {
				assert.Equal(t, nil, os.WriteFile(filepath.Join(f.dir, "id"), []byte(content), 0o600))
			}
			w := &committer{tailer: f, q: q}
			commit := func(rev int64) error {
				time.Sleep(idEvery)
				r := &journal.Record{Rev: rev, Changes: []*journal.Change{{Path: "/a"}}}
				return errors.Join(q.put(t.Context(), []*journal.Record{r}), w.commitBatch(t.Context()))
			}

			assert.Equal(t, nil, commit(2))
			if content == "emptied" {
				assert.Equal(t, nil, os.Remove(journal.SnapshotPath(f.dir, 1)))
			}
			assert.Equal(t, content == "emptied", errors.Is(commit(3), errFresh))
			got, _ := journal.ReadID(f.dir)
			assert.Equal(t, content != "emptied", got == id, content)
		})
	}
}

// A removed file keeps its disk space while it is open, so a verification closes a snapshot that was
// pruned, and continues with the newer one.
func TestScrubFreesPrunedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := scrubbing(t, memdisk.New(1), scrubRate) // Reading it takes a second.
		time.Sleep(firstScrub + tickOffset + 100*time.Millisecond)
		saveSnapshotOn(t, f.storage, 101, 1000)
		f.state.setDurable(101, nil)
		assert.Equal(t, nil, f.storage.FS().Remove(journal.SnapshotPath(memoryDir, 100)))
		taken := func() int64 {
			size, free, err := f.storage.FS().Space(memoryDir)
			assert.Equal(t, nil, err)
			return size - free
		}
		assert.T(t, taken() > scrubRate, "want the snapshot to be open")

		time.Sleep(400 * time.Millisecond)
		assert.T(t, taken() < scrubRate, "the pruned snapshot is still open")
		h := f.state.get(time.Now())
		assert.T(t, h.Oldest == 101 && len(h.Errors) == 0, h)
	})
}
