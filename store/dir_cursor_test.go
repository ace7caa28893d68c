package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestEntriesAmongDeletedOnes lists a directory in which most entries were deleted, at the newest
// and at older revisions.
func TestEntriesAmongDeletedOnes(t *testing.T) {
	testenv.SkipIfRace(t)
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	w, r := applier{s: s, batch: 1}, rand.New(rand.NewPCG(12, 23))
	living := map[string]bool{}
	var want [][]string // the names at each revision
	for range 4000 {
		name := fmt.Sprint(r.IntN(2000))
		path := "/a/" + name
		if r.IntN(4) == 0 {
			path += "/below"
		}
		if living[name] || len(living) > 20 {
			for old := range living {
				name = old
				break
			}
			path = "/a/" + name
			if _, rev := s.View().Get(path); rev == Dir {
				path += "/below"
			}
			w.apply(del(path))
			delete(living, name)
		} else {
			w.apply(set(path))
			living[name] = true
		}

		names := make([]string, 0, len(living))
		for name := range living {
			names = append(names, name)
		}
		slices.Sort(names)
		want = append(want, names)
	}

	for range 300 {
		rev := w.at - r.Int64N(100)
		if r.IntN(3) == 0 {
			rev = 1 + r.Int64N(w.at)
		}
		v, err := s.At(rev)
		assert.Equal(t, nil, err)
		var got []string
		if names, err := v.EntriesAfter("/a", ""); err == nil {
			got = slices.Collect(names)
		}
		assert.Equal(t, fmt.Sprint(want[rev-1]), fmt.Sprint(got), rev)
	}
}

// TestFewStepsAmongDeletedOnes lists a directory with one file and ten times as many deleted ones,
// and counts the steps.
func TestFewStepsAmongDeletedOnes(t *testing.T) {
	testenv.SkipIfRace(t)
	steps := func(deleted int) (n int) {
		s, err := New(Config{})
		assert.Equal(t, nil, err)
		w := applier{s: s, batch: 256}
		for i := range deleted {
			w.apply(set(fmt.Sprint("/a/", i)))
			w.apply(del(fmt.Sprint("/a/", i)))
		}

		w.apply(set("/a/last"))
		rev := w.at
		w.apply(set("/b"))
		w.flush()
		for _, rev := range []int64{rev, w.at} {
			v, err := s.At(rev)
			assert.Equal(t, nil, err)
			c := livingCursor{view: v, prefix: "/a/", skips: v.isNewest()}
			c.tree.Seek(v.st.tree.levelRoot(2), "/a/")
			for path, _ := c.next(); path != ""; path, _ = c.next() {
				n++
			}
		}
		return n
	}
	assert.Equal(t, steps(1_000), steps(10_000))
}
