package writer

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A recovered cluster serves only after its journals have saved its files below /ctl. Other
// programs can fill a disk, so a member's journal holds that space in a file, and removes the file
// when a recovery begins.

const (
	reserveName = "reserve"
	minReserve  = 256 << 10 // for the changes until the cluster serves
	maxReserve  = 16 << 20  // the files of some 50,000 sessions
)

// reserve returns the size of the reserve. The snapshot contains the files below /ctl, so they are
// no larger. A small tree fits as a whole, in case the journal has to begin with a snapshot.
func (d disk) reserve() int64 {
	return min(minReserve+d.snapshot, maxReserve, d.size/32)
}

// reserved returns the size that the reserve has now.
func (f *follower) reserved() int64 {
	info, err := f.storage.FS().Stat(filepath.Join(f.dir, reserveName))
	if err != nil {
		return 0
	}
	return info.Size()
}

// fillReserve lets the reserve grow to its size. It leaves the room for the next snapshot, if there
// is so much.
func (f *follower) fillReserve() error {
	_, d, err := f.readDisk()
	if err != nil {
		return nil // the compactor reports a journal that cannot be read
	}

	had, spare := f.reserved(), d.free
	if spare >= d.needed() {
		spare -= d.needed()
	}
	missing := min(d.reserve()-had, spare)
	if missing <= 0 {
		return nil
	}

	file, err := f.storage.FS().OpenFile(filepath.Join(f.dir, reserveName), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(io.NewOffsetWriter(file, had), rand.Reader, missing) // zeros could be compressed
	return cmp.Or(err, file.Sync(), file.Close())
}

// releaseReserve gives the space of the reserve to the journal.
func (f *follower) releaseReserve() error {
	err := f.storage.FS().Remove(filepath.Join(f.dir, reserveName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
