//go:build unix

package api

import (
	"math"
	"syscall"
)

// OpenFiles returns how many files and sockets this process may have open. The Go runtime has
// raised that limit as far as the system allows.
func OpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(uint64(limit.Cur), math.MaxInt32))
}
