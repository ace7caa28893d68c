package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// CPUTime returns the processor time that a process has used. Only Linux has the file that it
// reads.
func CPUTime(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	return parseCPUTime(stat)
}

// parseCPUTime adds the user and the system time, which are the 14th and the 15th field. The second
// field is a name, and may contain anything.
func parseCPUTime(stat []byte) (time.Duration, error) {
	const tick = 10 * time.Millisecond // USER_HZ is 100 on all systems that Go supports
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) < 13 {
		return 0, errors.New("the kernel does not report processor times")
	}
	user, err := strconv.Atoi(string(fields[11]))
	system, err2 := strconv.Atoi(string(fields[12]))
	return time.Duration(user+system) * tick, errors.Join(err, err2)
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
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	return parseResidentMemory(status)
}

func parseResidentMemory(status []byte) (int64, error) {
	_, rest, _ := bytes.Cut(status, []byte("VmRSS:"))
	var kib int64
	if _, err := fmt.Sscan(string(rest), &kib); err != nil {
		return 0, fmt.Errorf("the kernel does not report resident memory: %w", err)
	}
	return kib << 10, nil
}
