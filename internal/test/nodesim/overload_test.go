package nodesim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	overloadSpan = 12 * time.Second // two leases
	callPatience = 8 * time.Second  // of a neighbour
)

// overload is a cluster, and a careless program that offers it more than its links or disks take.
// The program's neighbours are on another host.
type overload struct {
	layout     layout
	capacity   int64 // of each member's link, in bytes a second; 0: unlimited
	congestion congestion
	disk       memdisk.Faults // of each member; zero: healthyDisk

	conns, open, size int  // the program's connections, its open writes, and the bytes of each
	once              bool // it makes one burst
}

// drawOverload returns an overload in which a link or disk carries one write of each member within a
// twentieth of a lease, and needs more than a lease for all open ones, unless they are tiny.
func drawOverload(seed uint64) overload {
	r := rand.New(rand.NewPCG(seed, 2))
	k := overload{layout: layout{members: 3 + r.IntN(5)}, conns: 1 + r.IntN(8)}
	k.layout.topology = []topology{nil, nil, threeZones, threeRegions}[r.IntN(4)]
	rate := 25*megabit + r.Int64N(25*megabit)
	if r.IntN(4) == 0 {
		k.disk = healthyDisk
		k.disk.Rate = rate
	} else {
		k.capacity = rate
	}
	k.size = int(rate) * 3 / 10 / k.layout.members >> r.IntN(10)
	k.open = min(int(rate)*(6+r.IntN(6))/k.size, 10_000)
	return k
}

// overloadResult is what the programs have seen.
type overloadResult struct {
	median, longest time.Duration // of the neighbours' calls
	harm            []error       // their failed calls, and their lost locks
	findings        []string      // of status
	hasOtherFinding bool          // status has found more than that a member is slow or behind

	written, failed int64         // writes of the careless program
	took            time.Duration // for these
	copies          float64       // bytes that the members have sent, for each one that they had to
}

func (r overloadResult) String() string {
	return fmt.Sprintf("neighbours: median %v, longest %v, %d failures; "+
		"careless: %d written and %d failed in %v; %.2f copies; status %q",
		r.median.Round(time.Millisecond), r.longest.Round(time.Millisecond), len(r.harm),
		r.written, r.failed, r.took.Round(time.Millisecond), r.copies, r.findings)
}

// overloadRun is an overload while it runs, next to the usual clients and their checks.
type overloadRun struct {
	*world
	k      overload
	result overloadResult

	neighbours, careless []*client.Client
	locks                []*client.Lock
}

// runOverload fails the test if a neighbour loses its lock, one of its calls fails, or status finds a fault.
//
// Between regions one link carries most of a far member's load, and large writes pause for it at most half
// of the time. So that member occasionally does fall behind, and status rightly reports it. Such a finding
// counts only if a second run has one too.
func runOverload(t *testing.T, k overload, seed uint64) overloadResult {
	s := on(k.layout).within(2 * time.Minute)
	result, o := playOverload(t, s, k, seed)
	isBetweenRegions := slices.EqualFunc(k.layout.topology, threeRegions, slices.Equal)
	if o.failure == nil && isBetweenRegions && len(result.findings) > 0 && !result.hasOtherFinding {
		result, o = playOverload(t, s, k, seed)
	}
	if len(result.findings) > 0 {
		o.failure = errors.Join(o.failure, fmt.Errorf("status finds %q", result.findings))
	}
	if o.failure != nil {
		t.Fatal(describe(s, seed, o))
	}
	return result
}

// playOverload runs an overload once, and logs its result.
func playOverload(t *testing.T, s scenario, k overload, seed uint64) (overloadResult, outcome) {
	// The disks of an earlier run take hundreds of MB, and stay reachable for one more collection. They
	// would raise the heap's goal with each cycle, until a long series of seeds exhausts the memory.
	runtime.GC()
	r := &overloadRun{k: k}
	o := runPlay(t, s, seed, func(w *world) ([]string, error) {
		r.world = w
		for _, phase := range []func() error{w.begin, r.dialPrograms, r.measure, w.expectWhole, w.collect} {
			if err := phase(); err != nil {
				return nil, err
			}
		}
		return nil, nil
	})
	t.Logf("%d members, links %d, disks %d, %d writes of %d bytes on %d connections: %v",
		k.layout.members, k.capacity, k.disk.Rate, k.open, k.size, k.conns, r.result)
	if *showLog {
		t.Log("\n" + o.log)
	}
	return r.result, o
}

