package sim

import (
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ha/doozer/consensus"
)

// In these schedules a minority of the members has a limited capacity: a narrow link, or little
// processor time. A seed draws it above or below the load, and half of the seeds close to it. The
// schedule runs a second time with these members dead, and the writes of the others must be about as
// quick in both runs.

const (
	weakOnset    = 3000 * ms   // the members are weak from then on
	weakSettle   = 10_000 * ms // after which the speed is measured
	weakMeasured = 5000 * ms
	weakExtended = 30_000 * ms // one pause of a fill time is 1.4 % of weakMeasured, and 0.2 % of this
	weakPause    = 300 * ms    // the longest write when a member becomes weak
	maxBacklog   = 16 << 20    // bytes that wait for one link; package peer drops further values
	frameBytes   = 80          // the headers of TLS, TCP and IP
	messageBytes = 24          // without its value
	minLinkSpeed = 125_000     // bytes a second; heartbeats alone take up to a third of that
)

// weakness is the capacity of one member. A field that is 0 sets no limit.
type weakness struct {
	inbound, outbound int64 // bytes a second, for all its links together
	writes            int64 // that it applies in a second
}

// weakLoad is what clients write at the healthy members.
type weakLoad struct {
	rate    int64 // writes a second
	writers int   // if not 0, so many clients wait for each write, and reach that rate at best
	bytes   int
	nodes   int // the number of members that have clients
}

// weakCluster is a cluster on a LAN, whose first members may become weak. It is its own Hardware.
type weakCluster struct {
	*Cluster
	weak     []weakness
	inFree   [consensus.MaxMembers]int64 // when a member's link has carried all that waits for it
	outFree  [consensus.MaxMembers]int64
	arrival  [consensus.MaxMembers][consensus.MaxMembers]int64 // of the last packet on a path
	queued   [consensus.MaxMembers][consensus.MaxMembers]int   // bytes on a path
	maxQueue int
	sent     [consensus.MaxMembers]int64 // bytes
	received [consensus.MaxMembers]int64
	applies  [consensus.MaxMembers]int64 // writes
	cost     int64                       // of the writes that the present step has applied

	loads        int     // counts the changes of the load, which end the clients of the previous one
	took         []int64 // by the successful writes, since measuredFrom
	measuredFrom int64
	failed       int
}

// newWeakCluster starts a cluster whose members are all healthy.
func newWeakCluster(p Params) *weakCluster {
	w := new(weakCluster)
	w.Cluster, _ = NewMeasured(p, w) // the cluster keeps its error
	w.run(1000*ms, nil)
	return w
}

func (w *weakCluster) weaknessOf(node int) weakness {
	if node < len(w.weak) {
		return w.weak[node]
	}
	return weakness{}
}

// Run implements Hardware.
func (w *weakCluster) Run(_ int, step func() Work, done func()) {
	w.after(0, func() {
		w.cost = 0
		step()
		w.after(10*us+w.cost, done)
	})
}

// Applied implements Hardware.
func (w *weakCluster) Applied(node int, _ int64) {
	w.applies[node]++
	w.cost += timeFor(1, w.weaknessOf(node).writes)
}

// Send implements Hardware. Packets wait in order, as in TCP.
func (w *weakCluster) Send(from, to int, msgs []consensus.Message) int64 {
	size := frameBytes
	for i := range msgs {
		size += messageBytes + len(msgs[i].Value)
	}
	w.sent[from] += int64(size)
	w.received[to] += int64(size)

	at := w.now
	if speed := w.weaknessOf(from).outbound; speed > 0 {
		at = max(at, w.outFree[from]) + timeFor(size, speed)
		w.outFree[from] = at
	}
	if speed := w.weaknessOf(to).inbound; speed > 0 {
		w.inFree[to] = max(w.now, w.inFree[to]) + timeFor(size, speed)
		at = max(at, w.inFree[to])
	}

	at = max(at+100*us, w.arrival[from][to])
	w.arrival[from][to] = at
	w.queued[from][to] += size
	w.maxQueue = max(w.maxQueue, w.queued[from][to])
	w.after(at-w.now, func() { w.queued[from][to] -= size })
	return at
}

