package store

import (
	"fmt"

	"github.com/ha/doozer/store/internal/btree"
)

// View is the store as of one revision. It always shows the same state, and may be used by any
// goroutine, unless it comes from EndingIf. A view that is kept for long keeps the tree and the history of
// its revision in memory, and up to one more full history. The zero View must not be used.
type View struct {
	st    *state
	at    int64
	pages *listingCache
	ended *func() bool // see EndingIf; may be nil. It is a pointer, so that views stay comparable.
}

// View returns the newest applied state. It takes no lock.
func (s *Store) View() View {
	st := s.now.Load()
	return View{st: st, at: st.applied, pages: &s.pages}
}

// At returns the state as of rev. Errors: ErrTooLate below FirstKept and in a Gap, ErrFuture above
// the applied revision. The view stays valid when FirstKept rises above rev.
func (s *Store) At(rev int64) (View, error) {
	st := s.now.Load()
	if rev < st.firstKept() {
		return View{}, fmt.Errorf("%w: revision %d was requested, but the oldest kept revision is %d",
			ErrTooLate, rev, st.firstKept())
	}
	if rev > st.applied {
		return View{}, fmt.Errorf("%w: revision %d was requested, but the latest applied revision is %d",
			ErrFuture, rev, st.applied)
	}
	if err := st.hist.checkNoGap(rev); err != nil {
		return View{}, err
	}
	return View{st: st, at: rev, pages: &s.pages}, nil
}

// EndingIf returns a view whose searches, listings and counts stop once ended returns true. Their results
// then mean nothing, and are not cached. They call ended at each step. Once it has returned true, it
// must keep returning true. Files, Deletions and the reads of the log ignore it, since their callers
// can stop them, or give them a limit.
func (v View) EndingIf(ended func() bool) View {
	v.ended = &ended
	return v
}

// hasEnded reports whether the caller has given up.
func (v View) hasEnded() bool { return v.ended != nil && (*v.ended)() }

// withoutEnding undoes EndingIf. It is for building an index that other readers wait for.
func (v View) withoutEnding() View {
	v.ended = nil
	return v
}

// Applied returns the revision of the view.
func (v View) Applied() int64 { return v.at }

// Rev returns the highest revision up to Applied that has a mutation. For a view of an older
// revision, it returns the latest change, or the oldest kept revision.
func (v View) Rev() int64 {
	if v.at >= v.st.rev {
		return v.st.rev
	}
	rev := max(v.st.hist.lastChange(v.at), v.st.hist.renewals.lastUpTo(v.at))
	for _, g := range v.st.hist.gaps {
		if g.Before <= v.at {
			rev = max(rev, g.Before) // never return a revision in or before the recovery's gap
		}
	}
	return rev
}

// Get returns a file's value, which must not be modified, and its revision. For a missing file it
// returns nil and Missing, for a directory nil and Dir.
func (v View) Get(path string) (value []byte, rev int64) {
	if path == "/" {
		return nil, Dir
	}
	switch f := v.versionOf(path); f.kind() {
	case kindSet:
		return f.record().value(), f.seqn
	case kindDir:
		return nil, Dir
	}
	return nil, Missing
}

// File returns a file with its fields. ok is false if there is none. The value and the fields must
// not be modified.
func (v View) File(path string) (f File, ok bool) {
	is := v.versionOf(path)
	if !is.isFile() {
		return File{}, false
	}
	is.writeTo(&f)
	return f, true
}

// writeTo sets all of f to the file that v describes.
func (v *version) writeTo(f *File) {
	r := v.record()
	f.Path, f.Value, _ = r.split()
	f.Rev, f.Fields, f.Created, f.Writes = v.seqn, r.fields(), v.created, v.writes()
}

// Stat returns a file's length in bytes and its revision. For a missing file it returns 0 and
// Missing, for a directory the number of its entries and Dir.
func (v View) Stat(path string) (size int, rev int64) {
	value, rev := v.Get(path)
	if rev == Dir {
		return v.countEntries(path), Dir
	}
	return len(value), rev
}

// versionOf returns the version of a path, or nil. "/" and invalid paths have none.
func (v View) versionOf(path string) *version {
	return v.asOf(v.st.tree.newestVersion(path))
}

func (v View) asOf(f *version) *version { return v.st.hist.asOf(f, v.at) }

// isNewest reports whether the view has the paths of the newest tree, so that the history is not
// needed to list them.
func (v View) isNewest() bool { return v.at >= v.st.hist.last }

// Files calls fn for each file, until fn returns false. This is the fastest way to read all files.
// Paths with fewer names come first, and paths with the same number of names in byte order. The
// value must not be modified.
func (v View) Files(fn func(path string, value []byte, rev int64) bool) {
	v.FilesWithFields(func(f *File) bool { return fn(f.Path, f.Value, f.Rev) })
}

// FilesWithFields is like Files, but passes each file with its metadata. The file is valid until fn
// returns.
func (v View) FilesWithFields(fn func(*File) bool) {
	for _, root := range v.st.tree.levels {
		if !root.EachLeaf(func(ids []uint32) bool { return v.visitFiles(ids, fn) }) {
			return
		}
	}
}

// visitFiles calls fn for those of the ids that are files. It returns false if fn did.
func (v View) visitFiles(ids []uint32, fn func(*File) bool) bool {
	var f File
	var stand [btree.Fan]*version
	var kinds [btree.Fan]byte

	// Neither versions nor records are in the processor's caches. The loads of each loop are
	// independent, so the memory serves several at once, as in batch.warmCaches.
	for i, id := range ids {
		stand[i] = v.st.tree.versions.get(id)
	}

	for i := range ids {
		stand[i] = v.asOf(stand[i])
	}
	for i := range ids {
		kinds[i] = stand[i].kind()
	}

	for i := range ids {
		if kinds[i] != kindSet {
			continue
		}
		stand[i].writeTo(&f)
		if !fn(&f) {
			return false
		}
	}
	return true
}
