package fsenv

import (
	"os"

	"golang.org/x/sys/unix"
)

// DropCache asks the kernel to drop a file from the page cache, so that the next read reaches the
// disk. It ignores errors: that read reports them, or is served from the cache.
func DropCache(fsys FS, path string) {
	f, err := Open(fsys, path)
	if err != nil {
		return
	}
	defer f.Close()

	direct, ok := f.(*os.File)
	if ok {
		_ = unix.Fadvise(int(direct.Fd()), 0, 0, unix.FADV_DONTNEED)
	}
}
