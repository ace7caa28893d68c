package extremes

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/test/kit/worktest"
)

// In virtual time, a node builds an answer in no time, so a timer never sees it half built. The meter therefore
// also takes samples in the goroutines that work or read. It makes the working ones take turns, so that all
// admitted requests are in progress together, as on a slow machine.
const (
	samplePause   = 20 * time.Millisecond
	pollsInSample = 32
)

// peakMeter checks the heap while requests run. Any goroutine may use it.
type peakMeter struct {
	cluster *Cluster
	conns   int
	polls   atomic.Int64
	steps   atomic.Int64 // the steps of all goroutines so far

	// mu holds back the polling goroutines during a collection.
	mu        sync.Mutex
	tree      int   // the largest size of the tree so far
	allocated int64 // allocatedBytes after the latest collection
	err       error
}

func (c *Cluster) newPeakMeter(conns int) *peakMeter {
	return &peakMeter{cluster: c, conns: conns, tree: c.census.tree}
}

// CheckPeak runs f, and returns an error if the process has meanwhile gained more than the nodes' limits and
// OtherMemory. conns is the number of the test's open connections. It counts steps as package worktest does, so
// it cannot run within Run.
func (c *Cluster) CheckPeak(conns int, f func()) error {
	if c.baseline == 0 {
		c.baseline = liveHeap()
	}
	_, err := c.newPeakMeter(conns).measure(f)
	return err
}

// measure runs f. It returns its steps, and an error for the first sample above the limit.
func (m *peakMeter) measure(f func()) (worktest.Steps, error) {
	ended := make(chan struct{})
	var ticking sync.WaitGroup
	ticking.Go(func() {
		for ticks := time.Tick(samplePause); ; {
			select {
			case <-ticks:
				m.sample()
			case <-ended:
				return
			}
		}
	})
	steps := worktest.EstimateWith(func(steps int) {
		m.steps.Store(int64(steps))
		runtime.Gosched()
		m.poll()
	}, f)
	close(ended)
	ticking.Wait()

	m.mu.Lock()
	defer m.mu.Unlock()
	return steps, m.err
}

// poll takes a sample at some of its calls.
func (m *peakMeter) poll() {
	if m.polls.Add(1)%pollsInSample == 0 {
		m.sample()
	}
}

// sample collects the garbage if the heap may be above the limit.
func (m *peakMeter) sample() {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.cluster
	// The census cannot follow the writes of a batch. The store's sum only raises the limit.
	m.tree = max(m.tree, int(c.Nodes[0].Store.Sizes().Bytes))
	most := c.allowedHeap(m.tree, m.conns)
	if m.err != nil || allocatedBytes()-m.allocated < int64(most/4) || heapWithGarbage()-c.baseline <= most {
		return
	}
	if gained := c.provenGain(); gained > most {
		m.err = fmt.Errorf("peak: the process has gained at least %d bytes while requests ran, and may gain %d; most of its memory was from\n%s",
			gained, most, largestAllocations())
	}
	m.allocated = allocatedBytes()
}

// provenGain returns a lower bound of what the process has gained, while other goroutines continue.
//
// A collection marks the objects that are reachable at its start, and those that are allocated during it. Without
// the new ones, the result includes no garbage, however long the collection takes.
func (c *Cluster) provenGain() int {
	allocated, stacks, simulated := allocatedBytes(), stackBytes(), c.simulatedBytes()
	runtime.GC()
	marked := readMetric("/gc/heap/live:bytes")
	reachable := marked - (allocatedBytes() - allocated) + min(stacks, stackBytes())
	return int(max(reachable, 0)) - simulated - c.baseline
}
