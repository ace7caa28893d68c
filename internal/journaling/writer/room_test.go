package writer

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

// A low measurement counts only if it lasts, and a high one at once.
func TestRoomGauge(t *testing.T) {
	var g roomGauge
	var rooms []int64
	for _, measured := range []int64{90, 10, 90, 10, 10, 10, 50} {
		rooms = append(rooms, g.add(measured))
	}
	assert.Equal(t, []int64{90, 90, 90, 90, 90, 10, 50}, rooms)
}

// The journal's own writes and prunes hardly change its room, on a disk of any size.
func TestOwnFilesKeepRoom(t *testing.T) {
	for _, size := range []int64{2*mb + mb/2, 1000*mb + mb/2} { // the free space passes no multiple of 1 MB
		disk := memdisk.New(1)
		disk.SetCapacity(size)
		m := &member{tailer: compactorOn(t, disk, new(time.Duration)).tailer}
		m.saved = newSavedReport("J")
		checkRoom := func() {
			t.Helper()
			for range len(m.gauge) {
				m.measureRoom()
			}
			_, _, room := m.saved.take()
			assert.T(t, roomFor(size-size/64) < room && room <= roomFor(size), room, size)
		}

		saveSnapshotOn(t, m.storage, 100, mb/4)
		checkRoom()
		assert.Equal(t, nil, m.storage.FS().Remove(journal.SnapshotPath(memoryDir, 100)))
		checkRoom()
		saveSnapshotOn(t, m.storage, 101, mb/4)
		checkRoom()
	}
}

// A journal that saves nothing still reports that its disk has become full, or has room again.
func TestStalledJournalReportsItsRoom(t *testing.T) {
	s := newSavedReport("J")
	s.setRev(7, "ID", false)
	s.setRoom(1600)
	rev, cluster, room := s.take()
	s.setReported(rev, cluster)
	assert.Equal(t, int64(1600), room)

	s.setRoom(100)
	assert.T(t, !s.hasNews(), "want no report to a cluster that this journal does not follow yet")
	s.connected.Store(true)
	for room, want := range map[int64]bool{1600: false, 1550: false, 100: true, 3000: true} {
		s.setRoom(room)
		assert.Equal(t, want, s.hasNews(), room)
	}
}

func TestReserve(t *testing.T) {
	assert.Equal(t, int64(mb+minReserve), disk{size: 1000 * mb, usable: 1000 * mb, snapshot: mb}.reserve())
	assert.Equal(t, int64(maxReserve), disk{size: 1000 * mb, usable: 1000 * mb, snapshot: 100 * mb}.reserve())
	assert.Equal(t, int64(mb+minReserve), disk{size: 1000 * mb, usable: 32 * mb, snapshot: 10 * mb}.reserve())
	assert.Equal(t, int64(mb/4), disk{size: 8 * mb, usable: 8 * mb, snapshot: mb}.reserve())

	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	f := quietTailer(t, memberConfig(dir+"/good", ""))
	defer f.j.Close()
	_, d, err := f.readDisk()
	assert.Equal(t, nil, err)

	path := filepath.Join(f.dir, reserveName)
	assert.Equal(t, nil, os.WriteFile(path, []byte("a part"), 0o600))
	assert.Equal(t, nil, f.fillReserve(new(reserveGoal)))
	info, err := os.Stat(path)
	assert.Equal(t, nil, err)
	assert.Equal(t, d.reserve(), info.Size())

	for range 2 {
		assert.Equal(t, nil, f.releaseReserve())
	}
	_, err = os.Stat(path)
	assert.T(t, os.IsNotExist(err), err)
}
