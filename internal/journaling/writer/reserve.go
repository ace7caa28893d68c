package writer

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// A recovered cluster serves only after its journals have saved its files below /ctl. Other
// programs can fill a disk, so a member's journal holds that space in a file, and removes the file
// when a recovery begins.

const (
	reserveName = "reserve"
	minReserve  = 256 << 10 // bytes for the changes until the recovered cluster serves
	maxReserve  = 16 << 20  // enough for the files of about 50,000 sessions
)

// reserve returns the intended size of the reserve file, which holds disk space for a recovery. A
// recovery has to save the files below /ctl, which are at most as large as the newest snapshot. So a
// small tree even fits as a whole, in case the journal has to begin with a snapshot. The result is
// limited to a small part of the disk.
func (d disk) reserve() int64 {
	return min(minReserve+min(d.snapshot, d.usable/32), maxReserve, d.size/32)
}

// reserved returns the current size of the reserve file, which holds disk space for a recovery.
func (f *tailer) reserved() int64 {
	info, err := f.storage.FS().Stat(filepath.Join(f.dir, reserveName))
	if err != nil {
		return 0
	}
	return info.Size()
}

// reserveGrowth returns by how many bytes the reserve, a file that holds disk space for a recovery, may
// grow now. If the next snapshot fits on the disk, the reserve does not take that snapshot's space.
func (d disk) reserveGrowth() int64 {
	spare := d.free
	if spare >= d.needed() {
		spare -= d.needed()
	}
	return max(0, min(d.reserve()-d.reserved, spare))
}

// reserveGoal caches the intended size of the file that reserves disk space for a recovery, with the
// revision of the snapshot for which that size was computed.
type reserveGoal struct{ snapshot, size int64 }

// fillReserve grows the reserve file toward its intended size. It measures the journal, and updates
// goal, only if the reserve is below the goal or there is a new snapshot.
func (f *tailer) fillReserve(goal *reserveGoal) error {
	snapshot := f.state.get(time.Now()).Snapshot
	if snapshot == goal.snapshot && goal.size > 0 && f.reserved() >= goal.size {
		return nil
	}
	_, d, err := f.readDisk()
	if err != nil {
		return nil // the compactor reports a journal that cannot be read
	}
	*goal = reserveGoal{snapshot, d.reserve()}
	growth := d.reserveGrowth()
	if growth == 0 {
		return nil
	}

	file, err := f.storage.FS().OpenFile(filepath.Join(f.dir, reserveName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	// Random bytes take up space even on a file system that compresses.
	_, err = io.CopyN(io.NewOffsetWriter(file, d.reserved), rand.Reader, growth)
	return cmp.Or(err, file.Sync(), file.Close())
}

// releaseReserve frees the disk space that the reserve file holds for a recovery, so that the journal
// can use it.
func (f *tailer) releaseReserve() error {
	f.released = cmp.Or(f.reserved(), f.released)
	err := f.storage.FS().Remove(filepath.Join(f.dir, reserveName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
