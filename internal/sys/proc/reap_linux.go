package proc

import (
	"os"
	"os/signal"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// startReaper reaps at each SIGCHLD.
func (c *Children) startReaper() {
	ends := make(chan os.Signal, 1)
	signal.Notify(ends, syscall.SIGCHLD)
	go func() {
		for {
			c.reapDead()
			select {
			case <-ends:
			case <-c.changed:
			}
		}
	}()
}

// reapDead reaps dead children until none is left, or until the next one was started by Start, and so
// belongs to Wait. That child may hide other dead children, so Wait wakes the reaper again.
func (c *Children) reapDead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		// WNOWAIT only peeks, so the child stays a zombie
		pid := int(askAboutChild(unix.P_ALL, 0, unix.WEXITED|unix.WNOWAIT).pid)
		if pid == 0 || c.started[pid] {
			return
		}
		_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // an error means that the child is gone
	}
}

// childInfo is the part of a siginfo_t that is about a child, and room for the rest: the kernel
// writes 128 bytes.
type childInfo struct {
	_              [3]int32
	_              [0]uintptr // aligns the following C union like a pointer
	pid, _, status int32
	_              [128]byte
}

// askAboutChild is waitid(2) without waiting. If no child has changed its state, all fields are 0.
func askAboutChild(kind, pid, options int) (info childInfo) {
	// After an error info stays zero, as if no child had changed its state.
	_ = unix.Waitid(kind, pid, (*unix.Siginfo)(unsafe.Pointer(&info)), options|unix.WNOHANG, nil)
	return info
}

// StoppedBy returns the signal that has stopped a child, such as SIGTSTP by Ctrl-Z, or 0 if it is not
// stopped. It reports a stop once, and leaves the child's exit status to the goroutine that waits for
// it.
func StoppedBy(pid int) syscall.Signal {
	return syscall.Signal(askAboutChild(unix.P_PID, pid, unix.WSTOPPED).status)
}
