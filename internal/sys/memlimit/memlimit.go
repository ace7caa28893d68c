// Package memlimit reads the limits that Linux puts on the memory of this process: the machine's memory,
// ulimit, and cgroups.
package memlimit

import (
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Limit is a limit on the memory of this process.
type Limit struct {
	Bytes  int64
	Source string // the source of the limit, for log lines
	Shared bool   // other programs of this machine use the same memory
}

// Reader reads the limits, which can change while the process runs. Any goroutine may use it.
type Reader struct {
	root fs.FS

	// Go maps much memory that it never uses. These sizes are from the start of the process, so that the
	// growth of the heap does not look like a lower limit.
	mapped     int64 // bytes of address space
	unusedData int64 // bytes of data that are mapped, and not resident
}

// NewReader returns a Reader for the file system with /proc and the cgroups. Call it while the heap is small.
func NewReader(root fs.FS) Reader {
	r, page := Reader{root: root}, int64(os.Getpagesize())
	for _, fields := range fileLines(root, "proc/self/statm") {
		size, _ := parseField(fields, 0)
		resident, _ := parseField(fields, 1)
		data, _ := parseField(fields, 5)
		r.mapped, r.unusedData = size*page, max(0, data-resident)*page
	}
	return r
}

// Read returns all present limits. Without Linux's files, no limit is known.
func (r Reader) Read() []Limit {
	return slices.Concat(machineLimits(r.root), r.processLimits(), cgroupLimits(r.root))
}

func machineLimits(root fs.FS) (list []Limit) {
	for _, fields := range fileLines(root, "proc/meminfo") {
		if kilobytes, ok := parseField(fields, 1); ok && fields[0] == "MemTotal:" {
			list = append(list, Limit{kilobytes << 10, "the machine's memory", true})
		}
	}
	return list
}

func cgroupLimits(root fs.FS) (list []Limit) {
	for _, g := range findCgroups(root) {
		list = append(list, g.limits(root)...)
	}
	return list
}

// heapPiece is the address space that Go reserves at a time for its heap, on 64-bit machines.
const heapPiece = 64 << 20

// processLimits returns the memory that "ulimit -v" and "ulimit -d" leave. Both limit the mapped memory. Go
// reserves its heap in arenas of heapPiece bytes. So with "ulimit -v", the heap gets the initial arena, and
// each further whole arena that fits.
func (r Reader) processLimits() (list []Limit) {
	for _, fields := range fileLines(r.root, "proc/self/limits") {
		switch strings.Join(fields[:min(3, len(fields))], " ") {
		case "Max address space":
			if n, ok := parseField(fields, 3); ok {
				list = append(list, Limit{(1 + max(0, n-r.mapped)/heapPiece) * heapPiece, "ulimit -v", false})
			}
		case "Max data size":
			if n, ok := parseField(fields, 3); ok {
				list = append(list, Limit{max(0, n-r.unusedData), "ulimit -d", false})
			}
		}
	}
	return list
}

// cgroup is the group of this process in one hierarchy.
type cgroup struct {
	dir, top string // the directories of the cgroup and of its highest visible ancestor
	files    []string
}

// findCgroups returns this process's cgroups that may limit memory: in cgroup v1, v2, or both.
func findCgroups(root fs.FS) (list []cgroup) {
	own := map[string]string{} // the cgroup's path, by file system type
	for _, fields := range fileLines(root, "proc/self/cgroup") {
		parts := strings.SplitN(strings.Join(fields, " "), ":", 3)
		switch {
		case len(parts) < 3:
		case parts[0] == "0" && parts[1] == "":
			own["cgroup2"] = parts[2]
		case listContains(parts[1], "memory"):
			own["cgroup"] = parts[2]
		}
	}

	for _, fields := range fileLines(root, "proc/self/mountinfo") {
		// The fields of a line: id parent device root mount options [more...] - type source options
		end := len(fields) - 3
		if end < 6 || own[fields[end]] == "" || fields[end] == "cgroup" && !listContains(fields[end+2], "memory") {
			continue
		}
		g := cgroup{top: strings.TrimPrefix(fields[4], "/"), files: []string{"memory.max", "memory.high"}}
		if fields[end] == "cgroup" {
			g.files = []string{"memory.limit_in_bytes"}
		}
		g.dir = g.top
		if below, ok := strings.CutPrefix(own[fields[end]],
			strings.TrimSuffix(fields[3], "/")); ok && !strings.HasPrefix(below, "/..") {
			g.dir = path.Join(g.top, below)
		}
		list = append(list, g)
	}
	return list
}

// noCgroupLimit is below the huge number by which cgroup v1 means "no limit".
const noCgroupLimit = math.MaxInt64 >> 1

// limits returns the limits of the group and of all its parents.
func (g cgroup) limits(root fs.FS) (list []Limit) {
	for dir := g.dir; ; dir = path.Dir(dir) {
		for _, name := range g.files {
			for _, fields := range fileLines(root, path.Join(dir, name)) {
				if n, ok := parseField(fields, 0); ok && n < noCgroupLimit {
					list = append(list, Limit{n, "/" + path.Join(dir, name), dir != g.dir})
				}
			}
		}
		if dir == g.top || dir == "." {
			return append(list, g.hiddenLimit(root, list)...)
		}
	}
}

// hiddenLimit returns the limit of a parent that this process cannot see, as in a container, if that is below
// the visible limits. Only cgroup v1 shows it.
func (g cgroup) hiddenLimit(root fs.FS, visible []Limit) []Limit {
	name := path.Join(g.dir, "memory.stat")
	for _, fields := range fileLines(root, name) {
		n, ok := parseField(fields, 1)
		if ok && fields[0] == "hierarchical_memory_limit" && n < noCgroupLimit &&
			!slices.ContainsFunc(visible, func(l Limit) bool { return l.Bytes <= n }) {
			return []Limit{{n, "hierarchical_memory_limit in /" + name, true}}
		}
	}
	return nil
}

func listContains(list, name string) bool { return slices.Contains(strings.Split(list, ","), name) }

// parseField returns a field that is a number; ok is false for "max" and "unlimited".
func parseField(fields []string, i int) (n int64, ok bool) {
	if i >= len(fields) {
		return 0, false
	}
	n, err := strconv.ParseInt(fields[i], 10, 64)
	return n, err == nil
}

// fileLines returns the words of each non-blank line of a file, or nil if the file cannot be read.
func fileLines(root fs.FS, name string) (lines [][]string) {
	text, _ := fs.ReadFile(root, name)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 0 {
			lines = append(lines, fields)
		}
	}
	return lines
}
