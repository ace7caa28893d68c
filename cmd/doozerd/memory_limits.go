package main

import (
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// memoryLimit is a limit on the memory of this process.
type memoryLimit struct {
	Bytes  int64
	Source string // the source of the limit, for log lines
	Shared bool   // other programs of this machine use the same memory
}

// memoryLimits returns the limits that Linux reports in files below root. Without these files, no
// limit is known.
func memoryLimits(root fs.FS) []memoryLimit {
	return slices.Concat(machineLimits(root), processLimits(root), cgroupLimits(root))
}

func machineLimits(root fs.FS) (list []memoryLimit) {
	for _, fields := range fileLines(root, "proc/meminfo") {
		if kilobytes, ok := parseField(fields, 1); ok && fields[0] == "MemTotal:" {
			list = append(list, memoryLimit{kilobytes << 10, "the machine's memory", true})
		}
	}
	return list
}

func cgroupLimits(root fs.FS) (list []memoryLimit) {
	for _, g := range findCgroups(root) {
		list = append(list, g.limits(root)...)
	}
	return list
}

// heapPiece is the address space that Go reserves at a time for its heap, on 64-bit machines.
const heapPiece = 64 << 20

// processLimits returns the memory that "ulimit -v" and "ulimit -d" leave. Both limit the mapped memory,
// and Go maps much that it never uses. Go reserves its heap in arenas of heapPiece bytes. So with
// "ulimit -v", the heap gets the initial arena, and each further whole arena that fits.
func processLimits(root fs.FS) (list []memoryLimit) {
	var size, resident, data int64 // in pages
	for _, fields := range fileLines(root, "proc/self/statm") {
		size, _ = parseField(fields, 0)
		resident, _ = parseField(fields, 1)
		data, _ = parseField(fields, 5)
	}

	page := int64(os.Getpagesize())
	for _, fields := range fileLines(root, "proc/self/limits") {
		switch strings.Join(fields[:min(3, len(fields))], " ") {
		case "Max address space":
			if n, ok := parseField(fields, 3); ok {
				list = append(list, memoryLimit{(1 + max(0, n-size*page)/heapPiece) * heapPiece, "ulimit -v", false})
			}
		case "Max data size":
			if n, ok := parseField(fields, 3); ok {
				list = append(list, memoryLimit{max(0, n-max(0, data-resident)*page), "ulimit -d", false})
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

// limits returns the limits of the group and of all its parents.
func (g cgroup) limits(root fs.FS) (list []memoryLimit) {
	for dir := g.dir; ; dir = path.Dir(dir) {
		for _, name := range g.files {
			for _, fields := range fileLines(root, path.Join(dir, name)) {
				if n, ok := parseField(fields, 0); ok && n < math.MaxInt64>>1 {
					// The upper bound above excludes the huge number by which cgroup v1 means "no limit".
					list = append(list, memoryLimit{n, "/" + path.Join(dir, name), dir != g.dir})
				}
			}
		}
		if dir == g.top || dir == "." {
			return list
		}
	}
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
