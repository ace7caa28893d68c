package extremes

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/test/kit/virtual"
)

// The memory that no limit of a node covers.
const (
	fixedHeap   = 4 << 20  // caches and pools of each node
	heapPerConn = 16 << 10 // the test's own end of a connection
	heapPerTLS  = 48 << 10 // the buffers of TLS at that end
)

// allowedHeap returns how much the process may gain with a tree of some size, while the test has so many
// connections.
func (c *Cluster) allowedHeap(tree, conns int) int {
	node := c.clientMemory + bufferBytes + logBytes + 2*(tree+c.historyBytes) + fixedHeap
	if c.disk != nil {
		// The node keeps old files in the room that its tree leaves. The journal's programs have a tree, too.
		node += c.treeBytes + tree
	}
	conn := heapPerConn + c.window // the network keeps the whole of a packet that is read in part
	if c.hasTLS {
		conn += heapPerTLS
	}
	return len(c.Nodes)*node + c.OtherMemory + conns*conn
}

// checkHeap checks the memory that the process has gained. Nodes look for slow readers once a second, so they
// get a few seconds to return to their limits.
func (c *Cluster) checkHeap(conns int) error {
	most := c.allowedHeap(c.census.tree, conns)
	if c.gained(heapWithGarbage()) <= most {
		return nil
	}
	for seconds := 0; ; seconds++ {
		kept := c.gained(liveHeap())
		if kept <= most {
			return nil
		}
		if seconds == 3 {
			return fmt.Errorf("heap: the process has gained %d bytes, and may gain %d; it has %d goroutines, and most of its memory is from\n%s",
				kept, most, runtime.NumGoroutine(), largestAllocations())
		}
		time.Sleep(time.Second)
	}
}

// gained returns how much of a heap the program has caused.
func (c *Cluster) gained(heap int) int { return heap - c.baseline - c.simulatedBytes() }

// simulatedBytes returns the part of the heap that stands for the kernel's buffers and for the disk.
func (c *Cluster) simulatedBytes() int {
	bytes := virtual.Network(c.t).Buffered() * 9 / 8 // Go rounds sizes up
	if c.disk != nil {
		size, free, _ := c.disk.Space("/") // the root exists
		bytes += int(size-free) * 5 / 2    // a file has two copies, which grow by a quarter
	}
	return bytes
}

// liveHeap returns the bytes of all reachable objects and stacks.
func liveHeap() int {
	runtime.GC()
	runtime.GC() // the second collection empties each sync.Pool
	return heapWithGarbage()
}

func heapWithGarbage() int {
	return int(readMetric("/memory/classes/heap/objects:bytes") + stackBytes())
}

func stackBytes() int64 { return readMetric("/memory/classes/heap/stacks:bytes") }

// allocatedBytes returns the sum of all allocations since the start of the process.
func allocatedBytes() int64 { return readMetric("/gc/heap/allocs:bytes") }

func readMetric(name string) int64 {
	samples := []metrics.Sample{{Name: name}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64())
}

// largestAllocations returns a line for each of the places in the code that keep most memory.
func largestAllocations() string {
	records := make([]runtime.MemProfileRecord, 1<<15)
	n, _ := runtime.MemProfile(records, false)
	byPlace := make(map[string]int64)
	for _, r := range records[:min(n, len(records))] {
		var names []string
		frames := runtime.CallersFrames(r.Stack())
		for f, more := frames.Next(); more && len(names) < 5; f, more = frames.Next() {
			if !strings.HasPrefix(f.Function, "runtime.") {
				names = append(names, path.Base(f.Function))
			}
		}
		// A sample stands for the bytes since the previous one.
		byPlace[strings.Join(names, " < ")] += max(r.InUseBytes(), r.InUseObjects()*int64(runtime.MemProfileRate))
	}
	places := slices.SortedFunc(maps.Keys(byPlace), func(a, b string) int { return cmp.Compare(byPlace[b], byPlace[a]) })
	var lines []string
	for _, place := range places[:min(4, len(places))] {
		lines = append(lines, fmt.Sprintf("  about %d bytes: %s", byPlace[place], place))
	}
	return strings.Join(lines, "\n")
}
