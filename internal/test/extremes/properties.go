package extremes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// The steps that one node may take in its loop. A step takes some nanoseconds.
const (
	stepsPerRequest = 200_000
	stepsPerByte    = 2000     // of a request
	mostSteps       = 32 << 20 // for a request of any length
	stepsPerDeleted = 100      // for each byte by which the tree shrinks: a short request can delete many files
)

// The measure of sizes, from doc/limits.md and doc/dev/design.md.
const (
	entryBytes   = 150 // for each file and directory
	freeMetadata = 128
)

// The memory that no limit of a node covers.
const (
	fixedHeap   = 4 << 20  // caches and pools of each node
	heapPerConn = 16 << 10 // the test's own end of a connection
)

// batch describes the requests of one action in one round.
type batch struct {
	lengths   []int
	weight    int // the highest Source.weight
	loopSteps int
}

// checkBatch checks the properties after a batch.
func (c *Cluster) checkBatch(b batch, conns int) error {
	before := c.census
	c.census = c.takeCensus()
	c.batches++
	if c.census.dir > before.dir {
		c.largestWrite = max(c.largestWrite, b.weight)
	}

	most, bytes := stepsPerRequest+stepsPerDeleted*max(before.tree-c.census.tree, 0), 0
	for _, n := range b.lengths {
		most, bytes = most+min(stepsPerRequest+stepsPerByte*n, mostSteps), bytes+n
	}
	if most *= len(c.Nodes); b.loopSteps > most {
		return fmt.Errorf("steps: %d requests of %d bytes together took %d steps in the loop, and may take %d",
			len(b.lengths), bytes, b.loopSteps, most)
	}
	return c.checkState(conns)
}

// checkAtEnd checks the properties for the last time, and that the bystander can begin something new.
func (c *Cluster) checkAtEnd(conns int) error {
	c.census = c.takeCensus()
	if err := c.checkState(conns); err != nil {
		return err
	}
	if err := c.takeAnotherLock(); err != nil {
		return fmt.Errorf("locks: a new client of the bystander gets none: %w", err)
	}
	return nil
}

func (c *Cluster) takeAnotherLock() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), lease)
	defer cancel()
	db, err := c.clientConfig("bystander:"+Secret).Dial(ctx, c.Nodes[0].Addr)
	if err != nil {
		return err
	}
	defer db.Close()
	session, err := db.NewSession(ctx)
	if err != nil {
		return err
	}
	_, err = session.TryLock(ctx, "/locks/another")
	return err
}

// checkState checks the size, the lock and the heap.
func (c *Cluster) checkState(conns int) error {
	reserve := max(c.quota/16, 128<<10)
	// A write that weighs more than the quota and the reserve is always refused.
	excess := c.quota/32 + 140<<10 + 2*min(c.largestWrite, c.quota+reserve)
	if most := c.quota + reserve + len(c.Nodes)*excess; c.census.dir > most {
		return fmt.Errorf("size: %s has %d bytes in %d files, of which %d are directories and %d metadata, and may have %d",
			Dir, c.census.dir, len(c.census.files), c.census.subdirs, c.census.metadata, most)
	}
	if err := c.lock.Err(); err != nil {
		return fmt.Errorf("locks: the bystander has lost its lock: %w", err)
	}
	return c.checkHeap(conns)
}

// checkHeap checks the memory that the process has gained. Nodes look for slow readers once a second, so they
// get a few seconds to return to their limits.
func (c *Cluster) checkHeap(conns int) error {
	node := clientMemory + bufferBytes + logBytes + 2*(c.census.tree+historyBytes) + fixedHeap
	most := len(c.Nodes)*node + c.OtherMemory + conns*heapPerConn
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

// gained returns how much of a heap the program has caused, without the network's buffers. Go rounds their sizes
// up.
func (c *Cluster) gained(heap int) int {
	return heap - c.baseline - virtual.Network(c.t).Buffered()*9/8
}

// liveHeap returns the bytes of all reachable objects and stacks.
func liveHeap() int {
	runtime.GC()
	runtime.GC() // the second collection empties each sync.Pool
	return heapWithGarbage()
}

func heapWithGarbage() int {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return int(samples[0].Value.Uint64() + samples[1].Value.Uint64())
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

// census describes a tree. Its sizes follow the manual, and use none of the store's sums.
type census struct {
	rev   int64
	tree  int    // the size of the whole tree
	files []file // those in Dir

	dir               int // the size of everything in Dir
	subdirs, metadata int // two parts of dir
}

// file is a path, and the length of its value.
type file struct {
	path  string
	bytes int
}

// takeCensus reads the tree of the first node.
func (c *Cluster) takeCensus() census {
	view := c.Nodes[0].Store.View()
	found, dirs := census{rev: view.Rev()}, map[string]bool{"/": true, Dir: true}
	view.FilesWithFields(func(f *store.File) bool {
		subdirs, metadata := 0, max(len(f.Fields)-freeMetadata, 0)
		for dir := path.Dir(f.Path); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
			subdirs += entryBytes + len(dir)
		}
		size := entryBytes + len(f.Path) + len(f.Value) + metadata + subdirs
		found.tree += size
		if strings.HasPrefix(f.Path, Dir+"/") {
			found.files = append(found.files, file{strings.Clone(f.Path), len(f.Value)})
			found.dir, found.subdirs, found.metadata = found.dir+size, found.subdirs+subdirs, found.metadata+metadata
		}
		return true
	})
	return found
}
