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

// reapDead reaps dead children until none is left, or until the next one belongs to Wait. That one
// may hide others, so Wait calls reapDead again.
func (c *Children) reapDead() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		pid := deadChild()
		if pid == 0 || c.started[pid] {
			return
		}
		_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // an error means that it is gone
	}
}

// childInfo is the part of a siginfo_t that is about a child, and room for the rest: the kernel
// writes 128 bytes.
type childInfo struct {
	signo, _, _ int32
	_           [0]uintptr // the union after these is aligned like a pointer
	pid         int32
	_           [128]byte
}

// deadChild returns the pid of a zombie, which it leaves as it is, or 0.
func deadChild() int {
	var info childInfo
	err := unix.Waitid(unix.P_ALL, 0, (*unix.Siginfo)(unsafe.Pointer(&info)), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT,
		nil)
	if err != nil || info.signo == 0 {
		return 0
	}
	return int(info.pid)
}
