package journal

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
)

const lockName = "lock"

// These constants say how long and how often to try to lock a directory. The function Locked holds the
// lock for a moment, so the first attempt may fail.
const (
	lockTimeout = 200 * time.Millisecond
	lockPause   = 10 * time.Millisecond
)

// lockDir locks a directory until Unlock, or until the process ends. Error: ErrLocked.
func (d Disk) lockDir(dir string) (fsenv.Lock, error) { return d.lockFile(dir, lockName) }

// lockFile is like lockDir, but locks the named lock file in dir.
func (d Disk) lockFile(dir, name string) (fsenv.Lock, error) {
	lock := d.FS().NewLock(filepath.Join(dir, name), true)
	for begun := time.Now(); ; time.Sleep(lockPause) {
		switch ok, err := lock.TryLock(); {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", lock.Path(), err)
		case ok:
			return lock, nil
		case time.Since(begun) >= lockTimeout:
			return nil, fmt.Errorf("%s: %w", dir, ErrLocked)
		}
	}
}

// Locked reports whether a directory has an open Journal. It returns true if it cannot find out.
func Locked(dir string) bool { return Disk{}.Locked(dir) }

// Locked reports whether dir, on the file system d, has an open Journal. It returns true if it cannot
// find out.
func (d Disk) Locked(dir string) bool {
	lock := d.FS().NewLock(filepath.Join(dir, lockName), false)
	free, err := lock.TryRLock()
	return err != nil || lock.Unlock() != nil || !free
}
