package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
)

// Large changes elsewhere in the tree do not make an old count or position read the history or the entries.
func TestOldViewOfQuietDirectoryListsNothing(t *testing.T) {
	s := storeOfFormat(t, Config{}, 1)
	setAll(t, s, "/d/%04d", 5000)
	rev := s.View().Applied()
	setAll(t, s, "/gone/%04d", 5000)
	deleted := deleteDir(t, s, "/gone")
	commit(t, s, Step{Kind: Del, Path: "/d/0007", Rev: Clobber}, overwrite("/d/4000-new"))
	plantDecoys(s, deleted, mustGlob(t, "/d/*"), "/d/3000-decoy") // a reader of the history would count these

	v, err := s.At(rev)
	assert.Equal(t, nil, err)
	n, _ := v.Stat("/d")
	name, _ := v.Entry("/d", 4500)
	search := Search{Glob: mustGlob(t, "/d/**"), From: "1000", Pass: func() { t.Fatal("the count reads the files") }}
	assert.Equal(t, []any{5000, "4500", 4000, true}, []any{n, name, v.Count(search), v.CountsQuickly(search)})
	assert.Equal(t, 0, len(s.pages.recent))
}

// Of the counts of a queue at one old revision after another, only the first reads the later changes.
// The function of EndingIf is called for each difference that a count reads.
func TestCountsOfSuccessiveOldViews(t *testing.T) {
	s, asked := storeOfFormat(t, Config{}, 1), 0
	first := commit(t, s, overwrite("/q/stays"))
	for i := range 2 * fewChanges {
		path := fmt.Sprintf("/q/%04d", i)
		commit(t, s, overwrite(path))
		commit(t, s, Step{Kind: Del, Path: path, Rev: Clobber})
	}
	setAll(t, s, "/q/waits-%02d", 20)

	search := Search{Glob: mustGlob(t, "/q/*")}
	for i := range 10 {
		v, err := s.At(first + int64(i))
		assert.Equal(t, nil, err)
		asked = 0
		assert.Equal(t, 1+i%2, v.EndingIf(func() bool { asked++; return false }).Count(search), i)
		assert.T(t, i == 0 || asked < fewChanges/8, i, asked)
	}
}

// Counts and positions at each kept revision agree with a sorted list of the files, in a tree with several
// levels of B-tree nodes that split and merge, and whose tombstones leave the history.
func TestOldCountsLikeModel(t *testing.T) {
	modeltest.Run(t, 4, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 1))
		s := storeOfFormat(t, Config{History: 4000}, 1)
		files, states := make(map[string]bool), make(map[int64][]string)
		for range 120 {
			rev := changeSomeFiles(t, s, files, r)
			for path := range files {
				states[rev] = append(states[rev], path)
			}
			slices.Sort(states[rev])
			for range 3 {
				at := rev - r.Int64N(rev-s.FirstKept()+1)
				if v, err := s.At(at); err == nil && states[at] != nil {
					compareCounts(t, v, states[at], r)
				}
			}
		}
	})
}

// changeSomeFiles makes one change of s and of its model: scattered or consecutive files are created, or a
// range of them is deleted.
func changeSomeFiles(t *testing.T, s *Store, files map[string]bool, r *rand.Rand) int64 {
	dir, first, n := []string{"/a", "/b"}[r.IntN(2)], r.IntN(3000), 1+r.IntN([]int{3, 400}[r.IntN(2)])
	if r.IntN(3) == 0 {
		from, to := fmt.Sprintf("%04d", first), fmt.Sprintf("%04d", first+n)
		for path := range files {
			if path >= dir+"/"+from && path < dir+"/"+to {
				delete(files, path)
			}
		}
		return commit(t, s, Step{Kind: DelRange, Path: dir, From: from, To: to, Rev: Clobber})
	}

	var steps []Step
	for i, stride := 0, []int{1, 7}[r.IntN(2)]; i < n; i++ {
		number := (first + i*stride) % 3001
		path := fmt.Sprintf("%s/%04d", dir, number)
		if number%5 == 0 {
			path += "/below"
		}
		files[path], steps = true, append(steps, overwrite(path))
	}
	return commit(t, s, steps...)
}

// compareCounts compares a random count, and a random position, of a view with its sorted files.
func compareCounts(t *testing.T, v View, files []string, r *rand.Rand) {
	from, to := fmt.Sprintf("%04d", r.IntN(3000)), fmt.Sprintf("%04d", r.IntN(4000))
	var names []string
	direct, all := 0, 0
	for _, path := range files {
		rest, ok := strings.CutPrefix(path, "/a/")
		if !ok {
			continue
		}
		name, _, isBelow := strings.Cut(rest, "/")
		if names = append(names, name); from <= name && name < to {
			if all++; !isBelow {
				direct++
			}
		}
	}

	assert.Equal(t, direct, v.Count(Search{Glob: mustGlob(t, "/a/*"), From: from, To: to}), v.at, from, to)
	assert.Equal(t, all, v.Count(Search{Glob: mustGlob(t, "/a/**"), From: from, To: to}), v.at, from, to)
	n, _ := v.Stat("/a")
	assert.Equal(t, len(names), n, v.at)
	if n > 0 {
		i := r.IntN(n)
		name, _ := v.Entry("/a", i)
		path, _ := v.entryFromNewest("/a", i)
		assert.Equal(t, []string{names[i], "/a/" + names[i]}, []string{name, path}, v.at, i)
	}
}
