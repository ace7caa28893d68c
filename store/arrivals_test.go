package store

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestArrivals compares the order of the files in a directory with a sorted list, at the newest and
// at older revisions.
func TestArrivals(t *testing.T) {
	testenv.SkipIfRace(t)
	for _, history := range []int{500, 100_000} {
		s, err := New(Config{History: history})
		assert.Equal(t, nil, err)
		w, r := applier{s: s, batch: 1}, rand.New(rand.NewPCG(5, 23))
		for i := range 6000 {
			path := fmt.Sprint("/queue/", r.IntN(100+i%1000))
			switch r.IntN(8) {
			case 0, 1, 2:
				w.apply(del(path))
			case 3:
				w.apply(set(path + "/below"))
			case 4:
				w.apply(set("/other"))
			default:
				w.apply(set(path))
			}

			if r.IntN(10) > 0 {
				continue
			}
			v, err := s.At(max(w.at-r.Int64N(1+r.Int64N(200)), s.FirstKept()))
			assert.Equal(t, nil, err)
			var want []arrival
			for _, name := range namesIn(v, "/queue") {
				if _, rev := v.Get("/queue/" + name); rev > 0 {
					want = append(want, arrival{"/queue/" + name, rev})
				}
			}

			slices.SortFunc(want, func(a, b arrival) int { return cmp.Compare(a.rev, b.rev) })
			var got []arrival
			add := func(path string, rev int64) bool { got = append(got, arrival{path, rev}); return true }
			v.Oldest("/queue", add)
			assert.T(t, slices.Equal(want, got), want, got)
			if len(want) > 0 {
				got, want = nil, want[:1+r.IntN(len(want))]
				v.LatestUpTo(want[len(want)-1].rev, "/queue", add)
				slices.Reverse(got)
				assert.T(t, slices.Equal(want, got), want, got)
			}
		}
	}
}

// TestArrivalsOfLongQueues passes a lock on through queues of different lengths. The order of the
// files is read only once.
func TestArrivalsOfLongQueues(t *testing.T) {
	for _, waiting := range []int{100, 1_000} {
		s, err := New(Config{})
		assert.Equal(t, nil, err)
		w, file := applier{s: s, batch: 1}, func(i int) string { return fmt.Sprint("/queue/", i*7919%100_000) }
		for i := range waiting {
			w.apply(set(file(i)))
		}

		for i := range 50 {
			w.apply(del(file(i)))
			w.apply(set(file(waiting + i)))
			s.View().Oldest("/queue", func(path string, _ int64) bool {
				assert.Equal(t, file(i+1), path)
				return false
			})
			var before []string
			s.View().LatestUpTo(w.at, "/queue", func(path string, _ int64) bool {
				before = append(before, path)
				return len(before) < 2
			})
			assert.Equal(t, []string{file(waiting + i), file(waiting + i - 1)}, before)
		}
		a := s.pages.arrivals.byDir["/queue"]
		assert.Equal(t, int64(2), a.since-int64(waiting), "the revision of the only pass")
		assert.Equal(t, waiting+49, len(a.files))
	}
}

// While one queue is read, other queues can be read too.
func TestQueuesShareNoLock(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	setAll(t, s, "/a/%d", 2*fewFiles)
	setAll(t, s, "/b/%d", 2*fewFiles)
	for range 2 { // the second time, both are cached
		read := 0
		s.View().Oldest("/a", func(string, int64) bool {
			assert.T(t, s.pages.arrivals.mu.TryLock())
			s.pages.arrivals.mu.Unlock()
			s.View().Oldest("/b", func(string, int64) bool { read++; return true })
			return false
		})
		assert.Equal(t, 2*fewFiles, read)
	}
}
