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

// CacheEnd drops a file from the page cache, and loads its last n bytes again as single pages. A
// sequential read leaves large folios (groups of pages) in the cache. A short write to a folio is
// accounted as a write of the whole folio, and some file systems really write all of it. CacheEnd
// ignores errors, which only cost time.
func CacheEnd(fsys FS, path string, n int64) {
	f, err := Open(fsys, path)
	if err != nil {
		return
	}
	defer f.Close()

	direct, ok := f.(*os.File)
	if !ok {
		return
	}
	if info, err := direct.Stat(); err == nil {
		_ = unix.Fadvise(int(direct.Fd()), 0, 0, unix.FADV_DONTNEED)
		_ = unix.Fadvise(int(direct.Fd()), max(0, info.Size()-n), 0, unix.FADV_WILLNEED)
	}
}
