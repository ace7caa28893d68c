package peer

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// readLeaseTime is the value for consensus.Config.ReadLease. 0 selects the default length.
const readLeaseTime = 0

// monotonicNow returns nanoseconds since the machine started, by a clock that advances while the
// machine is suspended: a node must know that it slept. The call never blocks, so it is a raw one.
// It takes a tenth of a microsecond, and does not wake another thread of the scheduler.
func monotonicNow() int64 {
	var ts unix.Timespec
	_, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if errno != 0 {
		panic("peer: no clock: " + errno.Error()) // Every kernel that Go supports has CLOCK_BOOTTIME.
	}
	return ts.Nano()
}
