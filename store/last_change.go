package store

import (
	"iter"
	"math"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store/internal/btree"
)

// LastChange returns the revision of the latest change of a file directly in dir. It ignores files in
// subdirectories. If the history has no such change, it returns the highest revision of the directory's
// files, or 1 if there are none. That fallback misses deletions, unless the directory has a
// ctl.DeletionMark, whose changes also count. With a deletion mark, the result is the same at all nodes.
//
// The call takes a few microseconds if the directory is small, has changed recently, or was asked about
// before: see KnowsLastChange.
func (v View) LastChange(dir string) int64 {
	rev, _ := v.findLastChange(dir, math.MaxInt64)
	return rev
}

// KnowsLastChange reports whether LastChange(dir) would return within a few microseconds, without a long
// search.
func (v View) KnowsLastChange(dir string) bool {
	_, ok := v.findLastChange(dir, fewChanges)
	return ok
}

// findLastChange is like LastChange, but gives up after examining about limit files or changes, or
// when the caller has. Then ok is false.
func (v View) findLastChange(dir string, limit int64) (rev int64, ok bool) {
	rev, ok = v.searchLastChange(dir, limit)
	if dir != ctl.Sessions || !ok {
		return rev, ok
	}
	list := &v.st.hist.renewals
	// Read the files if the list of renewals does not reach back to the view, or if the cached revision
	// is a renewal newer than the view.
	if v.at < max(list.floor, rev) {
		return v.lastChangeOfFiles(dir, limit)
	}
	return max(rev, list.floor, list.lastUpTo(v.at)), true
}

// searchLastChange is like findLastChange, but can miss renewals. It alternates between reading the
// directory's files and reading the history, because either search may be the short one.
func (v View) searchLastChange(dir string, limit int64) (rev int64, ok bool) {
	h, notes := &v.st.hist, &v.pages.changes
	end := h.firstEntryFrom(v.at + 1)
	from, rev := notes.find(v, dir, end)
	for look, to := int64(fewChanges), end; ; look *= 2 {
		if rev == 0 || to-from > fewChanges {
			if last, ok := v.lastChangeOfFiles(dir, look); ok {
				rev = max(rev, last)
				break
			}
		}
		next := max(from, to-look)
		if changed := v.lastChangeIn(dir, next, to); changed > 0 {
			rev = changed
			break
		}
		if v.hasEnded() {
			return 0, false
		}
		if to = next; to == from && rev > 0 {
			break
		}
		if look >= limit {
			return 0, false
		}
	}
	notes.put(dir, changeNote{end, rev})
	return rev, true
}

// lastChangeOfFiles computes LastChange from the directory's files and tombstones, rather than from the
// history. ok is false if the directory has more than limit entries, or if the caller has given up.
func (v View) lastChangeOfFiles(dir string, limit int64) (rev int64, ok bool) {
	rev = max(1, v.lastDeletionMark(dir))
	prefix := dirPrefix(dir)
	var s btree.Cursor
	for s.Seek(v.st.tree.levelRoot(strings.Count(prefix, "/")), prefix); s.SkipToEntry(); s.Next() {
		path, id := s.Entry()
		if !strings.HasPrefix(path, prefix) {
			break
		}
		work.Count(work.Visit)
		if limit--; limit < 0 || v.hasEnded() {
			return 0, false
		}
		f := v.asOf(v.st.tree.versions.get(id))
		if last := f.lastAsFile(); f.isFile() || last > v.st.hist.floor {
			rev = max(rev, last)
		}
	}
	return rev, true
}

// lastDeletionMark returns the revision of the latest deletion in dir, as recorded by the directory's
// ctl.DeletionMark file, or 0.
func (v View) lastDeletionMark(dir string) int64 {
	h := &v.st.hist
	for f := v.versionOf(ctl.DeletionMark(dir)); f != nil; f = h.entry(f.idx).old {
		kept := f.idx >= h.first
		if event := f.isFile() || f.kind() == kindDel && kept; event && string(f.record().value()) != ctl.NoDeletion {
			return f.seqn
		}
		if !kept {
			break
		}
	}
	return 0
}

