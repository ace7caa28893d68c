package fsync

import (
	"io/fs"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ModTime returns when a file or a directory last changed. It is meant for a path that is in constant
// use: the kernel then has the answer in memory, so a raw system call is safe, and avoids the cost of
// Go's scheduler.
func ModTime(path string) (time.Time, error) {
	name, err := syscall.BytePtrFromString(path)
	if err != nil {
		return time.Time{}, err
	}
	var info unix.Statx_t
	at := unix.AT_FDCWD // a variable, because the constant is negative
	_, _, errno := syscall.RawSyscall6(unix.SYS_STATX, uintptr(at), uintptr(unsafe.Pointer(name)), 0, unix.STATX_MTIME,
		uintptr(unsafe.Pointer(&info)), 0)
	if errno != 0 {
		return time.Time{}, &fs.PathError{Op: "stat", Path: path, Err: errno}
	}
	return time.Unix(info.Mtime.Sec, int64(info.Mtime.Nsec)), nil
}
