package testcluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// dieWithParent makes the kernel kill a process when this program dies. The process has a group of
// its own, so Ctrl-C on a terminal reaches only this program, which then ends the process.
func dieWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

// standsStill reports whether all threads of a process are stopped, or it has ended.
func standsStill(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, path := range threads {
		stat, err := os.ReadFile(path)
		_, state, found := strings.Cut(string(stat), ") ") // the name in parentheses comes before
		if err == nil && found && !strings.HasPrefix(state, "T") && !strings.HasPrefix(state, "t") &&
			!strings.HasPrefix(state, "Z") {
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
