package extremes

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"time"

	"github.com/ha/doozer/internal/test/kit/worktest"
)

// Few shapes of few calls are expensive, and which they are depends on the tree. So a program first tries many
// requests alone. Its crowds then repeat the ones that have cost most, by one of several measures.

// trial is a request that was sent alone, and its costs. The sizes are rounded up to powers of two, so that the
// node's background work rarely changes the program of a seed.
type trial struct {
	call  Call
	shape uint64

	allocated, answered, steps int64
	took                       time.Duration
	isAccepted                 bool
	staysOpen                  bool // its last answer has not arrived, as for a watch
}

const (
	triedCalls  = 20 // few enough that the costliest calls of all are often absent
	triedShapes = 10
	trialTime   = 300 * time.Millisecond // a request that takes longer stays open
)

// measure is a way to compare trials.
type measure struct {
	name string
	of   func(trial) int64
}

var measures = []measure{
	{"allocations", func(t trial) int64 { return t.allocated }},
	{"answer", func(t trial) int64 { return t.answered }},
	{"steps", func(t trial) int64 { return t.steps }},
	{"time", func(t trial) int64 { return int64(t.took) }},
	{"staying open", func(t trial) int64 {
		if t.staysOpen {
			return 1
		}
		return 0
	}},
	{"chance", func(trial) int64 { return 0 }},
}

// runTrials tries some shapes of some calls.
func (c *Cluster) runTrials(calls []Call) (all []trial) {
	calls = slices.DeleteFunc(slices.Clone(calls), func(call Call) bool { return call.Kind == Refused })
	for _, i := range c.rng.Perm(len(calls))[:triedCalls] {
		first, allocated := c.rng.Uint64(), int64(0)
		for shape := uint64(0); shape < triedShapes && allocated < 16<<20; shape++ {
			t := c.runTrial(calls[i], first+shape)
			all, allocated = append(all, t), allocated+t.allocated
		}
	}
	return all
}

func (c *Cluster) runTrial(call Call, shape uint64) trial {
	t, answers := trial{call: call, shape: shape}, new(Answers)
	conn, err := call.Dial(answers)
	if err != nil {
		return t
	}
	source, size := newSource(c, shape), c.Nodes[0].Store.Sizes().Bytes
	source.beginRequest()
	allocated, begun := allocatedBytes(), time.Now()
	steps := worktest.Estimate(func() {
		_, err = conn.Send(call.Name, source)
		for pause := time.Millisecond; err == nil && answers.ended.Load() == 0 && time.Since(begun) < trialTime; pause *= 2 {
			time.Sleep(pause)
		}
	})
	t.steps = roundUp(int64(steps.All))
	t.allocated, t.answered = roundUp(allocatedBytes()-allocated), roundUp(answers.bytes.Load())
	t.isAccepted, t.staysOpen = err == nil && answers.refusal.Load() == nil, answers.ended.Load() == 0
	if !t.staysOpen {
		t.took = time.Since(begun)
	}
	conn.Close()
	if c.Nodes[0].Store.Sizes().Bytes < size*3/4 {
		c.restoreFiles()
	}
	return t
}

func roundUp(n int64) int64 { return 1 << bits.Len64(uint64(n)) }

// chooseTrial chooses one of the calls whose costliest accepted trial is near the top by a measure.
func (c *Cluster) chooseTrial(all []trial, m measure) trial {
	best, top := make(map[string]trial), int64(0)
	for _, t := range all {
		if before, ok := best[t.call.Name]; t.isAccepted && (!ok || m.of(t) > m.of(before)) {
			best[t.call.Name], top = t, max(top, m.of(t))
		}
	}
	maps.DeleteFunc(best, func(_ string, t trial) bool { return m.of(t)*8 < top })
	if len(best) == 0 {
		c.t.Fatal("the node has accepted no request that was sent alone")
	}
	names := slices.Sorted(maps.Keys(best))
	return best[names[c.rng.Uint64()%uint64(len(names))]]
}

