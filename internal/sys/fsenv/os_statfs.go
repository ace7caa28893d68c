//go:build linux || darwin || freebsd || dragonfly || aix

package fsenv

import (
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Space implements FS.
func (OS) Space(dir string) (size, free int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, err
	}
	return int64(s.Blocks) * blockSize(&s), int64(s.Bavail) * blockSize(&s), nil
}

// IsMounted implements FS.
func (OS) IsMounted(dir string) (bool, error) {
	var here, above unix.Stat_t
	err := unix.Stat(dir, &here)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		err = unix.Stat(filepath.Dir(dir), &above)
	}
	return here.Dev != above.Dev, err
}
