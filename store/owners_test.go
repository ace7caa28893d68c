package store

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

// changeLink sets a link, or deletes it if owner is empty.
func changeLink(t *testing.T, s *Store, path, owner string) {
	t.Helper()
	step := Step{Kind: Set, Path: ctl.Links + path, Value: []byte(owner), Rev: Clobber}
	if owner == "" {
		step.Kind = Del
	}
	m, err := EncodeStep(&step)
	assert.Equal(t, nil, err)
	next := s.View().Applied() + 1
	assert.Equal(t, []error{nil}, s.Apply([]Entry{{next, m}}, next, nil))
}

// compareOwned compares both lookups of a session's links with a walk through all links.
func compareOwned(t *testing.T, v View, owner string) {
	t.Helper()
	var walked, owned []arrival
	var some, searched []string
	search := Search{Glob: MustCompileGlob(ctl.Links + "/e/*"), From: "1", To: "4", After: ctl.Links + "/e/15"}
	v.Walk(MustCompileGlob(ctl.Links+"/**"), func(path string, value []byte, rev int64) bool {
		if string(value) == owner {
			walked = append(walked, arrival{path, rev})
		}
		return true
	})
	slices.SortFunc(walked, func(a, b arrival) int { return cmp.Compare(a.rev, b.rev) })
	for path, rev := range v.Owned(ctl.Links, owner) {
		owned = append(owned, arrival{path, rev})
	}
	assert.Equal(t, walked, owned)

	v.Search(search, func(f *File) bool {
		if string(f.Value) == owner {
			some = append(some, f.Path)
		}
		return true
	})
	search.Owner = owner
	v.Search(search, func(f *File) bool { searched = append(searched, f.Path); return true })
	assert.Equal(t, some, searched)
	assert.Equal(t, len(some), v.Count(search))
}

// The index has the same files as a walk, in new and in old views, and also after changes that the history
// no longer has. Its memory depends on the number of files, and not on that of changes.
func TestOwnedMatchesWalk(t *testing.T) {
	for _, history := range []int{0, 20} {
		s, err := New(Config{History: history})
		assert.Equal(t, nil, err)
		r, old := rand.New(rand.NewPCG(1, 1)), s.View()
		for range 10_000 {
			owner := []string{"", string(ctl.FormatLifetime(ctl.MinLifetime)), "s0", "s1", "s2", "s3"}[r.IntN(6)]
			changeLink(t, s, fmt.Sprint([]string{"/e/", "/e/d/"}[r.IntN(2)], r.IntN(50)), owner)
			switch owner = fmt.Sprint("s", r.IntN(5)); r.IntN(40) {
			case 0, 1:
				compareOwned(t, s.View(), owner)
				size := s.pages.owners.byDir[ctl.Links].size
				assert.T(t, size <= 2*(100+minGone), size)
			case 2:
				compareOwned(t, old, owner)
			case 3:
				if past, err := s.At(s.View().Applied() - r.Int64N(10)); err == nil {
					compareOwned(t, past, owner)
				}
			case 4:
				old = s.View()
			}
		}
	}
}

// A search for the links of one session does not examine those of the others.
func TestSearchByOwnerSkipsOtherSessions(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	for i := range 1000 {
		changeLink(t, s, fmt.Sprint("/e/", i), fmt.Sprint("s", i%500))
	}
	examined := 0
	search := Search{Glob: MustCompileGlob(ctl.Links + "/e/*"), Owner: "s7", Pass: func() { examined++ }}
	assert.Equal(t, 2, s.View().Count(search))
	assert.Equal(t, 2, examined)

	index := s.pages.owners.byDir[ctl.Links]
	changeLink(t, s, "/e/new", "s7")
	assert.Equal(t, 3, s.View().Count(search))
	assert.T(t, index == s.pages.owners.byDir[ctl.Links], "one change made the store read all links again")
}

func TestFirstPathsNeedNoWholeSort(t *testing.T) {
	const count = 10_000
	var paths []string
	for _, n := range rand.New(rand.NewPCG(1, 1)).Perm(count) {
		paths = append(paths, fmt.Sprint("/", n/2))
	}
	want := slices.Compact(slices.SortedFunc(slices.Values(paths), compareNames))
	assert.Equal(t, want, slices.Collect(distinctInOrder(slices.Clone(paths), compareNames)))

	comparisons := 0
	for path := range distinctInOrder(paths, func(a, b string) int { comparisons++; return compareNames(a, b) }) {
		if path == want[100] {
			break
		}
	}
	assert.T(t, comparisons < 3*count, comparisons)
}
