//go:build linux || darwin || freebsd || dragonfly || aix

package status

import "golang.org/x/sys/unix"

// freeBytes returns the free space on the disk of a folder, or 0 if that is unknown.
func freeBytes(dir string) int64 {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0
	}
	return int64(fs.Bavail) * int64(fs.Bsize)
}
