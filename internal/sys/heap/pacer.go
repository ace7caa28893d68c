package heap

const (
	usualPercent = 100
	leastHeap    = 4 << 20 // Go applies the percentage to at least this size
	// busyHeadroom is the garbage, in bytes, that a small but busy heap may hold. It saves dozens of
	// collections a second.
	busyHeadroom = 16 << 20
	leastBurst   = 1 << 20 // bytes allocated per second that count as a burst
	leastGarbage = 8 << 20 // fewer bytes of garbage are not worth a collection
	quietSeconds = 5       // a burst is over after this many quiet seconds
	rareSeconds  = 4       // PaceRarely's target time between two collections
)

// sample is the state of the heap, in bytes.
type sample struct {
	live      uint64 // bytes in use at the last collection
	scanned   uint64 // bytes that a collection has to scan for pointers
	allocated uint64 // bytes allocated since the process began
}

// headroom returns how many allocated bytes justify a collection.
func (s sample) headroom() uint64 { return min(max(4*s.scanned, s.live/4), s.live) }

// pacer makes the decisions of Pace from one sample a second.
type pacer struct {
	percent      int    // the current GC percentage, for debug.SetGCPercent
	rareHeadroom uint64 // bytes of garbage that PaceRarely allows under load; 0 for Pace

	allocated uint64 // sample.allocated of the previous sample
	burst     uint64 // bytes allocated since memory was last returned to the system
	peak      uint64 // the highest allocation rate of this burst, in bytes per second
	quiet     int    // consecutive seconds with an allocation rate below peak/8
}

// addSample updates the GC percentage p.percent, and reports whether to release memory to the system
// now. A steady load never causes a release, since the process would need the same pages again.
func (p *pacer) addSample(s sample) (release bool) {
	rate := s.allocated - p.allocated
	p.allocated = s.allocated
	p.burst += rate
	p.peak = max(p.peak, rate)
	p.quiet++
	if rate >= p.peak/8 {
		p.quiet = 0
	}

	release = p.quiet >= quietSeconds && p.peak >= leastBurst && p.burst >= max(leastGarbage, s.headroom())
	if release {
		p.burst, p.peak, p.quiet = 0, 0, 0
	}

	rare := int(100 * min(rareSeconds*p.peak, p.rareHeadroom) / max(s.live, leastHeap))

	// Changing the GC percentage briefly stops all goroutines, so skip small changes.
	if want := max(percentFor(s, p.peak), rare); max(want-p.percent, p.percent-want) > p.percent/8 {
		p.percent = want
	}
	return release
}

// percentFor returns by how much the heap may grow between two collections, if the process
// allocates rate bytes a second.
func percentFor(s sample, rate uint64) int {
	headroom := max(s.headroom(), leastHeap, min(rate/2, busyHeadroom))
	return int(100 * headroom / max(s.live, leastHeap))
}
