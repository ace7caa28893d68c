package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Moment is a time of a clock that cannot be set and that also counts while the machine sleeps.
// Go's monotonic clock stops then, so the time of all sleeps is added to it. Programs can be tested
// in the virtual time of testing/synctest, since the rest is Go's clock.
type Moment struct {
	at    time.Time
	slept time.Duration // total time that the machine has been suspended since boot
}

// Now returns the current moment. The result lies within the call, even if the thread is preempted.
func Now() Moment {
	at := time.Now()
	return Moment{at, timeSlept(readClock)}
}

// maxSleepError is the most by which timeSlept can overestimate.
const maxSleepError = time.Millisecond

// timeSlept returns how long the machine has slept: the difference between two clocks. An
// interruption between the two readings would count as a sleep. In virtual time that would age a
// session although no time has passed. So timeSlept reads both clocks again after an interruption.
func timeSlept(read func(clock uintptr) time.Duration) time.Duration {
	for {
		awake := read(unix.CLOCK_MONOTONIC)
		total := read(unix.CLOCK_BOOTTIME)
		if read(unix.CLOCK_MONOTONIC)-awake <= maxSleepError {
			return total - awake
		}
	}
}

// readClock reads a clock of the kernel. That never blocks, so the runtime need not know of it.
func readClock(id uintptr) time.Duration {
	var ts unix.Timespec
	if _, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0); err != 0 {
		panic("client: no clock: " + err.Error()) // every kernel that Go supports has both clocks
	}
	return time.Duration(ts.Nano())
}

// Age returns the time since m.
func (m Moment) Age() time.Duration {
	at := time.Now()
	return m.addSleep(at.Sub(m.at), at.Round(0).Sub(m.at.Round(0)), readClock)
}

// addSleep returns the time since m, given that time by Go's monotonic clock and by the wall clock.
// The kernel adds each sleep to the wall clock, too. So the system calls of timeSlept are needed
// only if the two differ, to tell a sleep from a clock that was set. This assumes that the wall
// clock is not set back by the length of a sleep, to the millisecond.
func (m Moment) addSleep(awake, wall time.Duration, read func(clock uintptr) time.Duration) time.Duration {
	if (wall - awake).Abs() <= maxSleepError {
		return awake
	}
	return awake + timeSlept(read) - m.slept
}

// Before reports whether m is the earlier one of two moments.
func (m Moment) Before(other Moment) bool { return m.at.Before(other.at) }
