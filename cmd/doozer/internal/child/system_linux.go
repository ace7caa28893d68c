package child

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dieWithParent makes the kernel kill a command when doozer is killed, also before the watcher knows of
// it. The parent is the thread that starts the command, so that thread has to outlive the command.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// adoptOrphans turns subreaper mode on or off. In that mode doozer becomes the parent of orphaned
// descendants, and can wait for them.
func adoptOrphans(on bool) {
	arg := uintptr(0)
	if on {
		arg = 1
	}
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, arg, 0, 0, 0) // if this fails, init reaps the orphans
}

// passedHere returns the Linux-specific signals to forward to a command: SIGPWR, and the real-time
// signals SIGRTMIN+1 to SIGRTMAX.
func passedHere() []os.Signal {
	sigs := []os.Signal{syscall.SIGPWR}
	for sig := syscall.Signal(35); sig <= 64; sig++ {
		sigs = append(sigs, sig)
	}
	return sigs
}

// stopsProcess installs the kernel's default action for sig, which suspends the process, until restore
// is called. Package os/signal cannot do that once it has handled SIGTSTP.
func stopsProcess(sig syscall.Signal) (restore func()) {
	var byDefault, handled [32]uintptr // oversized buffers for struct sigaction; all zeros means SIG_DFL
	if !swapAction(sig, &byDefault, &handled) {
		return func() {}
	}
	return func() { swapAction(sig, &handled, &byDefault) }
}

// swapAction installs action for a signal, stores the previous action in old, and reports success.
func swapAction(sig syscall.Signal, action, old *[32]uintptr) bool {
	const maskSize = 8 // the size in bytes of a mask for 64 signals
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(action)),
		uintptr(unsafe.Pointer(old)), maskSize, 0, 0)
	return errno == 0
}

const seesStops = true // proc.StoppedBy can detect a suspended command on this system

// RoomForExec returns the limits of Linux (bprm_stack_limits in its fs/exec.c). One string can have 32
// pages. The total is a quarter of the stack limit, but at least 128 KiB and at most 6 MiB.
func RoomForExec() ExecRoom {
	const least, most = 128 << 10, 6 << 20
	total := most
	var stack syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_STACK, &stack); err == nil {
		total = int(max(least, min(most, stack.Cur/4)))
	}
	return ExecRoom{Each: 32 * os.Getpagesize(), Total: total}
}
