package memdisk

import (
	"io/fs"
	"os"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// lock implements fsenv.Lock. As with flock(2), it belongs to an open file: it excludes other locks
// of its own process, too, and does not follow the name to a new file.
type lock struct {
	process *Process
	path    string
	flag    int
	held    *file // nil: it is not held
}

// NewLock implements fsenv.FS. One goroutine at a time may use the lock.
func (p *Process) NewLock(path string, create bool) fsenv.Lock {
	l := &lock{process: p, path: path, flag: os.O_RDONLY}
	if create {
		l.flag |= os.O_CREATE
	}
	return l
}

func (l *lock) TryLock() (bool, error) { return l.tryLock(true) }

func (l *lock) TryRLock() (bool, error) { return l.tryLock(false) }

func (l *lock) tryLock(exclusive bool) (ok bool, err error) {
	f := l.held
	if f == nil {
		if f, err = l.process.openFile(l.path, l.flag, 0o600); err != nil {
			return false, err
		}
	}

	err = f.call(Lock, func() error {
		for other, isExclusive := range f.node.locks {
			if other != f && (exclusive || isExclusive) {
				return nil
			}
		}
		f.node.locks[f], ok = exclusive, true
		return nil
	})
	if ok {
		l.held = f
	} else if l.held == nil {
		_ = f.Close() // fails only if the process has ended
	}
	return ok, err
}

func (l *lock) Unlock() error {
	f := l.held
	if f == nil {
		return nil
	}
	l.held = nil
	return f.Close()
}

func (l *lock) Path() string { return l.path }

func (l *lock) Stat() (fs.FileInfo, error) {
	if l.held == nil {
		return l.process.Stat(l.path)
	}
	return l.held.Stat()
}
