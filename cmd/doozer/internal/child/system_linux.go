package child

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dieWithParent makes the kernel kill a command when doozer is killed, also before the watcher knows
// of it. The parent is the thread that starts the command, so that has to live as long.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// adoptOrphans makes doozer the parent of processes whose parents have ended, or stops that. So it
// sees their end.
func adoptOrphans(on bool) {
	arg := uintptr(0)
	if on {
		arg = 1
	}
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, arg, 0, 0, 0) // without it init sees to them
}

// passedHere are signals that only Linux has: of a power failure, and those that a program gives a
// meaning of its own (SIGRTMIN+1 to SIGRTMAX).
func passedHere() []os.Signal {
	sigs := []os.Signal{syscall.SIGPWR}
	for sig := syscall.Signal(35); sig <= 64; sig++ {
		sigs = append(sigs, sig)
	}
	return sigs
}

// stopsProcess has a signal stop this process, until restore is called, though the program handles
// it otherwise. Once os/signal has handled SIGTSTP, it cannot bring the kernel's default back.
func stopsProcess(sig syscall.Signal) (restore func()) {
	var byDefault, handled [32]uintptr // a kernel's sigaction, and room: all zero is the default
	if !swapAction(sig, &byDefault, &handled) {
		return func() {}
	}
	return func() { swapAction(sig, &handled, &byDefault) }
}

// swapAction sets what the kernel does at a signal, and reads what it did.
func swapAction(sig syscall.Signal, action, old *[32]uintptr) bool {
	const maskSize = 8 // of 64 signals
	_, _, errno := unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(action)),
		uintptr(unsafe.Pointer(old)), maskSize, 0, 0)
	return errno == 0
}

const seesStops = true // proc.StoppedBy tells

// RoomForExec returns the room that Linux gives (bprm_stack_limits in its fs/exec.c): 32 pages for
// a string; for all a quarter of the stack's limit, but at least 128 KiB and at most 6 MiB.
func RoomForExec() ExecRoom {
	const least, most = 128 << 10, 6 << 20
	total := most
	var stack syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_STACK, &stack); err == nil {
		total = int(max(least, min(most, stack.Cur/4)))
	}
	return ExecRoom{Each: 32 * os.Getpagesize(), Total: total}
}
