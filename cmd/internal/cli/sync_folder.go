package cli

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"syscall"
)

// SyncFolder calls fsync on a local directory, so that its new entries survive a power cut. It returns
// nil without syncing if the directory is unreadable, or the system cannot sync it.
func SyncFolder(dir string) error {
	if runtime.GOOS == "windows" { // Windows refuses to sync a directory
		return nil
	}
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrPermission) {
		return nil // a directory can be writable without being readable
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}
