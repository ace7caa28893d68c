package fsenv

import (
	"os"
	"path/filepath"
	"testing"
	"unsafe"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/test/kit/poll"
)

func TestCacheEndKeepsOnlyLastPages(t *testing.T) {
	const pages = 1024
	page, path := os.Getpagesize(), filepath.Join(t.TempDir(), "file")
	var disk unix.Statfs_t
	assert.Equal(t, nil, unix.Statfs(filepath.Dir(path), &disk))
	if disk.Type == unix.TMPFS_MAGIC {
		t.Skip("tmpfs has its files in the page cache")
	}
	f, err := os.Create(path)
	assert.Equal(t, nil, err)
	defer f.Close()
	_, err = f.Write(make([]byte, pages*page))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, f.Sync())
	mapped, err := unix.Mmap(int(f.Fd()), 0, pages*page, unix.PROT_READ, unix.MAP_SHARED)
	assert.Equal(t, nil, err)
	defer unix.Munmap(mapped)

	poll.Until(t, "the last page is cached, and the first one is not", func() bool {
		CacheEnd(OS{}, path, int64(2*page))
		var cached [pages]byte
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)),
			uintptr(unsafe.Pointer(&cached)))
		assert.Equal(t, unix.Errno(0), errno)
		return cached[0]&1 == 0 && cached[pages-1]&1 == 1
	})
}
