package sim

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// model is the reference model of the store: the tree that follows from the log, in a map. It does
// not use the store's code, and keeps no copy for each revision, only a sum.
type model struct {
	seed  maphash.Seed
	files map[string]file
	rev   int64  // the seqn of the last mutation
	sum   uint64 // the sum of the hashes of all files

	events []change // the changes of all mutations, in order
}

// change is what watchers see of a mutation.
type change struct {
	seqn int64
	path string
	hash uint64
}

type file struct {
	value []byte
	rev   int64
}

// hash returns a hash of a file or a change, for comparisons.
func (t *model) hash(path string, value []byte, rev int64) uint64 {
	x := maphash.String(t.seed, path) + 3*maphash.Bytes(t.seed, value) + uint64(rev)*0x9e3779b97f4a7c15
	x = (x ^ x>>32) * 0xd6e8feb86659fd93
	return x ^ x>>32
}

// eventHash returns the hash of a change, as watchers see it.
func (t *model) eventHash(e *store.Event) uint64 {
	if e.Del {
		return t.hash(e.Path, nil, -e.Seqn)
	}
	return t.hash(e.Path, e.Value, e.Seqn)
}

// get reads a file, like a view.
func (t *model) get(path string) ([]byte, int64) {
	f := t.files[path]
	return f.value, f.rev
}

func (t *model) put(path string, value []byte, rev int64) {
	t.drop(path)
	t.files[path] = file{value, rev}
	t.sum += t.hash(path, value, rev)
}

func (t *model) drop(path string) {
	if f, ok := t.files[path]; ok {
		t.sum -= t.hash(path, f.value, f.rev)
		delete(t.files, path)
	}
}

// apply applies the steps of a mutation at seqn, and returns the code of the result. All steps are
// checked against the tree before them.
func (t *model) apply(seqn int64, steps []store.Step) int32 {
	t.rev = seqn
	for i := range steps {
		if err := t.allowsStep(&steps[i]); err != nil {
			if len(steps) > 1 {
				err = &store.StepError{Step: i, Err: err}
			}
			t.setFile(ctl.Err, []byte(err.Error()))
			return codeOf(err)
		}
	}

	before := len(t.events)
	for i := range steps {
		switch s := &steps[i]; s.Kind {
		case store.Set:
			t.setFile(s.Path, s.Value)
		case store.Del, store.DelRange:
			for _, path := range t.pathsOf(s) {
				t.deleteFile(path)
			}
		}
	}

	for _, e := range t.events[before:] {
		deleted, persists := t.files[e.path].rev == 0, steps[0].Persistent && e.path == steps[0].Path
		if link := ctl.Links + e.path; (deleted || persists) && t.files[link].rev != seqn {
			t.deleteFile(link)
		}
	}
	return codeOK
}

// setFile sets a file, and records that change.
func (t *model) setFile(path string, value []byte) {
	t.put(path, value, t.rev)
	t.events = append(t.events, change{t.rev, path, t.hash(path, value, t.rev)})
}

// deleteFile deletes a file, if there is one, and records that change.
func (t *model) deleteFile(path string) {
	if _, ok := t.files[path]; ok {
		t.drop(path)
		t.events = append(t.events, change{t.rev, path, t.hash(path, nil, -t.rev)})
	}
}

func isRange(s *store.Step) bool { return s.Kind == store.DelRange || s.Kind == store.CompareRange }

// pathsOf returns the path of a step, or those of the files in its range, sorted.
func (t *model) pathsOf(s *store.Step) (paths []string) {
	if !isRange(s) {
		return []string{s.Path}
	}
	for path := range t.files {
		if hasInRange(s, path) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// allowsStep returns the error of a step, or nil, by the documented rules of the store.
func (t *model) allowsStep(s *store.Step) error {
	for other := range t.files {
		switch {
		case !isRange(s) && isBelow(other, s.Path):
			return store.ErrIsDir
		case s.Kind == store.Set && isBelow(s.Path, other):
			return store.ErrNotDir
		}
	}

	paths := t.pathsOf(s)
	fails := slices.ContainsFunc(paths, func(path string) bool { return s.Rev != clobber && t.files[path].rev > s.Rev })
	if s.Kind == store.Compare || s.Kind == store.CompareRange {
		fails = t.comparesAll(s, paths) == (s.Is&store.Not != 0)
	}
	if fails {
		return store.ErrRevMismatch
	}
	return nil
}

func isBelow(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && strings.HasPrefix(rest, "/")
}

// comparesAll reports whether a comparison without Not succeeds for these files of its range.
func (t *model) comparesAll(s *store.Step, paths []string) bool {
	if s.Of == store.Files {
		return isOneOf(s.Is, cmp.Compare(int64(len(paths)), s.Rev))
	}
	if len(paths) == 0 {
		return t.compares(s, "")
	}
	return !slices.ContainsFunc(paths, func(path string) bool { return !t.compares(s, path) })
}

// compares reports whether a comparison without Not succeeds for a file, which may be missing.
func (t *model) compares(s *store.Step, path string) bool {
	f, ok := t.files[path]
	if s.Of == store.Value {
		return ok && isOneOf(s.Is, bytes.Compare(f.value, s.Value))
	}
	return isOneOf(s.Is, cmp.Compare(f.rev, s.Rev))
}

// isOneOf reports whether an order has the result of a comparison.
func isOneOf(is store.Order, result int) bool {
	return is&[...]store.Order{store.Less, store.Equal, store.Greater}[result+1] != 0
}
