package store

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// snapshot returns the files of a view as one node sends them to another.
func snapshot(t *testing.T, v View) iter.Seq[File] {
	return func(yield func(File) bool) {
		v.Walk(mustGlob(t, "/**"), func(path string, _ []byte, _ int64) bool {
			f, _ := v.File(path)
			return yield(f)
		})
	}
}

// TestRestore takes a snapshot of a view that is older than the history, and restores it. The new
// store must continue like the original.
func TestRestore(t *testing.T) {
	for seed := range uint64(4) {
		p := newPair(t, seed, Config{History: 30})
		for range 30 {
			p.batch()
		}
		v := p.s.View()
		applied, rev := v.Applied(), v.Rev()
		for range 20 {
			p.batch()
		}
		assert.T(t, applied < p.s.FirstKept())

		s, err := Restore(Config{History: 25}, applied, rev, snapshot(t, v))
		assert.Equal(t, nil, err)
		checkTree(t, s)
		assert.T(t, s.View().Applied() == applied && s.View().Rev() == rev && s.FirstKept() == max(1, rev))
		q := &modelTest{t: t, r: p.r, s: s, ref: p.ref, names: p.names}
		at, err := s.At(applied)
		assert.Equal(t, nil, err)
		q.compare(at)
		for _, e := range p.log {
			if e.Seqn > applied {
				s.Apply([]Entry{e}, e.Seqn, nil)
			}
		}
		s.Apply(nil, p.s.View().Applied(), nil)
		q.compare(s.View())
		for range 40 {
			q.batch()
			q.compare(s.View())
			checkTree(t, s)
		}
		q.compare(at)
	}
}

// TestReplace builds a successor while the store is in use, and applies the changes since then to
// it. After Replace the store must have the successor's tree and history.
func TestReplace(t *testing.T) {
	p := newPair(t, 9, Config{})
	for range 100 {
		p.batch()
	}
	v := p.s.View()
	for range 20 {
		p.batch()
	}
	end := p.s.View()
	behind, err := New(Config{})
	assert.Equal(t, nil, err)
	behind.Apply([]Entry{{1, set("/old/file")}}, 1, nil)
	stale, _ := behind.Watch(mustGlob(t, "/**"), 0)
	future, _ := behind.Watch(mustGlob(t, "/**"), end.Applied()+1)

	next, err := behind.Successor(v.Applied(), v.Rev(), func(yield func(File) bool) {
		behind.Apply([]Entry{{2, set("/old/other")}}, 2, nil) // one file of it is being read
		snapshot(t, v)(yield)
	})
	assert.Equal(t, nil, err)
	held := behind.View()
	for _, e := range p.log {
		if e.Seqn > v.Applied() {
			next.Apply([]Entry{e}, e.Seqn, nil)
		}
	}
	next.Apply(nil, end.Applied(), nil)
	assert.Equal(t, nil, behind.Replace(next))
	(&modelTest{t: t, r: p.r, s: behind, ref: p.ref}).compare(behind.View())
	_, rev := held.Get("/old/other")
	assert.Equal(t, int64(2), rev)
	assert.T(t, ready(stale))
	_, err = stale.Next(nil, 1)
	assert.Equal(t, ErrTooLate, err)

	after := end.Applied() + 1
	behind.Apply([]Entry{{after, set("/new")}}, after, nil)
	got, err := future.Next(nil, 10)
	assert.T(t, err == nil && len(got) == 1 && got[0].Path == "/new", got, err)
	since, err := behind.Watch(mustGlob(t, "/**"), v.Rev()+1)
	assert.Equal(t, nil, err)
	got, err = since.Next(nil, 1)
	assert.T(t, err == nil && len(got) > 0 && got[0].Seqn > v.Rev(), got, err)
	_, err = behind.Watch(mustGlob(t, "/**"), v.Rev())
	assert.T(t, errors.Is(err, ErrTooLate), err)
	_, err = behind.At(v.Rev() - 1)
	assert.T(t, errors.Is(err, ErrTooLate), err)
	checkTree(t, behind)

	late, err := behind.Successor(end.Applied(), end.Rev(), snapshot(t, end))
	assert.Equal(t, nil, err)
	err = behind.Replace(late)
	assert.T(t, errors.Is(err, ErrBadSnapshot), err)
	_, rev = behind.View().Get("/new")
	assert.Equal(t, after, rev)
}