// dialFrom returns n clients on a host. They begin at the members in turn.
func (r *overloadRun) dialFrom(name byte, n int) (clients []*client.Client, err error) {
	p, seeds := r.hosts[rune(name)].newProcess("client"), r.layout.seeds()
	r.load.processes = append(r.load.processes, p)
	for i := range n {
		c, err := client.Config{DialContext: p.dial}.Dial(p.ctx, seeds[i%len(seeds)])
		if err != nil {
			return nil, err
		}
		clients, r.load.clients = append(clients, c), append(r.load.clients, c)
	}
	return clients, nil
}

func (r *overloadRun) dialPrograms() (err error) {
	if r.neighbours, err = r.dialFrom(clientHosts[0], r.layout.members); err != nil {
		return err
	}
	for i, c := range r.neighbours {
		session, err := c.NewSession(r.desk.ctx)
		if err != nil {
			return err
		}
		lock, err := session.Lock(r.desk.ctx, fmt.Sprint("/sim/neighbours/lock", i))
		if err != nil {
			return err
		}
		r.locks = append(r.locks, lock)
	}
	r.careless, err = r.dialFrom(otherHost[0], r.k.conns)
	return err
}

// limitMembers gives the members the links and disks of k.
func (r *overloadRun) limitMembers(k overload) {
	for _, name := range r.layout.withJournals() {
		h := r.hosts[name]
		h.net.SetCapacity(k.capacity)
		h.setCongestion(k.congestion)
		h.disk.SetFaults(cmp.Or(k.disk, healthyDisk))
	}
}

// measure runs the careless program next to its neighbours.
func (r *overloadRun) measure() error {
	r.limitMembers(r.k)
	defer r.limitMembers(overload{})
	time.Sleep(time.Second)

	ctx, stop := context.WithCancel(r.desk.ctx)
	var others sync.WaitGroup
	others.Go(func() { r.callPolitely(ctx) })
	others.Go(func() { r.followStatus(ctx) })
	r.flood()
	stop()
	others.Wait()

	for i, lock := range r.locks {
		select {
		case <-lock.Done():
			r.result.harm = append(r.result.harm, fmt.Errorf("neighbour %d has lost its lock", i))
		default:
		}
	}
	return errors.Join(r.result.harm[max(0, len(r.result.harm)-10):]...)
}

// flood is the careless program.
func (r *overloadRun) flood() {
	span := overloadSpan
	if r.k.once {
		span = r.patience
	}
	ctx, cancel := context.WithTimeout(r.desk.ctx, span)
	defer cancel()

	var written, failed atomic.Int64
	var writers sync.WaitGroup
	value, begun := []byte(strings.Repeat("x", r.k.size)), time.Now()
	for i := range r.k.open {
		writers.Go(func() {
			for again := true; again; again = !r.k.once && wait.Sleep(ctx, time.Millisecond) {
				_, err := r.careless[i%r.k.conns].Set(ctx, fmt.Sprint("/careless/", i%8), client.Clobber, value)
				if err == nil {
					written.Add(1)
				} else if ctx.Err() == nil {
					failed.Add(1)
				}
			}
		})
	}
	writers.Wait()

	r.result.written, r.result.failed, r.result.took = written.Load(), failed.Load(), time.Since(begun)
	needed := max(1, written.Load()) * int64(r.k.size*r.layout.members) // for the other members, and the backup
	for _, name := range r.layout.withJournals() {
		r.result.copies += float64(r.hosts[name].net.Sent()) / float64(needed)
	}
}