// These limits keep a crowd's real time near a second.
const (
	crowdAllocates = 1 << 30
	crowdReads     = 128 << 20
	crowdSteps     = 32 << 20
	crowdFollows   = 16 << 20 // what watches read, in many small answers
	crowdRequests  = 4000
	crowdWithTLS   = 200
)

// stopped is the rate of a connection that reads nothing.
const stopped = -1

// crowd is many connections that send the same request at the same moment.
type crowd struct {
	trial
	chosenBy       string
	width, perConn int
	stays          bool // the connections stay open until the end of the program

	answers  Answers
	conns    []Conn
	sent     int
	cutEarly int64 // the answers that were cut off within readingTime
}

func (c *Cluster) drawCrowd(all []trial) *crowd {
	m := pick(c.rng, measures...)
	cr := &crowd{trial: c.chooseTrial(all, m), chosenBy: m.name, stays: c.rng.IntN(3) == 0}
	cr.width, cr.perConn = pick(c.rng, 24, 100, 300, 600), pick(c.rng, 1, 1, 1, 8, 100)
	cr.answers.rate = pick(c.rng, 0, 0, 0, stopped, stopped, 20<<10, 50<<10, 500<<10)
	cr.answers.mostBytes = crowdReads
	if cr.staysOpen {
		cr.answers.mostBytes = crowdFollows
	}
	if c.hasTLS {
		cr.width = min(cr.width, crowdWithTLS)
	}
	affordable := int(max(min(crowdRequests, crowdAllocates/cr.allocated, crowdReads/cr.answered, crowdSteps/cr.steps), 1))
	cr.width = min(cr.width, affordable)
	cr.perConn = min(cr.perConn, affordable/cr.width)
	return cr
}

// dial opens the connections, as far as the node accepts them.
func (cr *crowd) dial(meter *peakMeter) {
	answers := &cr.answers
	if answers.onRead = meter.poll; answers.rate == stopped {
		answers = nil
	}
	for range cr.width {
		conn, err := cr.call.Dial(answers)
		if err != nil {
			return
		}
		cr.conns = append(cr.conns, conn)
	}
}

// send sends all requests. No virtual time passes, unless the node stops reading: then the rest is not sent.
func (cr *crowd) send(c *Cluster) {
	source, bytes := newSource(c, cr.shape), 0
	for range cr.perConn {
		for _, conn := range cr.conns {
			source.beginRequest()
			n, err := conn.Send(cr.call.Name, source)
			c.largestWrite = max(c.largestWrite, source.weight)
			if bytes += n; err != nil || bytes > crowdReads/2 {
				return
			}
			cr.sent++
		}
	}
}

// isSettled reports whether the crowd expects no further answers.
func (cr *crowd) isSettled() bool {
	a := &cr.answers
	return cr.staysOpen || a.rate == stopped || a.hasEnough() || a.ended.Load()+a.closed.Load()*int64(cr.perConn) >= int64(cr.sent)
}

// makesProgress reports whether each connection steadily reads a single answer that has an end.
func (cr *crowd) makesProgress() bool {
	return !cr.staysOpen && cr.perConn == 1 && cr.answers.rate != stopped
}

func (cr *crowd) close() {
	for _, conn := range cr.conns {
		conn.Close()
	}
}

func (cr *crowd) String() string {
	pace := fmt.Sprintf("at %d bytes a second", cr.answers.rate)
	switch cr.answers.rate {
	case 0:
		pace = "at once"
	case stopped:
		pace = "nothing"
	}
	return fmt.Sprintf("%s, chosen by %s (alone: %d bytes allocated, %d answered, %d steps, %v, stays open %t), "+
		"%d times on each of %d connections (%d accepted), which read %s (left open %t): %v",
		cr.call.Name, cr.chosenBy, cr.allocated, cr.answered, cr.steps, cr.took, cr.staysOpen,
		cr.perConn, cr.width, len(cr.conns), pace, cr.stays, &cr.answers)
}
