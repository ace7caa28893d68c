package store

import (
	"errors"
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// difference returns the changes that turn the files of v into those of w.
func difference(t *testing.T, v, w View) (changes []File) {
	for f := range snapshot(t, w) {
		if _, rev := v.Get(f.Path); rev != f.Rev {
			changes = append(changes, f)
		}
	}
	for f := range snapshot(t, v) {
		if _, rev := w.Get(f.Path); rev <= 0 {
			changes = append(changes, File{Path: f.Path})
		}
	}
	return changes
}

// TestFork forks a store into a later state of itself. The new store must continue like the
// original, and the old one must not change.
func TestFork(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(8) {
		p := newPair(t, seed, Config{History: 30})
		for range 30 {
			p.batch()
		}

		old, err := New(Config{History: int(10 + 20*seed)})
		assert.Equal(t, nil, err)
		for _, e := range p.log {
			old.Apply([]Entry{e}, e.Seqn, nil)
		}

		before := old.View()
		files := collectFiles(t, before)
		for range 20 {
			p.batch()
		}

		now := p.s.View()
		for i := range 3 { // a store can be forked several times
			s, err := old.Fork(Config{History: 25}, now.Applied(), now.Rev(), difference(t, before, now))
			assert.Equal(t, nil, err)
			checkTree(t, s)
			q := &modelTest{t: t, r: p.r, s: s, ref: p.ref, names: p.names}
			q.compare(s.View())
			gotFiles, gotBytes := s.View().Totals()
			wantFiles, wantBytes := now.Totals()
			assert.T(t, gotFiles == wantFiles && gotBytes == wantBytes, gotFiles, wantFiles, gotBytes, wantBytes)
			assert.T(t, s.FirstKept() == max(1, now.Rev()))
			if i < 2 {
				for j := range int64(40) {
					at := now.Applied() + 1 + j
					s.Apply([]Entry{{at, set("/" + p.names[j%int64(len(p.names))] + "/x")}}, at, nil)
				}
				checkTree(t, s)
				continue
			}

			for range 20 {
				q.batch()
				q.compare(s.View())
				checkTree(t, s)
			}
		}
		assert.Equal(t, files, collectFiles(t, old.View()))
	}
}

// Two forks of a store append different paths to the same node of a B-tree.
func TestForksAreIndependent(t *testing.T) {
	for files := 1; files < 20; files++ {
		old, paths, _ := filled(t, Config{}, files)
		var forks []*Store
		for i := range 2 {
			s, err := old.Fork(Config{}, 100, 100, []File{{Path: fmt.Sprint(paths[files-1], "-", i), Rev: 100}})
			assert.Equal(t, nil, err)
			forks = append(forks, s)
		}

		for i, s := range forks {
			assert.Equal(t, append(paths, fmt.Sprint(paths[files-1], "-", i)), walkAll(s))
			checkTree(t, s)
		}
	}
}

func collectFiles(t *testing.T, v View) (files []File) {
	for f := range snapshot(t, v) {
		files = append(files, f)
	}
	return files
}

func TestForkRefusesFilesThatNoViewHas(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	s.Apply([]Entry{{5, set("/a/b")}}, 5, nil)
	for name, changes := range map[string][]File{
		"a file above a file": {{Path: "/a", Rev: 7}},
		"a file below a file": {{Path: "/a/b/c", Rev: 7}},
		"a later revision":    {{Path: "/c", Rev: 11}},
		"a negative revision": {{Path: "/c", Rev: -1}},
		"a wrong path":        {{Path: "c", Rev: 7}},
		"a large value":       {{Path: "/c", Rev: 7, Value: make([]byte, MaxValue+1)}},
		"large fields":        {{Path: "/c", Rev: 7, Fields: make([]byte, MaxFields+1)}},
	} {
		_, err := s.Fork(Config{}, 10, 10, changes)
		assert.T(t, errors.Is(err, ErrBadSnapshot), name, err)
	}

	_, err = s.Fork(Config{}, 4, 4, nil)
	assert.T(t, errors.Is(err, ErrBadSnapshot), err)
	next, err := s.Fork(Config{}, 10, 10, []File{{Path: "/a", Rev: 7}, {Path: "/a/b"}})
	assert.Equal(t, nil, err)
	assert.Equal(t, []File{{Path: "/a", Value: []byte{}, Rev: 7}}, collectFiles(t, next.View()))
}