// callPolitely lets the neighbours write and read in turn, without waiting for answers.
func (r *overloadRun) callPolitely(ctx context.Context) {
	var writes, reads consistency.Notes[timedWrite]
	var open sync.WaitGroup
	for i := 0; i == 0 || wait.Sleep(ctx, 100*time.Millisecond); i++ {
		open.Go(func() {
			ctx, cancel := context.WithTimeout(r.desk.ctx, callPatience)
			defer cancel()
			c, begun := r.neighbours[i%len(r.neighbours)], time.Now()
			_, err := c.Set(ctx, "/sim/neighbours/file", client.Clobber, []byte("x"))
			writes.Add(timedWrite{time.Since(begun), err})
			_, _, err = c.Get(ctx, quietDir+"/file")
			reads.Add(timedWrite{err: err})
		})
	}
	open.Wait()

	all := writes.Take()
	slices.SortFunc(all, func(a, b timedWrite) int { return cmp.Compare(a.took, b.took) })
	r.result.median, r.result.longest = all[len(all)/2].took, all[len(all)-1].took
	for _, call := range append(all, reads.Take()...) {
		if call.err != nil {
			r.result.harm = append(r.result.harm, call.err)
		}
	}
}

// followStatus collects the findings of status.
func (r *overloadRun) followStatus(ctx context.Context) {
	for i := 0; wait.Sleep(ctx, 300*time.Millisecond); i++ {
		st, err := r.neighbours[i%len(r.neighbours)].Status(ctx)
		if err != nil {
			continue
		}
		for _, f := range health.Assess(health.Facts{Status: st}) {
			if f.State != health.Well && !slices.Contains(r.result.findings, f.Why) {
				r.result.findings = append(r.result.findings, f.Why)
				r.result.hasOtherFinding = r.result.hasOtherFinding || f.Name != "lag" && f.Name != "slow"
			}
		}
	}
}

// Promise: overload-costs-others-no-lock
func TestRandomOverload(t *testing.T) {
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		if seed != 0 { // the fixed seed gets a small cluster, since a large one can take a minute
			runOverload(t, drawOverload(seed), seed)
			return
		}
		k := overload{layout: layout{members: 3}, capacity: 25 * megabit, conns: 3, open: 700, size: 30_000}
		if r := runOverload(t, k, 0); r.median > time.Second || r.copies > 1.4 || r.written < 400 {
			t.Error("want a median of at most 1 s, at most 1.4 copies, and at least 400 writes")
		}
	})
}

// The far member forwards its writes, so most of the load reaches it over one link. The other members
// see that queue only by its lag.
func TestOverloadBetweenRegions(t *testing.T) {
	testenv.SkipIfShort(t)
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		k := overload{layout: layout{members: 5}, capacity: 41 * megabit, conns: 6, open: 10_000, size: 1200}
		k.layout.topology = threeRegions
		runOverload(t, k, seed)
	})
}

// A burst succeeds although its last writes wait for longer than consensus would.
func TestBurstOnSlowDisks(t *testing.T) {
	testenv.SkipIfShort(t)
	k := overload{layout: layout{members: 3}, disk: healthyDisk, conns: 1, open: 200, size: 30_000, once: true}
	k.disk.Rate = 800_000
	if r := runOverload(t, k, 0); r.written != 200 || r.took > 10*time.Second || r.median > time.Second {
		t.Error("want all writes within 10 s, and a median of at most 1 s")
	}
}

// All large writes enter at one of seven members, whose link carries each of them six times. If that
// node takes its own queue for distance, the queue grows until the others revoke its entries.
func TestOverloadAtOneMember(t *testing.T) {
	testenv.SkipIfShort(t)
	k := overload{layout: layout{members: 7}, capacity: 50 * megabit, conns: 1, open: 280, size: 134_000}
	modeltest.Run(t, 1, func(t *testing.T, seed uint64) {
		if r := runOverload(t, k, seed); r.median > 250*time.Millisecond || r.written < 70 {
			t.Errorf("seed %d: want a median of at most two transfers of a write, and at least 70 writes", seed)
		}
	})
}
