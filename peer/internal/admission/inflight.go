package admission

import "time"

// This file limits how many bytes of writes a node has in flight between its queue and the disks.
// Such writes are called open. The caller passes the time.
//
// Links, the log and journals work in order, so each write, read and renewal waits for all bytes that
// any node has admitted before it. The limit admits enough to keep them busy, and little more. It
// compares the delay of each write with a target, and changes by their ratio in each round trip:
//
//	target = base + slack
//	limit  = limit * target / delay    at least half, and at most twice
//
// The base is the delay without a queue. Distance, a congested network and slow syncs all belong to it,
// since a smaller limit would not shorten them. Any shorter delay lowers the base. A longer one raises
// it only if the cluster was calm: no node had more bytes open than the smallest limit. So nodes do not
// mistake each other's queues for distance. If the network slows down under load, all limits shrink
// until the cluster is calm, measure the new base, and grow again. If it speeds up, the queue hides
// that, so all nodes empty the queue at times: see Probe.

const (
	minLimit   = 32 << 10
	firstLimit = 64 << 10
	maxLimit   = 24 << 20 // bounds the memory

	// evenShare is added to the limit in each round trip. That favours a small limit, so the limits of
	// several nodes converge.
	evenShare = 2 << 10

	// hugeWrite is the size from which a write counts as huge. A node at minLimit has fewer bytes open
	// than this, unless a single write exceeds minLimit.
	hugeWrite = 2 * minLimit

	minSlack = 5 * time.Millisecond // leaves time for writes to form batches
	// If writes take at least longBase even without a queue, the cause is distance or slow syncs, and not
	// CPU time.
	longBase  = 40 * time.Millisecond
	safeSlack = 150 * time.Millisecond // a queueing delay that endangers no lease
	maxSlack  = 500 * time.Millisecond

	probeEvery = 3 * time.Second
)

// inFlight limits the bytes of one node's open writes, which are admitted but not finished. It adapts the
// limit to the writes' delay.
type inFlight struct {
	limit   float64
	open    int // bytes of open writes
	base    time.Duration
	nodes   int   // number of nodes that may admit writes
	applied int64 // total bytes applied from all nodes, at most hugeWrite per write
	// calmBytes is how many bytes were applied during the latest write that met little other load: see
	// measureBase.
	calmBytes int64

	delay      time.Duration // how long the latest write took
	hasQueue   bool          // the latest write's delay was near or above its target
	period     int64         // number of the probeEvery interval in which Probe last ran
	probedBase time.Duration // base, the delay without a queue, at the latest probe
}

// ticket represents a write in flight, from Admit until Finish or Abandon.
type ticket struct {
	size    int
	ahead   int // bytes that were already in flight when the write was admitted
	at      time.Duration
	applied int64 // inFlight.applied when the write was admitted
}

// newInFlight returns the in-flight limit of a node that is alone.
func newInFlight() inFlight { return inFlight{limit: firstLimit, nodes: 1} }

// SetNodes says how many nodes may admit writes to the log.
func (w *inFlight) SetNodes(n int) { w.nodes = n }

// NoteApplied counts a write of any node that has passed the log.
func (w *inFlight) NoteApplied(size int) { w.applied += int64(min(size, hugeWrite)) }

// Probe shrinks a full limit once per probeEvery, so that the queue drains and the delay without a
// queue (w.base) can be measured again. now is the cluster's time, since the queue empties only if all
// nodes do this together.
func (w *inFlight) Probe(now time.Time) {
	period := now.UnixNano() / int64(probeEvery)
	if period == w.period {
		return
	}
	if w.base > minSlack && w.hasQueue && !w.HasRoom() {
		// Aim at a delay of this fraction of w.base (the delay without a queue), so that the queue is
		// empty for about a quarter of a round trip.
		depth := 0.75
		if w.base < w.probedBase/8*7 {
			depth = 0.4 // the delay without a queue is falling, so shrink the limit further
		}
		w.limit = max(w.limit*max(depth*float64(w.base)/float64(w.delay), 0.2), minLimit)
	}
	w.period, w.probedBase = period, w.base
}

