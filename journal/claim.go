package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// ErrClaimed reports that another process has claimed a journal.
var ErrClaimed = errors.New("another node uses this journal, and each needs its own")

// Claim ensures that only one node at a time uses a journal. A recovery needs the journals of a majority
// of the former members, so each journal must belong to one process. The operating system releases a
// claim when the process ends. A nil Claim claims nothing.
type Claim struct {
	lock fsenv.Lock  // nil: nothing is claimed
	file fs.FileInfo // the file that is locked
}

// Take claims the journal in a directory, and returns its id. If another journal has taken the place of
// the claimed one, it claims that instead. It writes nothing. Errors: ErrNoID, ErrClaimed.
func (c *Claim) Take(dir string) (id string, err error) { return c.TakeOn(Disk{}, dir) }

// TakeOn claims the journal in dir and returns its id, like Take, but on the file system d, which a test
// may simulate.
func (c *Claim) TakeOn(d Disk, dir string) (id string, err error) {
	if c != nil {
		err = c.lockID(d.FS(), filepath.Join(dir, idName))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%s: %w", dir, err)
	}

	id, err = d.ReadID(dir)
	if errors.Is(err, fs.ErrPermission) && c != nil && c.lock != nil {
		err = fmt.Errorf("%w: file locks block reads on this file system, as on SMB: use a local disk, or NFS", err)
	}
	return id, err
}

func (c *Claim) lockID(fsys fsenv.FS, path string) error {
	info, err := fsys.Stat(path)
	if err == nil && c.lock != nil && fsys.SameFile(c.file, info) {
		return nil
	}

	c.Release()
	if err != nil {
		return err
	}

	lock := fsys.NewLock(path, false)
	if ok, err := lock.TryLock(); errors.Is(err, syscall.EROFS) || errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: on a network file system the node has to be able to write to its journal's directory (ReadWritePaths= in the systemd unit)",
			err)
	} else if err != nil {
		return err
	} else if !ok {
		return ErrClaimed
	}

	c.lock, c.file = lock, info
	if now, err := fsys.Stat(path); err != nil || !fsys.SameFile(info, now) {
		c.Release()
		return errors.New("the journal was replaced while it was being locked")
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
