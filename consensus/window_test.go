package consensus

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestWindowIsAMap compares the window with a map of the instances that were used, while pages are
// reused.
func TestWindowIsAMap(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 1))
		alpha := 4 + r.Int64N(4*pageSize)
		lo := r.Int64N(1000)
		w, twin, learned := newWindow(lo, alpha), map[int64]int64{}, map[int64]bool{}
		for range 400 {
			for range r.IntN(50) {
				s := w.lo + r.Int64N(w.hi-w.lo+1)
				if w.at(s).sent != twin[s] {
					t.Fatalf("seed %d: instance %d has %d, and not %d", seed, s, w.at(s).sent, twin[s])
				}
				w.at(s).sent = s
				twin[s] = s
			}

			for first, n := w.lo+r.Int64N(alpha), r.Int64N(2*pageSize); n > 0 && w.has(first); first, n = first+1, n-1 {
				w.setLearned(first)
				learned[first] = true
			}

			w.advance(w.lo + r.Int64N([]int64{1, 3, alpha, 5 * alpha}[r.IntN(4)]))
			for s := range twin {
				if s < w.lo {
					delete(twin, s)
				}
			}

			used := map[int64]int64{}
			for s, in := range w.instances(w.lo, w.hi) {
				used[s] = in.sent
			}

			assert.T(t, maps.Equal(twin, used), twin, used)
			assert.T(t, w.hi == w.lo+alpha-1)
			for s := w.lo; s <= w.hi; s++ {
				in := w.peek(s)
				same := in == nil && twin[s] == 0 || in != nil && in.sent == twin[s]
				if !same || w.isLearned(s) != learned[s] {
					t.Fatalf("seed %d: instance %d is %+v, learned: %t", seed, s, in, w.isLearned(s))
				}
			}

			from := w.lo + r.Int64N(alpha)
			end := from
			for learned[end] && w.has(end) {
				end++
			}
			assert.Equal(t, end, w.skipLearned(from))
		}
	}
}
