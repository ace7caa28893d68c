package memlimit

import (
	"fmt"
	"os"
	"testing"
	"testing/fstest"

	"github.com/bmizerany/assert"
)

// fileTree makes a file system of names and texts by turns.
func fileTree(files ...string) fstest.MapFS {
	root := fstest.MapFS{}
	for i := 0; i < len(files); i += 2 {
		root[files[i]] = &fstest.MapFile{Data: []byte(files[i+1])}
	}
	return root
}

func TestMemoryLimits(t *testing.T) {
	const (
		two = "26 25 0:24 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"
		one = "26 25 0:24 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n36 25 0:31 %s /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n"
	)

	page := int64(os.Getpagesize())
	for name, c := range map[string]struct {
		root fstest.MapFS
		want []Limit
	}{
		"nothing is known": {fileTree(), nil},
		"a machine": {
			fileTree("proc/meminfo", "MemTotal:        1000 kB\nMemFree: 1 kB\n"),
			[]Limit{{1000 << 10, "the machine's memory", true}},
		},
		"version 2 with parents": {
			fileTree("proc/self/cgroup", "0::/system.slice/doozerd.service\n", "proc/self/mountinfo", two,
				"sys/fs/cgroup/system.slice/doozerd.service/memory.max",
				"max\n", "sys/fs/cgroup/system.slice/doozerd.service/memory.high", "600\n",
				"sys/fs/cgroup/system.slice/memory.max", "500\n"),
			[]Limit{
				{600, "/sys/fs/cgroup/system.slice/doozerd.service/memory.high", false},
				{500, "/sys/fs/cgroup/system.slice/memory.max", true},
			},
		},
		"version 2 in a container": {
			fileTree("proc/self/cgroup", "0::/\n", "proc/self/mountinfo", two, "sys/fs/cgroup/memory.max", "512\n"),
			[]Limit{{512, "/sys/fs/cgroup/memory.max", false}},
		},
		"version 1 with parents": {
			fileTree("proc/self/cgroup", "5:cpu:/\n4:memory:/a/b\n0::/\n", "proc/self/mountinfo", fmt.Sprintf(one, "/"),
				"sys/fs/cgroup/memory/a/b/memory.limit_in_bytes",
				"700\n", "sys/fs/cgroup/memory/a/memory.limit_in_bytes", "9223372036854771712\n",
				"sys/fs/cgroup/memory/memory.limit_in_bytes", "800\n"),
			[]Limit{
				{700, "/sys/fs/cgroup/memory/a/b/memory.limit_in_bytes", false},
				{800, "/sys/fs/cgroup/memory/memory.limit_in_bytes", true},
			},
		},
		"version 1 in a container": {
			fileTree("proc/self/cgroup", "4:cpu,memory:/docker/x\n",
				"proc/self/mountinfo", fmt.Sprintf(one, "/docker/x"),
				"sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 700\n",
				"sys/fs/cgroup/memory/memory.limit_in_bytes", "700\n"),
			[]Limit{{700, "/sys/fs/cgroup/memory/memory.limit_in_bytes", false}},
		},
		"version 1 with a hidden parent": {
			fileTree("proc/self/cgroup", "4:memory:/task/x\n", "proc/self/mountinfo", fmt.Sprintf(one, "/task/x"),
				"sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 600\n",
				"sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
			[]Limit{{600, "hierarchical_memory_limit in /sys/fs/cgroup/memory/memory.stat", true}},
		},
		"ulimit": {fileTree("proc/self/statm", "100 10 5 1 0 40 0\n",
			"proc/self/limits",
			"Limit  Soft Limit  Hard Limit  Units\nMax data size  1000000 unlimited bytes\nMax address space  200000000 unlimited bytes\nMax cpu time unlimited unlimited seconds\n"),
			[]Limit{{1000000 - 30*page, "ulimit -d", false}, {3 * heapPiece, "ulimit -v", false}}},
		"an address space that is nearly full": {
			fileTree("proc/self/statm", "100 10 5 1 0 40 0\n", "proc/self/limits",
				"Max address space  500000 unlimited bytes\n"),
			[]Limit{{heapPiece, "ulimit -v", false}},
		},
	} {
		assert.Equal(t, c.want, NewReader(c.root).Read(), name)
	}
}
