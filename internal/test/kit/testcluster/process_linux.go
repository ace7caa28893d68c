package testcluster

import (
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// dieWithParent makes the kernel kill a process when this program dies. The process has a group of
// its own, so Ctrl-C on a terminal reaches only this program, which then ends the process.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

// standsStill reports whether all threads of a process are stopped, or it has ended.
func standsStill(pid int) bool {
	threads, _ := procfs.AllThreads(pid) // none if it has ended
	for _, thread := range threads {
		if stat, err := thread.Stat(); err == nil && !strings.ContainsAny(stat.State, "TtZ") {
			return false
		}
	}
	return true
}

// sleep is time.Sleep, which can last a millisecond too long.
func sleep(d time.Duration) {
	left := syscall.NsecToTimespec(int64(d))
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
	}
}
