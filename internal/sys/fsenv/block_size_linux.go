package fsenv

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockSize returns the unit of the block counts in s, in bytes. Bsize is only the best size for a
// transfer, which is 256 times as much on virtiofs.
func blockSize(s *unix.Statfs_t) int64 { return int64(cmp.Or(s.Frsize, s.Bsize)) }
