package journal

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// Two programs can want to write the journal of a node: one that runs by itself, and one that the
// node has started. The first goes before. It reserves the folder, and the other one then gives up
// its turn. Releases that know neither file below are programs that run by themselves. The
// operating system releases all of these locks when a process ends, however it does.
const (
	reservedName = "lock.reserved" // locked by a program that runs by itself
	turnName     = "lock.turn"     // locked by the program of a node while it has the folder
)

var (
	// ErrReserved reports that a program which runs by itself writes the journal, or is about to.
	ErrReserved = errors.New("a program that runs by itself writes this journal")

	// ErrOtherTurn reports that the program of another node still has the journal.
	ErrOtherTurn = errors.New("the program of another node still writes this journal")
)

// Reserve reserves the journal in an existing folder for a program that runs by itself. It returns
// when no program of a node writes the journal. The reservation lasts until release is called.
// Error: ErrLocked, if another program that runs by itself has it.
func Reserve(ctx context.Context, dir string) (release func() error, err error) {
	return Disk{}.Reserve(ctx, dir)
}

// Reserve is the function Reserve for a folder on d.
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

// Turn is the time in which the program of a node may write a journal.
type Turn struct {
	disk Disk
	dir  string
	lock fsenv.Lock
}

// TakeTurn begins a turn in an existing folder. Errors: ErrReserved, ErrOtherTurn.
func TakeTurn(dir string) (*Turn, error) { return Disk{}.TakeTurn(dir) }

// TakeTurn is the function TakeTurn for a folder on d.
func (d Disk) TakeTurn(dir string) (*Turn, error) {
	if d.isLocked(dir, reservedName) {
		return nil, ErrReserved
	}
	lock := d.FS().NewLock(filepath.Join(dir, turnName), true)
	ok, err := lock.TryLock()
	if err != nil {
		if d.isLocked(dir, lockName) { // this process cannot write there, and another one does
			return nil, ErrReserved
		}
		return nil, fmt.Errorf("%s: %w", lock.Path(), err)
	}
	if !ok {
		return nil, ErrOtherTurn
	}

	t := &Turn{d, dir, lock}
	if t.IsOver() || d.isLocked(dir, lockName) { // the folder may have been reserved meanwhile
		return nil, errors.Join(ErrReserved, t.End())
	}
	return t, nil
}

// IsOver reports whether the program has to stop writing, because another one has reserved the
// journal.
func (t *Turn) IsOver() bool { return t.disk.isLocked(t.dir, reservedName) }

// End ends the turn. The journal has to be closed before.
func (t *Turn) End() error { return t.lock.Unlock() }

// InUse reports whether a program writes the journal in a folder. Unlike Locked, it returns false
// if it cannot find out.
func InUse(dir string) bool { return Disk{}.isLocked(dir, lockName) }

// IsReserved reports whether a program that runs by itself writes the journal in a folder, or is
// about to. It returns false if it cannot find out.
func IsReserved(dir string) bool {
	var d Disk
	return d.isLocked(dir, reservedName) || InUse(dir) && !d.isLocked(dir, turnName)
}

// isLocked reports whether a process has locked a file. It returns false if there is none.
func (d Disk) isLocked(dir, name string) bool {
	path := filepath.Join(dir, name)
	if _, err := d.FS().Stat(path); err != nil {
		return false
	}
	lock := d.FS().NewLock(path, false)
	free, err := lock.TryRLock()
	return err == nil && (!free || lock.Unlock() != nil)
}
