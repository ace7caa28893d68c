// Package clock tells a node the time of its cluster: the median of the members' wall clocks. Changes
// get that time, so one wrong clock spoils nothing, even at the node that has it.
//
// A node reads the clock of another node in each handshake that it begins, and asks each member again
// every second. Between two updates, the time advances by the monotonic clock. So a wall clock that
// jumps has no effect before it has been compared with the others.
//
// The cluster's time also appears in the status, and lets the nodes probe their in-flight limits
// together. Consensus, sessions and TTLs use no wall clock.
package clock

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

// AskEvery is how often a node asks each member for its clock.
const AskEvery = time.Second

const (
	maxRoundTrip = 2 * time.Second  // slower answers are too imprecise, and are ignored
	maxAge       = 10 * time.Second // older answers are dropped, since clocks drift apart
)

// Answer is what a node says about its clocks, in nanoseconds since 1970.
type Answer struct {
	Wall int64 // the machine's wall clock; 0 from a program without a Clock
	Time int64 // the cluster's time; 0 if the node does not know it yet
}

// Clock is the time of a cluster at one node. Any goroutine may use it. A nil Clock records and reports
// nothing in a handshake, and its FoundingTime is the machine's time.
type Clock struct {
	self  string
	wall  origin.Clock
	began time.Time    // when New was called; the base of Elapsed
	zero  atomic.Int64 // the cluster's time when Elapsed was 0, in Unix nanoseconds

	mu       sync.Mutex
	readings map[string]reading // the other nodes' clocks, by node id
	hasTree  bool               // Update was called
	isKnown  bool               // the node has taken the time of a cluster, or has chosen its first one
}

// New returns the clock of the node with the id self. It shows the time of wall until it has the
// answers of other nodes.
func New(self string, wall origin.Clock) *Clock {
	c := &Clock{self: self, wall: wall, began: time.Now(), readings: make(map[string]reading)}
	c.zero.Store(c.readOwn().lo)
	return c
}

// Time returns the time of the cluster. It reads the monotonic clock once, and takes no lock.
func (c *Clock) Time() time.Time { return time.Unix(0, c.zero.Load()+c.Elapsed()) }

// Elapsed returns the nanoseconds since New by the monotonic clock, plus one, so that it is never
// 0.
func (c *Clock) Elapsed() int64 {
	if c == nil {
		return 0
	}
	return 1 + int64(time.Since(c.began))
}

// Ahead returns how far the clock of this machine is ahead of the cluster's time.
func (c *Clock) Ahead() time.Duration {
	present := c.zero.Load()
	return time.Duration(c.readOwn().nearestTo(present) - present)
}

// readOwn reads the clock of this machine. The goroutine can be interrupted meanwhile, so the result is
// an interval, like the reading of a remote clock.
func (c *Clock) readOwn() reading {
	before := c.Elapsed()
	wall := c.wall.Time().UnixNano()
	return reading{id: c.self, lo: wall - c.Elapsed(), hi: wall - before}
}

// Answer returns this node's reply to another node that asks for its clock.
func (c *Clock) Answer() (a Answer) {
	if c == nil {
		return a
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.Wall = c.wall.Time().UnixNano(); c.isKnown {
		a.Time = c.Time().UnixNano()
	}
	return a
}

// Note notes the answer of a node that has just arrived. asked is the value of Elapsed before the
// question was sent.
func (c *Clock) Note(id string, asked int64, a Answer) {
	now := c.Elapsed()
	if c == nil || a.Wall == 0 || id == c.self || asked > now || now-asked > int64(maxRoundTrip) {
		return
	}
	r := reading{id: id, lo: a.Wall - now, hi: a.Wall - asked, at: now}
	if a.Time != 0 {
		r.time = a.Time - (asked+now)/2
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropOldReadings()
	c.readings[id] = r
	if !c.hasTree && a.Time != 0 { // A joining node does not know the members yet, so it adopts the sender's cluster time.
		c.zero.Store(reading{lo: a.Time - now, hi: a.Time - asked}.timeFor(c.readOwn(), r.time))
		c.isKnown = true
	}
}

// FoundingTime returns the time for the first changes of a cluster that this node founds or recovers:
// the median of the clocks of all nodes that have answered. passed is a time known to be in the past, in
// nanoseconds since 1970, or 0. With an even number of clocks, it decides between the two in the middle.
func (c *Clock) FoundingTime(passed int64) time.Time {
	if c == nil {
		return time.Now()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropOldReadings()
	own := c.readOwn()
	all := append(slices.Collect(maps.Values(c.readings)), own)
	passed = max(passed, origin.Earliest) - c.Elapsed()
	c.zero.Store(firstMiddle(all, passed).timeFor(own, c.zero.Load()))
	c.isKnown = true
	return c.Time()
}

// PassedIn returns a time that a tree shows to be in the past, in nanoseconds since 1970, or 0: the
// median time of the nodes' latest pulses.
func PassedIn(v store.View) int64 {
	var pulses []int64
	v.Walk(store.MustCompileGlob(ctl.NodeFile("*", ctl.Applied)), func(path string, _ []byte, _ int64) bool {
		f, _ := v.File(path)
		pulses = append(pulses, origin.TimeOf(f.Fields))
		return true
	})
	if len(pulses) == 0 {
		return 0
	}
	slices.Sort(pulses)
	return pulses[(len(pulses)-1)/2]
}

func (c *Clock) dropOldReadings() {
	now := c.Elapsed()
	maps.DeleteFunc(c.readings, func(_ string, r reading) bool { return now-r.at > int64(maxAge) })
}

// Update sets the time to the median of the clocks of the members with these ids. A node that has a tree
// calls it several times a second. Without the answers of a majority the time keeps running without
// correction, since the remaining clocks may be the wrong ones.
func (c *Clock) Update(members []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasTree, c.isKnown = true, true
	c.dropOldReadings()

	own, present := c.readOwn(), c.zero.Load()
	own.time = present
	var clocks []reading
	for _, id := range members {
		if id == c.self {
			clocks = append(clocks, own)
		} else if r, ok := c.readings[id]; ok {
			clocks = append(clocks, r)
		}
	}
	if len(clocks) > len(members)/2 {
		c.zero.Store(middleNear(clocks, cmp.Or(firstTime(clocks), present)).timeFor(own, present))
	}
}
