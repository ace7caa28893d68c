package client

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// moment is a time of a clock that cannot be set and that also counts while the machine sleeps.
// Go's monotonic clock stops then, so the time of all sleeps is added to it. Programs can be tested
// in the virtual time of testing/synctest, since the rest is Go's clock.
type moment struct {
	at    time.Time
	slept time.Duration // since the machine started
}

// now returns a moment between the begin and the end of the call, also if it is interrupted: Go's
// clock is read first, and the one that counts sleeps last.
func now() moment {
	at := time.Now()
	awake := readClock(unix.CLOCK_MONOTONIC)
	return moment{at, readClock(unix.CLOCK_BOOTTIME) - awake}
}

// readClock reads a clock of the kernel. That never blocks, so the runtime need not know of it.
func readClock(id uintptr) time.Duration {
	var ts unix.Timespec
	if _, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0); err != 0 {
		panic("client: no clock: " + err.Error()) // every kernel that Go runs on has both
	}
	return time.Duration(ts.Nano())
}

// age returns the time since m.
func (m moment) age() time.Duration {
	now := now()
	return now.at.Sub(m.at) + now.slept - m.slept
}

// before reports whether m is the earlier one of two moments.
func (m moment) before(other moment) bool { return m.at.Before(other.at) }
