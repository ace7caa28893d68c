package store

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"
)

// The first pass over an old listing allocates for its marks, but does not copy them for each new mark.
func TestMarksAreNotCopiedEachTime(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	setAll(t, s, "/d/%05d", 20_000)
	rev := deleteDir(t, s, "/d")
	allocs := testing.AllocsPerRun(1, func() {
		n, _ := View{st: s.now.Load(), at: rev - 1, pages: new(listingCache)}.Stat("/d")
		assert.Equal(t, 20_000, n)
	})
	assert.T(t, allocs < 50, allocs)
}

// Counts and positions in a recent view come from the newest tree, so they mark no listing.
func TestRecentViewListsNothing(t *testing.T) {
	s, rng := storeOfFormat(t, Config{}, 1), rand.New(rand.NewPCG(1, 2))
	setAll(t, s, "/d/%04d0", 2000)
	rev, want := s.View().Applied(), namesIn(s.View(), "/d")
	for range 150 {
		name := fmt.Sprintf("/d/%04d", rng.IntN(2001))
		commit(t, s, []Step{
			{Kind: Del, Path: name + "0", Rev: Clobber}, overwrite(name + "0"), overwrite(name + "1"), overwrite(name + "2/f"),
		}[rng.IntN(4)])
	}

	v, err := s.At(rev)
	assert.Equal(t, nil, err)
	n, _ := v.Stat("/d")
	assert.Equal(t, len(want), n)
	for i := fewChanges + 1; i < n; i++ {
		name, err := v.Entry("/d", i)
		assert.T(t, name == want[i] && err == nil, i, name, err)
	}
	_, err = v.Entry("/d", n)
	assert.Equal(t, ErrRange, err)
	assert.Equal(t, 0, len(s.pages.recent))

	for i := range want {
		path, _ := v.entryFromNewest("/d", i)
		assert.Equal(t, "/d/"+want[i], path)
	}
	assert.T(t, !v.IsQuickToList("/d") && v.IsQuickToList("/") && s.View().IsQuickToList("/d"))
}

// The counts for all pages of a range together examine each file at most twice. That holds with
// subdirectories, with a filter, and at a revision that many changes have followed.
func TestCountsOfPagesAreLinear(t *testing.T) {
	const files, page = 3000, 100
	s := storeOfFormat(t, Config{}, 1)
	setAll(t, s, "/d/%04d", files)
	commit(t, s, overwrite("/d/+compacted/revision"))
	present := s.View()
	setAll(t, s, "/d/%04d-later", 2*files)
	past, err := s.At(present.Applied())
	assert.Equal(t, nil, err)

	for _, c := range []struct {
		v      View
		filter *Filter
		most   int
	}{
		{present, nil, 0},
		{past, nil, 2*files + 1},
		{present, &Filter{Key: 1, Shows: func(string) bool { return true }}, 2*files + 1},
	} {
		passed := 0
		for i := 0; i < files; i += page {
			search := Search{Glob: mustGlob(t, "/d/*"), From: fmt.Sprintf("%04d", i), Filter: c.filter, Pass: func() { passed++ }}
			assert.Equal(t, files-i, c.v.Count(search))
		}
		assert.T(t, passed <= c.most, passed, c.most)
	}
}

// A search that has ended examines no further file, and leaves no wrong count in the cache.
func TestEndedSearchStops(t *testing.T) {
	s, passed := storeOfFormat(t, Config{}, 1), 0
	setAll(t, s, "/d/%04d", 1000)
	search := Search{Glob: mustGlob(t, "/d/*7"), Pass: func() { passed++ }}
	s.View().EndingIf(func() bool { return passed >= 10 }).Count(search)
	assert.Equal(t, 10, passed)
	assert.Equal(t, 100, s.View().Count(Search{Glob: search.Glob}))
}