func TestRestoreBad(t *testing.T) {
	for _, files := range [][]File{
		{{Path: "bad", Rev: 1}},
		{{Path: "/", Rev: 1}},
		{{Path: "/a", Rev: 0}},
		{{Path: "/a", Rev: 8}},
		{{Path: "/a", Rev: 1}, {Path: "/a", Rev: 1}},
		{{Path: "/a", Rev: 1}, {Path: "/a/b", Rev: 1}},
		{{Path: "/a/b", Rev: 1}, {Path: "/a", Rev: 1}},
		{{Path: "/a", Value: make([]byte, MaxValue+1), Rev: 1}},
		{{Path: "/a", Rev: 1, Fields: make([]byte, MaxFields+1)}},
	} {
		_, err := Restore(Config{}, 9, 7, slices.Values(files))
		assert.T(t, errors.Is(err, ErrBadSnapshot), files[0].Path, err)
	}
	_, err := Restore(Config{}, 9, 10, slices.Values([]File{}))
	assert.T(t, errors.Is(err, ErrBadSnapshot), err)
}

// A read of the past restores only a part of a tree. That part lacks /ctl/format, but can have a value
// that needs format 1.
func TestRestoreLargeValueWithoutFormat(t *testing.T) {
	st, err := Restore(Config{}, 1, 1, slices.Values([]File{{Path: "/a", Value: make([]byte, MaxValue), Rev: 1}}))
	assert.Equal(t, nil, err)
	value, _ := st.View().Get("/a")
	assert.Equal(t, MaxValue, len(value))
}

// TestRestoreAnyOrder restores the same files in different orders, and expects the same tree. Names
// with characters below "/" sort differently in a directory and in full paths.
func TestRestoreAnyOrder(t *testing.T) {
	var files []File
	for _, dir := range []string{"", "/a", "/a-b", "/a.c", "/a/b", "/b/a/a"} {
		for i := range 50 {
			files = append(files, File{Path: fmt.Sprintf("%s/f%d", dir, i), Value: []byte(dir), Rev: int64(i + 1)})
		}
	}

	r := rand.New(rand.NewPCG(1, 1))
	for range 5 {
		s, err := Restore(Config{}, 99, 99, slices.Values(files))
		assert.Equal(t, nil, err)
		checkTree(t, s)
		v := s.View()
		for _, f := range files {
			value, rev := v.Get(f.Path)
			assert.T(t, string(value) == string(f.Value) && rev == f.Rev, f.Path)
		}
		n, err := v.Entries("/a", 0)
		assert.Equal(t, nil, err)
		assert.Equal(t, 51, len(slices.Collect(n)))
		r.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	}
}

// TestFiles compares Files with Walk, also for views that are older than the history, and stops it
// early.
func TestFiles(t *testing.T) {
	p := newPair(t, 3, Config{History: 30})
	for range 30 {
		for range 10 {
			p.batch()
		}
		v := p.s.View()
		want := slices.SortedFunc(snapshot(t, v), byPath)
		p.batch()
		got := slices.SortedFunc(files(v), byPath)
		assert.Equal(t, want, got)
		for range files(v) {
			break
		}
	}
}

func files(v View) iter.Seq[File] {
	return func(yield func(File) bool) {
		v.FilesWithFields(func(f *File) bool { return yield(*f) })
	}
}

func byPath(a, b File) int { return strings.Compare(a.Path, b.Path) }

// All revisions between the last mutation of a snapshot and the snapshot's own are nops. So the
// result of REV can be read, and watches can begin after it.
func TestRestoreAmongNops(t *testing.T) {
	files := func(yield func(File) bool) { yield(File{Path: "/a", Value: []byte("x"), Rev: 7}) }
	s, err := Restore(Config{}, 20, 9, files)
	assert.Equal(t, nil, err)
	assert.Equal(t, int64(9), s.View().Rev())
	v, err := s.At(9)
	assert.Equal(t, nil, err)
	value, rev := v.Get("/a")
	assert.Equal(t, []byte("x"), value)
	assert.Equal(t, int64(7), rev)
	w, err := s.Watch(mustGlob(t, "/**"), 10)
	assert.Equal(t, nil, err)
	s.Apply([]Entry{{21, set("/b")}}, 21, nil)
	events, err := w.Next(nil, 10)
	assert.T(t, err == nil && len(events) == 1 && events[0].Path == "/b", events, err)
}