// timeFor returns how long an amount takes at a speed per second, or 0 if that is unlimited.
func timeFor(amount int, speed int64) int64 {
	if speed == 0 {
		return 0
	}
	return int64(amount) * int64(time.Second) / speed
}

// setLoad replaces the clients, which use the last members.
func (w *weakCluster) setLoad(l weakLoad) {
	w.loads++
	load := w.loads
	var write func()
	write = func() {
		if w.loads != load {
			return
		}
		begun, pause := w.now, timeFor(max(1, l.writers), l.rate)
		pause = span(w.rand, pause/2, pause*3/2)
		if l.writers == 0 {
			w.after(pause, write)
		}
		w.Write(w.p.Members-1-w.rand.IntN(l.nodes), l.bytes, func(seqn int64) {
			if seqn == 0 {
				w.failed++
			} else {
				w.took = append(w.took, w.now-begun)
			}
			if l.writers > 0 {
				w.after(pause, write)
			}
		})
	}
	for i := 0; l.rate > 0 && i < max(1, l.writers); i++ {
		write()
	}
}

// speed describes the successful writes of a span of time.
type speed struct{ rate, p99, worst int64 }

func (s speed) String() string {
	return fmt.Sprintf("%d writes a second, p99 %s, at worst %s", s.rate, formatTime(s.p99), formatTime(s.worst))
}

// measure lets a time pass.
func (w *weakCluster) measure(d int64) speed {
	w.took, w.measuredFrom = w.took[:0], w.now
	return w.extendMeasurement(d)
}

// extendMeasurement continues the last measurement until it has lasted for d in all.
func (w *weakCluster) extendMeasurement(d int64) speed {
	w.run(w.measuredFrom+d, nil)
	if len(w.took) == 0 {
		return speed{}
	}
	slices.Sort(w.took)
	n := len(w.took)
	return speed{int64(n) * int64(time.Second) / d, w.took[n*99/100], w.took[n-1]}
}

// awaitCatchUp checks that the weak members apply what the last member has now, within a time.
func (w *weakCluster) awaitCatchUp(limit int64) {
	goal := w.nodes[w.p.Members-1].applied
	isBehind := func(n *node) bool { return n.applied < goal && !n.dead }
	w.run(w.now+limit, func() bool { return !slices.ContainsFunc(w.nodes, isBehind) })
	if i := slices.IndexFunc(w.nodes, isBehind); i >= 0 {
		w.fail("liveness: %s still lacks %d seqns after %s", w.nodes[i].id, goal-w.nodes[i].applied, formatTime(limit))
	}
}

// weakSchedule is what a seed draws.
type weakSchedule struct {
	Params
	load weakLoad
	weak []weakness
}

func drawWeak(seed uint64) (s weakSchedule) {
	r := rand.New(rand.NewPCG(seed, 4))
	s.Params = Params{
		Seed: seed, Members: pick(r, 3, 3, 4, 5, 6, 7), Alpha: pick[int64](r, 2048, 4096, consensus.DefaultAlpha),
		LogBytes: pick[int64](r, 1<<20, consensus.DefaultLogBytes),
	}
	s.weak = make([]weakness, 1+r.IntN((s.Members-1)/2))
	s.load = weakLoad{
		rate: span(r, 200, 1500), writers: pick(r, 0, 0, 4, 32), bytes: pick(r, 100, 1000, 1000, 4000),
		nodes: pick(r, 1, s.Members-len(s.weak)),
	}

	for i := range s.weak {
		share := math.Pow(2, 6*r.Float64()-4.5) // of the load: 0.04 to 2.8
		link := max(minLinkSpeed, int64(share*float64(s.load.rate*int64(s.load.bytes+2*frameBytes))))
		s.weak[i] = pick(r, weakness{inbound: link}, weakness{inbound: link, outbound: link},
			weakness{outbound: minLinkSpeed}, weakness{writes: int64(share * float64(s.load.rate))})
	}

	// Close to its capacity a member's queue comes and goes, or grows too slowly to stand out.
	if r.IntN(2) == 0 {
		demand := s.demand()
		for i := range s.weak {
			s.weak[i] = pick(r, demand.loadedTo(span(r, 80, 130)).kinds()...)
		}
	}
	return s
}

