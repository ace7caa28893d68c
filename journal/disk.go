package journal

import (
	"context"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// Disk is the file system that journals are on. The zero Disk is the machine's, and the functions
// of this package use that one. Others exist only in Doozer's tests.
type Disk struct {
	other fsenv.FS // a test's file system, or nil for the real one
}

// DiskOf returns the file system that a test has attached to ctx, or else the real one.
func DiskOf(ctx context.Context) Disk {
	fsys := fsenv.Of(ctx)
	if _, ok := fsys.(fsenv.OS); ok {
		return Disk{}
	}
	return Disk{fsys}
}

// FS returns the file system, for the files that other packages keep in the directory of a journal.
func (d Disk) FS() fsenv.FS {
	if d.other == nil {
		return fsenv.OS{}
	}
	return d.other
}

// openFile opens a file for reading.
func (d Disk) openFile(path string) (fsenv.File, error) { return fsenv.Open(d.FS(), path) }

// syncFile makes the content of a file durable, no matter which process wrote it.
func (d Disk) syncFile(path string) error { return fsenv.Sync(d.FS(), path) }

// syncDir makes the list of files in a directory durable.
func (d Disk) syncDir(dir string) error { return fsenv.Sync(d.FS(), dir) }
