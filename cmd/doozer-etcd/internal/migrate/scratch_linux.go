package migrate

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// newMemoryFile returns a file that is in memory until it is closed.
func newMemoryFile() (*os.File, error) {
	fd, err := unix.MemfdCreate("doozer-etcd", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	return os.NewFile(uintptr(fd), fmt.Sprint("/proc/self/fd/", fd)), nil
}
