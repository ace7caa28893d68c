// Package fsenv lets a journal run on a simulated disk in tests. All access to a journal's files goes
// through an FS. A context carries the FS to a node and to a journal's writer, as it carries the network
// of package netenv. If the context has no FS, they use OS, which makes the same system calls as if this
// package did not exist.
package fsenv

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// FS is a file system, as one process sees it. Methods without a comment are those of package os.
// Any goroutine may use it.
type FS interface {
	OpenFile(path string, flag int, mode fs.FileMode) (File, error)
	CreateTemp(dir, pattern string) (File, error)
	ReadFile(path string) ([]byte, error)
	ReadDir(dir string) ([]fs.DirEntry, error)
	MkdirAll(dir string, mode fs.FileMode) error
	Chmod(path string, mode fs.FileMode) error
	Rename(from, to string) error
	Remove(path string) error
	Stat(path string) (fs.FileInfo, error)
	SameFile(a, b fs.FileInfo) bool

	// ModTime returns when a file or a directory changed last. It is cheaper than Stat.
	ModTime(path string) (time.Time, error)
	// Resolve returns the absolute path of an existing file, without symbolic links.
	Resolve(path string) (string, error)
	// Space returns the size and the free bytes of the file system that contains dir.
	Space(dir string) (size, free int64, err error)
	// IsMounted reports whether dir is a mount point: its parent is on another file system.
	IsMounted(dir string) (bool, error)
	// NewLock returns a Lock that is not held. With create, locking creates a missing file.
	NewLock(path string, create bool) Lock
}

// File is the part of *os.File that a journal needs.
type File interface {
	io.ReadWriteSeeker
	io.ReaderAt
	io.WriterAt
	io.Closer
	Name() string
	Stat() (fs.FileInfo, error)
	Chmod(mode fs.FileMode) error
	Truncate(size int64) error
	Sync() error
}

// Lock is an advisory lock of a file: see flock(2). It ends with its process. The methods are those
// of github.com/gofrs/flock.
type Lock interface {
	TryLock() (bool, error)
	TryRLock() (bool, error)
	Unlock() error
	Path() string
	Stat() (fs.FileInfo, error)
}

type key struct{}

// With returns a context whose nodes and journal writers use fsys instead of the machine's file system.
func With(ctx context.Context, fsys FS) context.Context { return context.WithValue(ctx, key{}, fsys) }

// Of returns the file system of a context. That is OS, unless the context comes from With.
func Of(ctx context.Context) FS {
	if fsys, ok := ctx.Value(key{}).(FS); ok {
		return fsys
	}
	return OS{}
}

// Open is os.Open.
func Open(fsys FS, path string) (File, error) { return fsys.OpenFile(path, os.O_RDONLY, 0) }

// WriteFile is os.WriteFile.
func WriteFile(fsys FS, path string, b []byte, mode fs.FileMode) error {
	f, err := fsys.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return cmp.Or(err, f.Close())
}

// ReplaceFile writes a file atomically and durably: a power cut leaves the old content or the new
// one. It uses the path with ".tmp" appended meanwhile.
func ReplaceFile(fsys FS, path string, b []byte, mode fs.FileMode) error {
	temp := path + ".tmp"
	f, err := fsys.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return err
	}
	if _, err = f.Write(b); err == nil {
		err = f.Sync()
	}
	if err := cmp.Or(err, f.Close()); err != nil {
		return err
	}

	if err := fsys.Rename(temp, path); err != nil {
		return err
	}
	return Sync(fsys, filepath.Dir(path))
}

// Sync makes the content of a file durable, no matter which process wrote it. For a directory, that is
// the list of its files.
func Sync(fsys FS, path string) error {
	f, err := Open(fsys, path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}
