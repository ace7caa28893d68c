package store

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestLastChange compares the latest change in directories, also at older revisions, with a list of
// all changes.
func TestLastChange(t *testing.T) {
	s, err := New(Config{History: 60})
	assert.Equal(t, nil, err)
	r := rand.New(rand.NewPCG(3, 24))
	dirs := []string{"/a", "/a/b", "/c"}
	want := map[string][]int64{} // the last change at each revision
	last := map[string]int64{"/a": 1, "/a/b": 1, "/c": 1}
	for rev := int64(1); rev <= 3000; rev++ {
		dir := dirs[r.IntN(2)]
		path := fmt.Sprint(dir, "/", r.IntN(4))
		m, err := EncodeSet(path, nil, Clobber)
		if r.IntN(3) == 0 {
			m, err = EncodeDel(path, Clobber)
		}

		assert.Equal(t, nil, err)
		_, old := s.View().Get(path)
		s.Apply([]Entry{{Seqn: rev, Mutation: m}}, rev, nil)
		if _, now := s.View().Get(path); now != old {
			last[dir] = rev
		}

		for _, dir := range dirs {
			want[dir] = append(want[dir], last[dir])
		}
		if r.IntN(3) > 0 {
			continue
		}

		for _, dir := range dirs {
			assert.Equal(t, last[dir], s.View().LastChange(dir), dir, rev)
			past := max(rev-r.Int64N(5), 1)
			v, err := s.At(past)
			assert.Equal(t, nil, err)
			assert.Equal(t, want[dir][past-1], v.LastChange(dir), dir, rev, past)
		}
	}
}

// TestDeletionMark compares the latest change in directories with that of a store which was
// restored at the same revision. The marks are set at some time, as in a cluster that has had none.
func TestDeletionMark(t *testing.T) {
	testenv.SkipIfRace(t)
	dirs := []string{"/a", "/a/b", "/c", "/"}
	deletedLast := 0
	for seed := range uint64(20) {
		s, apply := rangeTest(t)
		r := rand.New(rand.NewPCG(seed, 24))
		change := func() Step {
			dir := dirs[r.IntN(len(dirs))]
			path := dirPrefix(dir) + fmt.Sprint(r.IntN(3))
			switch r.IntN(6) {
			case 0:
				return Step{Kind: DelRange, Path: dir, Rev: Clobber}
			case 1, 2:
				return Step{Kind: Set, Path: path, Rev: Clobber}
			}
			return Step{Kind: Del, Path: path, Rev: Clobber}
		}

		for i := range 60 {
			if i == 20 {
				for _, dir := range dirs {
					assert.Equal(t, nil, apply(Step{Kind: Set, Path: ctl.DeletionMark(dir), Rev: Clobber}))
				}
			}

			assert.Equal(t, nil, apply(change()))
			if i < 20 {
				continue
			}

			v := s.View()
			restored := copyOf(t, v)
			for _, dir := range dirs {
				want := v.LastChange(dir)
				assert.Equal(t, want, restored.View().LastChange(dir), dir, seed, i)
				if want > highestRev(t, v, dir) {
					deletedLast++
				}
			}
		}
	}
	assert.T(t, deletedLast > 500, deletedLast)
}

// highestRev returns the highest revision of the files in a directory, or 1.
func highestRev(t *testing.T, v View, dir string) int64 {
	highest := int64(1)
	names, err := v.Entries(dir, 0)
	if err == ErrNoEnt {
		return highest
	}
	assert.Equal(t, nil, err)
	for name := range names {
		_, rev := v.Get(dirPrefix(dir) + name)
		highest = max(highest, rev)
	}
	return highest
}

// TestNoDeletion creates the mark of a directory without files. Only a deletion makes it count.
func TestNoDeletion(t *testing.T) {
	s, apply := rangeTest(t)
	check := func(want int64) {
		t.Helper()
		assert.Equal(t, want, s.View().LastChange("/a"))
		assert.Equal(t, want, copyOf(t, s.View()).View().LastChange("/a"))
	}

	assert.Equal(t, nil, apply(Step{
		Kind:  Set,
		Path:  ctl.DeletionMark("/a"),
		Rev:   Clobber,
		Value: []byte(ctl.NoDeletion),
	}))

	check(1)
	assert.Equal(t, nil, apply(Step{Kind: Set, Path: "/a/b", Rev: Clobber}))
	check(s.View().Rev())
	assert.Equal(t, nil, apply(Step{Kind: Del, Path: "/a/b", Rev: Clobber}))
	check(s.View().Rev())
}

// copyOf returns a store that was restored from the files of a view.
func copyOf(t *testing.T, v View) *Store {
	t.Helper()
	s, err := Restore(Config{}, v.Applied(), v.Rev(), func(yield func(File) bool) {
		v.FilesWithFields(func(f *File) bool { return yield(*f) })
	})
	assert.Equal(t, nil, err)
	return s
}

// TestLastChangeOfTurnedFiles deletes files whose paths become directories, and come and go as such
// many times.
func TestLastChangeOfTurnedFiles(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	w := applier{s: s, batch: 1}
	w.apply(set("/a/b"))
	w.apply(del("/a/b"))
	deleted := w.at
	for range 3 * fewChanges {
		w.apply(set("/a/b/c"))
		w.apply(del("/a/b/c"))
	}
	assert.T(t, s.View().KnowsLastChange("/a"))
	assert.Equal(t, deleted, s.View().LastChange("/a"))
	assert.Equal(t, w.at, s.View().LastChange("/a/b"))
}

// TestKnowsLastChange reads more directories than there are notes, while others change. Only the
// first read of a large one looks at many files or changes.
func TestKnowsLastChange(t *testing.T) {
	testenv.SkipIfRace(t)
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	w, dirs := applier{s: s, batch: 256}, 2*maxNotes
	for i := range dirs {
		w.apply(set(fmt.Sprint("/small/", i, "/file")))
	}
	for _, dir := range []string{"/large", "/bench"} {
		for i := range 10 * fewChanges {
			w.apply(set(fmt.Sprint(dir, "/", i)))
		}
	}
	w.flush()
	first := s.View().Applied() - int64(dirs) - 20*fewChanges + 1
	for i := range int64(dirs) {
		dir := fmt.Sprint("/small/", i)
		assert.T(t, s.View().KnowsLastChange(dir), dir)
		assert.Equal(t, first+i, s.View().LastChange(dir))
	}
	assert.Equal(t, maxNotes, len(s.pages.changes.byDir))

	old, large := s.View(), s.View().Applied()-10*fewChanges
	assert.T(t, !old.KnowsLastChange("/large"))
	assert.Equal(t, large, old.LastChange("/large"))
	w.apply(set("/bench/0"))
	w.flush()
	assert.T(t, s.View().KnowsLastChange("/large"))
	assert.Equal(t, large, s.View().LastChange("/large"))
	assert.T(t, old.KnowsLastChange("/large"), "the later note tells it, too")
}
