package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/gofrs/flock"
)

// ErrClaimed reports that another process has claimed a journal.
var ErrClaimed = errors.New("another node uses this journal, and each needs its own")

// Claim ensures that only one node at a time uses a journal. A recovery counts the journals of
// nodes that have ended, so each journal must belong to one process. The operating system releases
// a claim when the process ends. A nil Claim claims nothing.
type Claim struct {
	lock *flock.Flock // nil: nothing is claimed
	file fs.FileInfo  // the one that is locked
}

// Take claims the journal in a folder, and returns its id. If another journal has taken the place
// of the claimed one, it claims that instead. It writes nothing. Errors: ErrNoID, ErrClaimed.
func (c *Claim) Take(dir string) (id string, err error) {
	if c != nil {
		err = c.lockID(filepath.Join(dir, idName))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s: %w", dir, err)
	}

	id, err = ReadID(dir)
	if errors.Is(err, fs.ErrPermission) && c != nil && c.lock != nil {
		err = fmt.Errorf("%w: locks keep readers away on this file system, as on SMB: use a local disk, or NFS", err)
	}
	return id, err
}

func (c *Claim) lockID(path string) error {
	info, err := os.Stat(path)
	if err == nil && c.lock != nil && os.SameFile(c.file, info) {
		return nil
	}

	c.Release()
	if err != nil {
		return err
	}

	lock := flock.New(path, flock.SetFlag(os.O_RDONLY))
	if ok, err := lock.TryLock(); errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: on a network file system the node has to be able to write to its journal's folder (ReadWritePaths= in a unit of systemd)",
			err)
	} else if err != nil {
		return err
	} else if !ok {
		return ErrClaimed
	}

	c.lock, c.file = lock, info
	if now, err := os.Stat(path); err != nil || !os.SameFile(info, now) {
		c.Release()
		return errors.New("the journal was replaced a moment ago")
	}
	return nil
}

// Release ends the claim.
func (c *Claim) Release() {
	if c != nil && c.lock != nil {
		_ = c.lock.Unlock() // closes the file in any case
		c.lock = nil
	}
}
