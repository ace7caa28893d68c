package journal

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// Two programs can want to write a node's journal: a standalone writer, and a writer that the node has
// started. The standalone writer has priority. It reserves the directory, and the node's writer then
// gives up its turn. A writer that holds neither lock file counts as standalone. The operating
// system releases all of these locks when a process ends, even by a crash.
const (
	reservedName = "lock.reserved" // locked by a standalone writer
	turnName     = "lock.turn"     // locked by a node's own writer while it uses the journal
)

var (
	// ErrReserved reports that a standalone writer, which no node has started, writes the journal or is
	// about to.
	ErrReserved = errors.New("a standalone doozer-backup process writes this journal")

	// ErrOtherTurn reports that the writer of another node still has the journal.
	ErrOtherTurn = errors.New("the journal writer of another node still writes this journal")
)

// Reserve reserves the journal in an existing directory for a standalone writer, which no node has
// started. It waits until no node's writer uses the journal. The reservation lasts until release is
// called. Error: ErrLocked, if another standalone writer has reserved the journal.
func (d Disk) Reserve(ctx context.Context, dir string) (release func() error, err error) {
	reserved, err := d.lockFile(dir, reservedName)
	if err != nil {
		return nil, err
	}
	for d.isLocked(dir, turnName) {
		select {
		case <-ctx.Done():
			return nil, errors.Join(ctx.Err(), reserved.Unlock())
		case <-time.After(lockPause):
		}
	}
	return reserved.Unlock, nil
}

// Turn is the permission of a node's own writer to write a journal, until a standalone writer reserves
// the journal.
type Turn struct {
	disk Disk
	dir  string
	lock fsenv.Lock
}

// TakeTurn gives a writer that a node has started the right to write the journal in an existing
// directory. It returns ErrReserved if a standalone writer has the journal, and ErrOtherTurn if another
// node's writer has it.
func (d Disk) TakeTurn(dir string) (*Turn, error) {
	if d.isLocked(dir, reservedName) {
		return nil, ErrReserved
	}
	lock := d.FS().NewLock(filepath.Join(dir, turnName), true)
	ok, err := lock.TryLock()
	if err != nil {
		if d.isLocked(dir, lockName) { // this process cannot lock the file, and another writer is active
			return nil, ErrReserved
		}
		return nil, fmt.Errorf("%s: %w", lock.Path(), err)
	}
	if !ok {
		return nil, ErrOtherTurn
	}

	t := &Turn{d, dir, lock}
	if t.IsOver() || d.isLocked(dir, lockName) { // the directory may have been reserved meanwhile
		return nil, errors.Join(ErrReserved, t.End())
	}
	return t, nil
}

// IsOver reports whether the node's writer has to stop, because a standalone writer has reserved the
// journal.
func (t *Turn) IsOver() bool { return t.disk.isLocked(t.dir, reservedName) }

// End gives up the right to write the journal. The caller must close the journal first.
func (t *Turn) End() error { return t.lock.Unlock() }

// InUse reports whether a program writes the journal in a directory. Unlike Locked, it returns false if
// it cannot find out.
func InUse(dir string) bool { return Disk{}.isLocked(dir, lockName) }

// IsReserved reports whether a standalone writer, which no node has started, writes the journal in a
// directory, or is about to. It returns false if it cannot find out.
func IsReserved(dir string) bool {
	var d Disk
	return d.isLocked(dir, reservedName) || InUse(dir) && !d.isLocked(dir, turnName)
}

// isLocked reports whether a process has locked a file. It returns false if the file does not exist.
func (d Disk) isLocked(dir, name string) bool {
	path := filepath.Join(dir, name)
	if _, err := d.FS().Stat(path); err != nil {
		return false
	}
	lock := d.FS().NewLock(path, false)
	free, err := lock.TryRLock()
	return err == nil && (!free || lock.Unlock() != nil)
}
