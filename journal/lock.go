package journal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"
)

const lockName = "lock"

// How long and how often to try a locked folder. Locked holds the lock for a moment, so the first
// attempt may fail.
const (
	lockPatience = 200 * time.Millisecond
	lockPause    = 10 * time.Millisecond
)

// lockDir locks a folder until Unlock, or until the process ends. Error: ErrLocked.
func lockDir(dir string) (*flock.Flock, error) { return lockFile(dir, lockName) }

// lockFile is lockDir for one of the files that stand for different rights in a folder.
func lockFile(dir, name string) (*flock.Flock, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lockPatience)
	defer cancel()
	lock := flock.New(filepath.Join(dir, name))
	switch ok, err := lock.TryLockContext(ctx, lockPause); {
	case err != nil && !errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("%s: %w", lock.Path(), err)
	case !ok:
		return nil, fmt.Errorf("%s: %w", dir, ErrLocked)
	}
	return lock, nil
}

// Locked reports whether a folder has an open Journal. It returns true if it cannot find out.
func Locked(dir string) bool {
	lock := flock.New(filepath.Join(dir, lockName), flock.SetFlag(os.O_RDONLY))
	free, err := lock.TryRLock()
	return err != nil || lock.Unlock() != nil || !free
}
