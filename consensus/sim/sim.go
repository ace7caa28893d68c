package sim

import (
	"io"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/consensus"
)

// Result is the result of a schedule.
type Result struct {
	Seed  uint64
	Steps int    // inputs that machines handled
	Time  int64  // the virtual time that passed, in nanoseconds
	Hash  uint64 // of everything that happened; equal for equal runs
	Live  bool   // at the end, the cluster was checked to continue
	Tally Tally
	Err   error  // the first error
	Dump  string // the state of the nodes at the error
}

// Tally counts events of a schedule.
type Tally struct {
	Writes, Reads int // that succeeded
	Leased        int // reads that were answered with a read lease
	Events        int // changes that watchers saw
	Snapshots     int // installed

	// Unfinished is always 0: the check of linearizability decides every history.
	Unfinished int
}

// Run runs the schedule of a seed. If trace is not nil, it receives a line for each event.
func Run(seed uint64, trace io.Writer) (res Result) {
	return Draw(seed).Run(trace)
}

// Run runs a schedule with these parameters.
func (p Params) Run(trace io.Writer) (res Result) {
	return p.runSchedule(trace, (*Cluster).playPassingFaults)
}

// runSchedule starts a cluster, lets play run it, and checks the results.
func (p Params) runSchedule(trace io.Writer, play func(*Cluster) (live bool)) (res Result) {
	c := newCluster(p)
	c.trace = trace
	defer func() {
		if r := recover(); r != nil {
			c.fail("panic: %v\n%s", r, debug.Stack())
		}
		res.Seed, res.Steps, res.Time, res.Hash, res.Err, res.Tally = p.Seed, c.steps, c.now, c.hash, c.err, c.tally
		if c.err != nil {
			res.Dump = c.dumpState()
		}
	}()

	c.bootRandom()
	res.Live = play(c)
	c.checkConsistency()
	if c.err == nil {
		c.checkLinearizability()
	}
	return res
}

// playPassingFaults runs random faults for a time. Then it checks that the cluster continues.
func (c *Cluster) playPassingFaults() (live bool) {
	p := &c.p
	c.faulty = true
	if p.Stranger {
		c.addStranger()
	}

	c.startWatchers()
	c.scheduleOps()
	c.scheduleFaults()
	if p.Sluggish {
		c.slowLastingly()
	}

	c.scheduleSnapshotsBelowVotes()
	c.scheduleRetirements()
	c.run(p.FaultTime, nil)
	c.endFaults()
	live = c.checkLiveness()
	if live && p.Quiet {
		c.checkStandstill()
	}
	return live
}

// bootRandom starts the nodes of a schedule. If the parameters say so, the config changes several
// times within the first alpha seqns.
func (c *Cluster) bootRandom() {
	p := &c.p
	base := p.Base + pick(c.rand, 1, p.Alpha, 1000+c.rand.Int64N(1000))
	count := p.Members + p.Extra
	if p.History > 0 {
		count = max(count, 4)
	}

	var ids []consensus.ID
	for i := range count {
		ids = append(ids, c.newID(i))
	}

	seats := c.rand.Perm(count)[:p.Members]
	last := uint64(0)
	for _, i := range seats {
		last |= 1 << i
	}
	c.bootNodes(ids, base, seats, p.drawConfigs(c.rand, base, count, last))
}

// drawConfigs draws configs for the first alpha seqns after base. The last one has the members in
// last.
func (p *Params) drawConfigs(r *rand.Rand, base int64, count int, last uint64) []config {
	var out []config
	var froms []int64
	for range p.History {
		froms = append(froms, base+2+r.Int64N(p.Alpha-1))
	}

	slices.Sort(froms)
	froms = append([]int64{base + 1}, slices.Compact(froms)...)
	for i, from := range froms {
		set := last
		if i+1 < len(froms) {
			set = p.drawMembers(r, count)
		}
		if i == 0 || set != out[len(out)-1].set {
			out = append(out, config{from: from, set: set})
		}
	}
	return out
}

// drawMembers draws a set of members, as many as alpha allows.
func (p *Params) drawMembers(r *rand.Rand, count int) (set uint64) {
	most := min(count, int(p.Alpha-1)/2, p.mostMembers())
	for _, i := range r.Perm(count)[:1+r.IntN(most)] {
		set |= 1 << i
	}
	return set
}

// Summary is the sum of the results of many schedules.
type Summary struct {
	Schedules int
	Live      int // schedules at whose end the cluster was checked to continue
	Steps     int
	Time      time.Duration // the virtual time in all clusters
	Took      time.Duration
	Tally     Tally
	Failed    []Result // at most maxFailed
}

const maxFailed = 8

// RunMany runs the schedules of the seeds from first on, with that many workers. It runs count
// schedules, or, if count is 0, those that start before the deadline. It stops early if many have
// failed.
func RunMany(first uint64, count int, deadline time.Time, workers int) Summary {
	return runSeeds(Run, func(yield func(uint64) bool) {
		for i := 0; ; i++ {
			over := count > 0 && i >= count || count == 0 && time.Now().After(deadline)
			if over || !yield(first+uint64(i)) {
				return
			}
		}
	}, workers)
}

// runSeeds is like RunMany, but takes any sequence of seeds, and calls run to simulate each seed.
func runSeeds(run func(uint64, io.Writer) Result, seeds iter.Seq[uint64], workers int) Summary {
	var (
		mu   sync.Mutex // guards sum
		sum  Summary
		from = time.Now()
		wg   sync.WaitGroup
	)

	queue := make(chan uint64)
	for range max(workers, 1) {
		wg.Go(func() {
			for seed := range queue {
				res := run(seed, nil)
				mu.Lock()
				sum.add(res)
				mu.Unlock()
			}
		})
	}
	for seed := range seeds {
		mu.Lock()
		failed := len(sum.Failed)
		mu.Unlock()
		if failed >= maxFailed {
			break
		}
		queue <- seed
	}
	close(queue)
	wg.Wait()
	sum.Took = time.Since(from)
	return sum
}

func (s *Summary) add(res Result) {
	s.Schedules++
	s.Steps += res.Steps
	s.Time += time.Duration(res.Time)
	s.Tally.add(&res.Tally)
	if res.Live {
		s.Live++
	}
	if res.Err != nil && len(s.Failed) < maxFailed {
		s.Failed = append(s.Failed, res)
	}
}

func (t *Tally) add(o *Tally) {
	t.Writes += o.Writes
	t.Reads += o.Reads
	t.Leased += o.Leased
	t.Events += o.Events
	t.Snapshots += o.Snapshots
}

// Rate returns how many hours pass in simulated clusters in an hour of real time.
func (s *Summary) Rate() float64 { return float64(s.Time) / float64(max(1, s.Took)) }
