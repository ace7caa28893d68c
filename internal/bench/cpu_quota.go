package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// cpuQuota is a cgroup that limits the CPU time of a node in each 100 ms, as a container's limit does.
type cpuQuota struct {
	dir        string
	file, none string // the file with the limit, and its content without one
}

// newCPUQuota moves a process and its children into a new cgroup, without a limit. That needs root.
func newCPUQuota(pid int) (q cpuQuota, err error) {
	root := "/sys/fs/cgroup"
	q.file, q.none = "cpu.max", "max"
	if _, err := os.Stat(root + "/cpu/cpu.cfs_quota_us"); err == nil { // version 1
		root, q.file, q.none = root+"/cpu", "cpu.cfs_quota_us", "-1"
	}
	if q.dir, err = os.MkdirTemp(root, "doozer-bench-"); err != nil {
		return q, fmt.Errorf("create a cgroup, which needs root: %w", err)
	}
	for _, one := range append(testcluster.Children(pid), pid) {
		err = errors.Join(err, q.writeFile("cgroup.procs", strconv.Itoa(one)))
	}
	return q, err
}

// setLimit allows a percentage of a core. 0 removes the limit.
func (q cpuQuota) setLimit(percent float64) error {
	if percent == 0 {
		return q.writeFile(q.file, q.none)
	}
	return q.writeFile(q.file, strconv.Itoa(int(1000*percent))) // in microseconds
}

func (q cpuQuota) writeFile(name, text string) error {
	return os.WriteFile(filepath.Join(q.dir, name), []byte(text), 0)
}

// Close removes the cgroup. Its processes must have ended.
func (q cpuQuota) Close() error { return os.Remove(q.dir) }
