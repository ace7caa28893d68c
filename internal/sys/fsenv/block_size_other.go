//go:build darwin || freebsd || dragonfly || aix

package fsenv

import "golang.org/x/sys/unix"

// blockSize returns the unit of the block counts in s, in bytes.
func blockSize(s *unix.Statfs_t) int64 { return int64(s.Bsize) }