// ChangedPaths yields the revision and the path of each change in the history up to the view, the
// latest first. It also returns the revision after which the history has all changes.
func (v View) ChangedPaths() (changes iter.Seq2[int64, string], floor int64) {
	h := &v.st.hist
	return func(yield func(int64, string) bool) {
		for i := h.firstEntryFrom(v.at+1) - 1; i >= h.first; i-- {
			if s := h.entry(i); s.event && !yield(s.cur.seqn, s.cur.record().path()) {
				return
			}
		}
	}, h.floor
}

// LastChangeOf returns the revision of the latest change up to rev of a file whose path matches. The
// parameter look limits how many changes it examines, though it always finishes a revision. If none of
// the examined changes matches, it returns the revision before them.
func (v View) LastChangeOf(rev int64, look int, matches func(path string) bool) int64 {
	h, seqn := &v.st.hist, int64(0)
	for i := h.firstEntryFrom(min(rev, v.at)+1) - 1; i >= h.first; i-- {
		s := h.entry(i)
		if s.cur.seqn != seqn && look <= 0 {
			return seqn - 1
		}
		seqn = s.cur.seqn
		if s.event && matches(s.cur.record().path()) {
			return seqn
		}
		look--
	}
	return h.floor
}

const (
	maxNotes   = 1024 // the most directories that changeNotes remembers
	fewChanges = 512  // this many changes can be examined in well under a millisecond
)

// changeNotes caches the revision of the latest change in some directories, so that LastChange need not
// search the same part of the history again.
type changeNotes struct {
	mu    sync.Mutex // not held while the history is searched
	byDir dirMap[changeNote]
}

// changeNote says that the latest change in a directory before history entry end was at revision rev.
type changeNote struct{ end, rev int64 }

// find returns what the cache knows about dir, for a view whose history ends before entry end. rev is the
// revision of the directory's latest change before entry from, or 0 if that is unknown. The caller still
// has to search the entries [from, end).
func (c *changeNotes) find(v View, dir string, end int64) (from, rev int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := v.st.hist.first
	if n := c.byDir[dir]; n != nil && n.end >= first && (n.end <= end || n.rev <= v.at) {
		return min(n.end, end), n.rev
	}
	return first, 0
}

// put caches n for dir, unless the cached entry covers at least as much of the history.
func (c *changeNotes) put(dir string, n changeNote) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byDir[dir]; old == nil {
		c.byDir.put(dir, &n, maxNotes)
	} else if old.end < n.end {
		*old = n
	}
}

// dirMap is a cache of limited size, keyed by directory.
type dirMap[T any] map[string]*T

// put adds or replaces an entry. If there are limit entries, a new one evicts an arbitrary other entry.
func (m *dirMap[T]) put(dir string, entry *T, limit int) {
	if *m == nil {
		*m = make(dirMap[T])
	}
	if (*m)[dir] == nil && len(*m) == limit {
		for other := range *m {
			delete(*m, other)
			break
		}
	}
	(*m)[strings.Clone(dir)] = entry // cloned, so that the key does not keep a longer string alive
}

// lastChangeIn returns the revision of the latest change of a file in a directory, or of the directory's
// ctl.DeletionMark, in the history entries [from, end), or 0. It also returns 0 if the caller has given
// up.
func (v View) lastChangeIn(dir string, from, end int64) int64 {
	if from >= end {
		return 0
	}
	mark := ctl.DeletionMark(dir)
	for i := end - 1; i >= from && !v.hasEnded(); i-- {
		work.Count(work.Visit)
		s := v.st.hist.entry(i)
		if !s.event {
			continue
		}
		r := s.cur.record()
		if path := r.path(); parentDir(path) == dir || path == mark && string(r.value()) != ctl.NoDeletion {
			return s.cur.seqn
		}
	}
	return 0
}
