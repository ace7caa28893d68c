package testcluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// CPUTime returns the processor time that a process has used. Only Linux has the file that it
// reads.
func CPUTime(pid int) (time.Duration, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	const tick = 10 * time.Millisecond // USER_HZ is 100 on all systems that Go supports
	stat, err := p.Stat()
	return time.Duration(stat.UTime+stat.STime) * tick, err
}

// Children returns the ids of the processes that a process has started, and that have not ended.
// Only Linux has the files that it reads.
func Children(pid int) (pids []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, file := range files {
		list, _ := os.ReadFile(file) // the thread may have ended
		for id := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(id); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// ResidentMemory returns how many bytes of memory a process occupies. Only Linux has the file that
// it reads.
func ResidentMemory(pid int) (int64, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, err
	}
	status, err := p.NewStatus()
	if err == nil && status.VmRSS == 0 {
		err = errors.New("the kernel does not report resident memory")
	}
	return int64(status.VmRSS), err
}