// demand returns the capacity that a member without clients uses while all are healthy.
func (s weakSchedule) demand() weakness {
	w := newWeakCluster(s.Params)
	w.setLoad(s.load)
	w.received[0], w.sent[0], w.applies[0] = 0, 0, 0
	w.measure(1000 * ms)
	return weakness{inbound: w.received[0], outbound: w.sent[0], writes: w.applies[0]}
}

// loadedTo returns the capacity of which the demand k is so many percent.
func (k weakness) loadedTo(percent int64) weakness {
	link := func(used int64) int64 { return max(minLinkSpeed, used*100/percent) }
	return weakness{inbound: link(k.inbound), outbound: link(k.outbound), writes: k.writes * 100 / percent}
}

// kinds returns the ways in which a member can have the limits of k.
func (k weakness) kinds() []weakness {
	return []weakness{
		{inbound: k.inbound}, {outbound: k.outbound}, {inbound: k.inbound, outbound: k.outbound}, {writes: k.writes},
	}
}

// start starts the cluster and its load, and returns at the onset.
func (s weakSchedule) start() *weakCluster {
	w := newWeakCluster(s.Params)
	w.setLoad(s.load)
	w.run(weakOnset, nil)
	return w
}

// RunWeak runs the schedule of a seed with weak members. If trace is not nil, it receives the
// schedule and its figures.
func RunWeak(seed uint64, trace io.Writer) Result { return drawWeak(seed).check(trace) }

// check compares a run with the weak members to one in which they are dead.
func (s weakSchedule) check(trace io.Writer) Result {
	without := s.start()
	for i := range s.weak {
		without.Kill(i, true)
	}
	without.measure(1000 * ms)
	want := without.measure(2000 * ms)

	w := s.start()
	w.weak = s.weak
	onset := w.measure(weakSettle)
	got := w.measure(weakMeasured)
	copies, maxP99 := w.tally.Snapshots, 2*want.p99+weakSlack

	// A burst can overload a member long after the onset. That may cost one pause, as a death does. A
	// longer measurement tells one pause from a delay that recurs.
	if got.p99 > maxP99 {
		if longer := w.extendMeasurement(weakExtended); longer.worst < weakPause {
			got.p99, got.rate = longer.p99, min(got.rate, longer.rate)
		}
	}
	if trace != nil {
		fmt.Fprintf(trace, "%d members, alpha %d, load %+v, weak %+v\ndead: %v\nonset: %v\nweak: %v\n",
			s.Members, s.Alpha, s.load, s.weak, want, onset, got)
	}

	switch {
	case w.failed > 0:
		w.fail("liveness: %d writes failed at healthy members", w.failed)
	case got.rate < want.rate*85/100 || got.p99 > maxP99:
		w.fail("liveness: next to weak members: %v; with them dead: %v", got, want)
	case w.maxQueue > maxBacklog:
		w.fail("storm: %d bytes waited for one link", w.maxQueue)
	case copies > 2*len(s.weak):
		w.fail("storm: %d copies of the tree", copies)
	}

	w.setLoad(weakLoad{})
	w.awaitCatchUp(2*s.timeForWrites(w.now-weakOnset) + 10_000*ms)
	return Result{Seed: s.Seed, Steps: w.steps, Time: w.now, Hash: w.hash, Live: w.err == nil, Tally: w.tally, Err: w.err}
}

// weakSlack is the delay that a member may cause and still count as quick: see package detector.
const weakSlack = 10 * ms

// timeForWrites returns how long the weakest member needs for the writes of a span of time.
func (s weakSchedule) timeForWrites(d int64) (longest int64) {
	writes := int(s.load.rate * d / int64(time.Second))
	for _, k := range s.weak {
		bytes := writes * (s.load.bytes + 2*frameBytes)
		longest = max(longest, timeFor(writes, k.writes), timeFor(bytes, k.inbound), timeFor(writes*frameBytes, k.outbound))
	}
	return longest
}
