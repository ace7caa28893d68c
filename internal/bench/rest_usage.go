package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// resourceUse is what processes have used since their start. Only Linux has these counters.
type resourceUse struct {
	cpu     time.Duration
	dirtied uint64 // bytes of the page cache. A small write counts a whole folio, which can be many pages
}

// readUsage returns the sum over some processes and all their descendants.
func readUsage(procs ...*testcluster.Process) (sum resourceUse, err error) {
	for _, p := range procs {
		if !p.Alive() {
			return sum, fmt.Errorf("%s has ended: %s", p.Name, p.Stderr.Tail())
		}
		if err := sum.addFamily(p.Cmd.Process.Pid); err != nil {
			return sum, fmt.Errorf("the usage of %s: %w", p.Name, err)
		}
	}
	return sum, nil
}

// addFamily adds a process and its descendants. The kernel adds the counters of an ended child to
// its parent's, so no sum shrinks.
func (u *resourceUse) addFamily(pid int) error {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return err
	}
	cpu, cpuErr := readCPUClock(pid)
	stat, statErr := p.Stat()
	io, ioErr := p.IO()
	if err := errors.Join(cpuErr, statErr, ioErr); err != nil {
		return err
	}
	const tick = 10 * time.Millisecond
	u.cpu += cpu + time.Duration(stat.CUTime+stat.CSTime)*tick
	u.dirtied += io.WriteBytes
	for _, child := range testcluster.Children(pid) {
		err = errors.Join(err, u.addFamily(child))
	}
	return err
}

// readCPUClock returns the scheduler's nanoseconds for all threads of a process, also ended ones.
// A process at rest uses too few of the ticks that testcluster.CPUTime counts.
func readCPUClock(pid int) (time.Duration, error) {
	const schedulerClock = 2
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &used) // the id of clock_getcpuclockid(3)
	return time.Duration(used.Nano()), err
}

// restSample has the counters of a cluster and its programs at one time.
type restSample struct {
	at                time.Time
	servers, programs resourceUse

	// These are from all processes of the machine.
	packets uint64 // on the loopback
	written uint64 // bytes that the disk has received
}

// findDevice returns the file with the counters of the disk that has a folder.
func findDevice(folder string) (string, error) {
	var info unix.Stat_t
	if err := unix.Stat(folder, &info); err != nil {
		return "", fmt.Errorf("-disk %s: %w", folder, err)
	}
	device := fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(uint64(info.Dev)), unix.Minor(uint64(info.Dev)))
	if _, err := readWritten(device); err != nil {
		return "", fmt.Errorf("-disk needs a folder on a block device, as with ext4 or XFS, and %s is on none: %w", folder, err)
	}
	return device, nil
}

// readWritten returns the bytes that a device has received.
func readWritten(device string) (uint64, error) {
	const writtenField, sectorBytes = 6, 512
	text, err := os.ReadFile(device)
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(text))
	if len(fields) <= writtenField {
		return 0, fmt.Errorf("%s has only %d fields", device, len(fields))
	}
	sectors, err := strconv.ParseUint(fields[writtenField], 10, 64)
	return sectors * sectorBytes, err
}

// takeRestSample first flushes the page cache, so that a write counts in its span, also without fsync.
func takeRestSample(servers, programs []*testcluster.Process, device string) (s restSample, err error) {
	unix.Sync()
	s.at = time.Now()
	if s.written, err = readWritten(device); err != nil {
		return s, err
	}
	if s.servers, err = readUsage(servers...); err != nil {
		return s, err
	}
	if s.programs, err = readUsage(programs...); err != nil {
		return s, err
	}
	self, err := procfs.Self()
	if err != nil {
		return s, err
	}
	devices, err := self.NetDev()
	s.packets = devices["lo"].RxPackets
	return s, err
}
