package consensus

import (
	"iter"
	"math/bits"
)

// window holds the instances from lo to hi. Other seqns have no state. The instances are stored by
// value in pages, which are taken from spare when they are first used. A page that the window has
// left is reused first. Most of alpha is room for faults, and few entries are open at a time, so
// the pages in use stay in the processor's cache.
type window struct {
	pages  []*page // a ring buffer; a page is nil if none of its seqns has any state
	spare  []*page // unused pages, all zeroed
	lo, hi int64   // the first and the last seqn
}

// pageSize is the number of instances in a page, which takes about 13 kB.
const pageSize = 64

// page holds the instances of pageSize consecutive seqns, and two bit sets with a bit for each seqn.
// Most seqns are skipped nops. They need only a bit, so their instances are never loaded or cleared.
type page struct {
	learned uint64 // the seqns with a learned value, which is a nop if the instance is unused
	used    uint64 // the seqns whose instance may differ from its initial state
	all     [pageSize]instance
}

// newWindow returns a window of alpha seqns from applied+1 on, with all pages that it will ever
// need. It also writes to them: a membership change uses the whole window at once, while all nodes
// wait, and getting the memory from the system then would take tens of milliseconds.
func newWindow(applied, alpha int64) window {
	need, size := alpha/pageSize+2, int64(1) // the window may begin and end in the middle of a page
	for size < need {
		size *= 2
	}
	w := window{pages: make([]*page, size), spare: make([]*page, need), lo: applied + 1, hi: applied + alpha}
	all := make([]page, need)
	for i := range all {
		clear(all[i].all[:])
		w.spare[i] = &all[i]
	}
	return w
}

func (w *window) has(s int64) bool { return w.lo <= s && s <= w.hi }

// at returns the instance of s, which the caller may change.
func (w *window) at(s int64) *instance {
	p := w.pageOf(s)
	p.used |= pageBit(s)
	return &p.all[s%pageSize]
}

// peek returns the instance of s, or nil if that is in its initial state.
func (w *window) peek(s int64) *instance {
	if p := w.findPage(s); p != nil && p.used&pageBit(s) != 0 {
		return &p.all[s%pageSize]
	}
	return nil
}

// instances yields the instances from lo to hi that may differ from their initial state.
func (w *window) instances(lo, hi int64) iter.Seq2[int64, *instance] {
	return func(yield func(int64, *instance) bool) {
		for s := lo; s <= hi; s += pageSize - s%pageSize {
			p := w.findPage(s)
			if p == nil {
				continue
			}
			first := s - s%pageSize
			for used := p.used >> (s % pageSize) << (s % pageSize); used != 0; used &= used - 1 {
				i := int64(bits.TrailingZeros64(used))
				if first+i > hi || !yield(first+i, &p.all[i]) {
					return
				}
			}
		}
	}
}

// setLearned records that a value was learned at s. If the value is a mutation, the caller stores it in
// the instance.
func (w *window) setLearned(s int64) { w.pageOf(s).learned |= pageBit(s) }

func (w *window) isLearned(s int64) bool {
	p := w.findPage(s)
	return p != nil && p.learned&pageBit(s) != 0
}

// skipLearned returns the first seqn from s on at which no value was learned.
func (w *window) skipLearned(s int64) int64 {
	for w.has(s) {
		p := w.findPage(s)
		if p == nil {
			return s
		}
		run := int64(bits.TrailingZeros64(^(p.learned >> (s % pageSize))))
		if s%pageSize+run < pageSize {
			return s + run
		}
		s += pageSize - s%pageSize
	}
	return s
}

// mutation returns the mutation that was learned at s, or nil.
func (w *window) mutation(s int64) []byte {
	if in := w.peek(s); in != nil {
		return in.value
	}
	return nil
}

func pageBit(s int64) uint64 { return 1 << (s % pageSize) }

// findPage returns the page with s, or nil if nothing is known of its seqns.
func (w *window) findPage(s int64) *page {
	if !w.has(s) {
		panic("consensus: a seqn outside of the window was touched")
	}
	return *w.pagePlace(s)
}

// pageOf returns the page that contains s, and takes a spare page if there is none yet.
func (w *window) pageOf(s int64) *page {
	p := w.findPage(s)
	if p == nil {
		last := len(w.spare) - 1
		p, w.spare = w.spare[last], w.spare[:last]
		*w.pagePlace(s) = p
	}
	return p
}

// pagePlace returns the place in the ring of the page with s.
func (w *window) pagePlace(s int64) **page { return &w.pages[s/pageSize&int64(len(w.pages)-1)] }

// advance moves the window so that it begins at lo. It clears the pages that it leaves completely, and
// does not touch the others: an acceptor must not forget its promises.
func (w *window) advance(lo int64) {
	if lo < w.lo {
		panic("consensus: the window moved back")
	}
	for s := w.lo - w.lo%pageSize; s+pageSize <= min(lo, w.hi+pageSize); s += pageSize {
		w.clearPage(w.pagePlace(s))
	}
	w.hi += lo - w.lo
	w.lo = lo
}

// clearPage clears a page that has no seqn of the window any longer, and puts it with the spare
// ones.
func (w *window) clearPage(place **page) {
	p := *place
	if p == nil {
		return
	}
	for used := p.used; used != 0; used &= used - 1 {
		p.all[bits.TrailingZeros64(used)] = instance{}
	}
	p.learned, p.used = 0, 0
	w.spare = append(w.spare, p)
	*place = nil
}