// HasRoom reports whether a further write may be admitted, whatever its size.
func (w *inFlight) HasRoom() bool { return float64(w.open) < w.limit }

// IsEmpty reports whether no write is open.
func (w *inFlight) IsEmpty() bool { return w.open == 0 }

// Exempts reports whether another small write may bypass the limit. open is the size of the unfinished
// writes that have bypassed it. The allowance shrinks with the limit, so that the delay without a queue
// can be measured when all limits are at their minimum.
func (w *inFlight) Exempts(open int) bool { return float64(open) <= w.limit/2 }

// Admit counts a write as in flight. size must be positive. The caller must pass the ticket to Finish or
// Abandon.
func (w *inFlight) Admit(now time.Duration, size int) ticket {
	t := ticket{size: size, ahead: w.open, at: now, applied: w.applied}
	w.open += size
	return t
}

// Abandon stops counting a write without adjusting the limit, for a write whose delay says
// nothing about queues.
func (w *inFlight) Abandon(t ticket) { w.open -= t.size }

// Finish closes a write, and adjusts the limit by its delay.
func (w *inFlight) Finish(now time.Duration, t ticket) {
	load := float64(max(w.open, t.ahead+t.size))
	w.open -= t.size
	delay := max(now-t.at, 1)
	w.measureBase(delay, t)

	slack := w.slack(t.size)
	w.delay, w.hasQueue = delay, delay > w.base+slack*3/4
	change := min(max(float64(w.base+slack)/float64(delay)-1, -0.5), 1) + evenShare/load
	if change < 0 {
		change *= min(w.limit/load, 1) // shrink less if the limit has already fallen below the bytes in flight
	}
	if change < 0 || 2*load > w.limit { // raise the limit only if more than half of it is in use
		w.limit = min(max(w.limit+change*float64(t.size), minLimit), maxLimit)
	}
}

// slack returns the queueing delay that the limit tolerates on top of the base, which is the delay of a
// write without a queue.
//
// For a long base it is twice the base, up to maxSlack: a write that just misses a sync waits for two
// syncs, and a write in a stream waits for the worst jitter before it. The slack is smaller if the base
// is short, or is the transfer time of many bytes. Such a base may be mostly work, which a queue only
// lengthens. The slack always leaves room for part of one more huge write in the cluster, so that links
// and disks work in parallel.
func (w *inFlight) slack(size int) time.Duration {
	slack := 2 * w.base * min(w.base, longBase) / longBase
	slack = slack * hugeWrite / time.Duration(max(w.calmBytes, int64(size), hugeWrite))
	nextWrite := min(w.base/4*hugeWrite/time.Duration(max(w.calmBytes, hugeWrite)), safeSlack)
	return min(max(slack, nextWrite, minSlack), maxSlack)
}

// measureBase updates w.base, the estimated delay without a queue, from the delay of one write. It
// averages over about one round trip, so that jitter does not look like a queue.
//
// The node's later writes can delay this one too, because a member learns that it is chosen only after
// the values that were sent meanwhile. So they count as a queue, even if they are not applied yet: they
// may be a moment later. Up to safeSlack that queue is harmless, and lets the writes form batches.
func (w *inFlight) measureBase(delay time.Duration, t ticket) {
	applied := w.applied - t.applied
	metOwnQueue := t.ahead >= minLimit+2*evenShare || w.open >= hugeWrite && delay > safeSlack
	wasCalm := !metOwnQueue && applied <= int64(w.nodes)*hugeWrite
	if wasCalm {
		w.calmBytes = applied
	}
	if wasCalm || delay < w.base {
		w.base += time.Duration(float64(delay-w.base) * float64(t.size) / float64(t.ahead+t.size))
		w.base = min(w.base, 2*delay) // after a stall, one quick write brings the base down
	}
}
