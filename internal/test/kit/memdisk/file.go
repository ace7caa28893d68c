package memdisk

import (
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
)

// file is an open file or folder. It implements fsenv.File.
type file struct {
	process *Process
	node    *inode
	name    string
	flag    int
	offset  int64 // the mutex of the Disk guards it
}

// call is Process.call for a file that has to be open.
func (f *file) call(op Op, do func() error) error {
	return f.process.call(op, f.name, func() error {
		if !f.process.files[f] {
			return fs.ErrClosed
		}
		return do()
	})
}

func (f *file) isWritable() bool { return f.flag&(os.O_WRONLY|os.O_RDWR) != 0 }

func (f *file) Name() string { return f.name }

func (f *file) Read(b []byte) (n int, err error) {
	err = f.call(Read, func() error {
		rest, err := f.contentFrom(f.offset)
		n = copy(b, rest)
		f.offset += int64(n)
		return err
	})
	if err == nil && n == 0 && len(b) > 0 {
		return 0, io.EOF
	}
	return n, err
}

func (f *file) ReadAt(b []byte, at int64) (n int, err error) {
	err = f.call(Read, func() error {
		rest, err := f.contentFrom(at)
		n = copy(b, rest)
		return err
	})
	if err == nil && n < len(b) {
		return n, io.EOF
	}
	return n, err
}

// readAll returns the whole content in one call.
func (f *file) readAll() (b []byte, err error) {
	err = f.call(Read, func() error {
		all, err := f.contentFrom(0)
		b = append(b, all...)
		return err
	})
	return b, err
}

// contentFrom returns the content from an offset on, without copying it.
func (f *file) contentFrom(at int64) ([]byte, error) {
	switch {
	case f.flag&os.O_WRONLY != 0:
		return nil, syscall.EBADF
	case f.node.isFolder():
		return nil, syscall.EISDIR
	case at < 0:
		return nil, syscall.EINVAL
	}
	return f.node.data[min(at, f.node.size()):], nil
}

func (f *file) Seek(offset int64, whence int) (at int64, err error) {
	err = f.call(Seek, func() error {
		switch whence {
		case io.SeekCurrent:
			offset += f.offset
		case io.SeekEnd:
			offset += f.node.size()
		}
		if offset < 0 {
			return syscall.EINVAL
		}
		f.offset, at = offset, offset
		return nil
	})
	return at, err
}

func (f *file) Write(b []byte) (n int, err error) {
	err = f.call(Write, func() (err error) {
		if f.flag&os.O_APPEND != 0 {
			f.offset = f.node.size()
		}
		n, err = f.writePart(b, f.offset)
		f.offset += int64(n)
		return err
	})
	return n, err
}

func (f *file) WriteAt(b []byte, at int64) (n int, err error) {
	err = f.call(Write, func() (err error) {
		n, err = f.writePart(b, at)
		return err
	})
	return n, err
}

// writePart writes as much of b as the faults and the free space allow.
func (f *file) writePart(b []byte, at int64) (n int, err error) {
	d := f.process.disk
	switch {
	case !f.isWritable():
		return 0, syscall.EBADF
	case at < 0:
		return 0, syscall.EINVAL
	case len(b) == 0:
		return 0, nil
	case d.happens(d.faults.WriteErrors):
		b, err = b[:d.random.IntN(len(b))], syscall.EIO
	}

	end := at + int64(len(b))
	if possible := f.limitSize(end); possible < end {
		b, err = b[:max(0, possible-at)], syscall.ENOSPC
	}
	f.node.writeAt(b, at)
	d.addBacklog(len(b))
	return len(b), err
}

// limitSize returns the size that is wanted, or the largest one that the free space allows.
func (f *file) limitSize(wanted int64) int64 {
	has := wholeBlocks(f.node.size())
	if wanted <= has {
		return wanted
	}
	return min(wanted, has+f.process.disk.freeBytes())
}

func (f *file) Truncate(size int64) error {
	return f.call(Truncate, func() error {
		if !f.isWritable() || size < 0 {
			return syscall.EINVAL
		}
		if f.limitSize(size) < size { // files have no holes
			return syscall.ENOSPC
		}
		f.node.truncate(size)
		return nil
	})
}

func (f *file) Sync() error {
	return f.call(Sync, func() error {
		d, n := f.process.disk, f.node
		fails := d.happens(d.faults.SyncErrors)
		switch {
		case fails && n.isFolder():
			return syscall.EIO
		case fails:
			n.saveSectors(max(n.size(), int64(len(n.durableData))), drawSurvivors(d.random, len(n.dirty)))
			return syscall.EIO
		case n.isFolder():
			n.syncEntries()
		default:
			n.saveSectors(n.size(), func() bool { return true })
		}
		return nil
	})
}

func (f *file) Stat() (i fs.FileInfo, err error) {
	err = f.call(Stat, func() error {
		i = f.node.info(path.Base(f.name))
		return nil
	})
	return i, err
}

func (f *file) Chmod(mode fs.FileMode) error {
	return f.call(Chmod, func() error {
		f.node.setMode(mode)
		return nil
	})
}

func (f *file) Close() error {
	return f.call(Close, func() error {
		f.release()
		return nil
	})
}

// release closes the file, which ends its lock.
func (f *file) release() {
	delete(f.node.locks, f)
	delete(f.process.files, f)
}
