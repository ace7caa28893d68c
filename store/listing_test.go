package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestListingsFollowChanges reads positions and counts of listings between changes, at the newest
// and at older revisions, and compares them with a whole pass.
func TestListingsFollowChanges(t *testing.T) {
	testenv.SkipIfRace(t)
	s, err := New(Config{History: 2000})
	assert.Equal(t, nil, err)
	w, r := applier{s: s, batch: 1}, rand.New(rand.NewPCG(7, 23))
	odd := &Filter{Key: "odd", ShowsIn: func(v View, path string) bool {
		if _, rev := v.Get(path); rev == Dir {
			return slices.ContainsFunc(namesIn(v, path), func(name string) bool { return strings.HasSuffix(name, "1") })
		}
		return strings.HasSuffix(path, "1")
	}}

	searches := []Search{
		{Glob: mustGlob(t, "/a/**")},
		{Glob: mustGlob(t, "/a/**"), Filter: odd},
		{Glob: mustGlob(t, "/**1"), From: "a"},
	}

	for range 3000 {
		path := fmt.Sprint("/a/", r.IntN(300))
		if r.IntN(3) == 0 {
			path = fmt.Sprint("/a/d", r.IntN(20), "/", r.IntN(20))
		}
		if r.IntN(5) < 2 {
			w.apply(del(path))
		} else {
			w.apply(set(path))
		}
		if r.IntN(5) > 0 {
			continue
		}

		v, err := s.At(max(w.at-r.Int64N(4), s.FirstKept()))
		assert.Equal(t, nil, err)
		var shown []string
		for _, name := range namesIn(v, "/a") {
			if odd.ShowsIn(v, "/a/"+name) {
				shown = append(shown, name)
			}
		}

		assert.Equal(t, len(shown), v.CountFiltered("/a", odd))
		names, err := v.FilteredEntries("/a", odd, len(shown)/2)
		assert.Equal(t, nil, err)
		assert.Equal(t, fmt.Sprint(shown[len(shown)/2:]), fmt.Sprint(slices.Collect(names)))
		for _, search := range searches {
			var files []string
			v.Search(search, func(f *File) bool { files = append(files, f.Path); return true })
			assert.Equal(t, len(files), v.Count(search))
			if n := len(files); n > 0 {
				i := r.IntN(n)
				f, ok := v.FileAt(search, i)
				assert.T(t, ok)
				assert.Equal(t, files[i], f.Path)
			}
		}
	}
}

// namesIn returns the names in a directory, or none.
func namesIn(v View, dir string) []string {
	names, err := v.EntriesAfter(dir, "")
	if err != nil {
		return nil
	}
	return slices.Collect(names)
}

// TestCountsAreKept counts the steps of a filter. After the first count, it is asked only for the
// changed paths.
func TestCountsAreKept(t *testing.T) {
	s, paths, _ := filled(t, Config{}, 10_000)
	w, steps := applier{s: s, batch: 1}, 0
	f := &Filter{Key: 1, Shows: func(path string) bool { steps++; return path[len(path)-1] == '7' }}
	search := Search{Glob: mustGlob(t, "/bench/*"), Filter: f}
	assert.Equal(t, 1000, s.View().CountFiltered("/bench", f))
	assert.Equal(t, 1000, s.View().Count(search))
	for i, m := range [][]byte{set("/other"), set(paths[7]), del(paths[17]), set("/bench/new7"), del(paths[3])} {
		w.apply(m)
		steps = 0
		want := []int{1000, 1000, 999, 1000, 1000}[i]
		assert.Equal(t, want, s.View().CountFiltered("/bench", f))
		assert.Equal(t, want, s.View().Count(search))
		assert.T(t, steps <= 4, steps)
	}
}
