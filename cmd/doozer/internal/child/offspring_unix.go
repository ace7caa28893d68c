//go:build unix

package child

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
)

// "su -c" and sudo can run a server in a process group of its own. This file finds such groups in
// the /proc of Linux. On other systems it finds none.

// process is an entry of /proc.
type process struct {
	pid, parent, group int
	started            string // the start time, which detects a reused pid
}

// readProcess returns a process, or false if there is none with that pid.
func readProcess(pid string) (p process, ok bool) {
	stat := readProc(pid + "/stat")
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // skip the name, which can contain spaces
	if len(fields) < 20 {
		return p, false
	}
	_, err := fmt.Sscan(pid+" "+fields[1]+" "+fields[2]+" "+fields[19], &p.pid, &p.parent, &p.group, &p.started)
	return p, err == nil
}

// readProc returns a file of /proc, or "" if it cannot be read, as after the end of its process.
func readProc(name string) string {
	text, _ := os.ReadFile("/proc/" + name)
	return string(text)
}

// offspring holds the direct children of the running commands, by pid. They must be recorded while
// doozer lives: when it dies, dieWithParent kills the commands, and their children get another parent.
type offspring map[int]process

// noteChildren records the current children of some process group leaders, and drops stale entries.
func (o offspring) noteChildren(leaders []int) {
	maps.DeleteFunc(o, func(pid int, noted process) bool {
		p, _ := readProcess(strconv.Itoa(pid))
		return p.started != noted.started || !slices.Contains(leaders, noted.parent)
	})
	for _, leader := range leaders {
		children := strings.Fields(readProc(fmt.Sprintf("%d/task/%[1]d/children", leader)))
		for _, pid := range children[:min(len(children), maxNoted)] {
			if p, ok := readProcess(pid); ok && p.parent == leader {
				o[p.pid] = p
			}
		}
	}
}

// maxNoted is the most children recorded per command. It limits the work for a server that forks a child
// for each connection.
const maxNoted = 32

// groupsBelow returns the process groups of leaders, and all groups that their descendants lead.
func (o offspring) groupsBelow(leaders []int, all map[int]process) []int {
	groups := slices.Clone(leaders)
	for i := 0; i < len(groups); i++ {
		for pid, p := range all {
			isBelow := all[p.parent].group == groups[i] || o[pid].parent == groups[i] && o[pid].started == p.started
			if isBelow && p.group == pid && !slices.Contains(groups, pid) {
				groups = append(groups, pid)
			}
		}
	}
	return groups
}

// readProcesses returns all processes by pid. It returns none if /proc belongs to another PID
// namespace, whose numbers would name the wrong processes.
func readProcesses() map[int]process {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return nil
	}
	all := make(map[int]process)
	entries, _ := os.ReadDir("/proc") // after an error, only the commands' own groups are known
	for _, entry := range entries {
		if p, ok := readProcess(entry.Name()); ok {
			all[p.pid] = p
		}
	}
	return all
}

// isWatcher reports whether a process is the watcher of a doozer.
func isWatcher(pid int) bool { return readProc(fmt.Sprint(pid, "/cmdline")) == WatcherName+"\x00" }
