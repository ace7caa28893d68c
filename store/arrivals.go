package store

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"sync"
)

// Oldest calls fn for the files that stand in a directory itself, in the order of their revisions,
// until fn returns false. In a queue, the first file is the holder's. fn must not use the view.
func (v View) Oldest(dir string, fn func(path string, rev int64) bool) {
	v.inArrivals(dir, func(files []arrival) {
		for i := range files {
			if v.isAt(&files[i]) && !fn(files[i].path, files[i].rev) {
				return
			}
		}
	})
}

// LatestUpTo is Oldest in the opposite order, beginning with the file whose revision is rev or the
// next lower one.
func (v View) LatestUpTo(rev int64, dir string, fn func(path string, rev int64) bool) {
	v.inArrivals(dir, func(files []arrival) {
		n := sort.Search(len(files), func(i int) bool { return files[i].rev > rev })
		for i := n - 1; i >= 0; i-- {
			if v.isAt(&files[i]) && !fn(files[i].path, files[i].rev) {
				return
			}
		}
	})
}

// isAt reports whether a file still has the revision of its arrival.
func (v View) isAt(a *arrival) bool {
	f := v.versionOf(a.path)
	return f.isFile() && f.seqn == a.rev
}

// arrival says that a file was set at a revision.
type arrival struct {
	path string
	rev  int64
}

// arrivals has the files of a directory in the order of their revisions. Files that were set again
// or deleted stay in it for a while.
type arrivals struct {
	files []arrival
	next  int64 // the first slot whose change is not in files
	gone  int   // at most so many of them are no longer there
	since int64 // older views may have files that are missing here
}

// arrivalCache remembers the arrivals in large directories, which serve as queues. So a session
// finds the one before its own place without a look at all others.
type arrivalCache struct {
	mu    sync.Mutex
	byDir dirMap[arrivals]
}

const (
	maxArrivals = 128 // directories; a new one replaces any other
	fewFiles    = 32  // files are sorted each time
)

// inArrivals calls fn with the arrivals in a directory, which include all files of the view.
func (v View) inArrivals(dir string, fn func(files []arrival)) {
	if dir == SessDir { // the history lacks the renewals
		fn(v.sortArrivals(dir).files)
		return
	}
	c := &v.pages.arrivals
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.byDir[dir]
	if a == nil || v.at < a.since || !a.follow(v, dir) {
		fresh := v.sortArrivals(dir)
		if len(fresh.files) <= fewFiles || a != nil && v.at < a.since {
			fn(fresh.files)
			return
		}
		a = fresh
		c.byDir.put(dir, a, maxArrivals)
	}
	a.dropGone(v)
	fn(a.files)
}

// sortArrivals reads a directory.
func (v View) sortArrivals(dir string) *arrivals {
	a := &arrivals{next: v.st.hist.firstSlotFrom(v.at + 1), since: v.at}
	prefix := dirPrefix(dir)
	v.eachLiving(prefix, prefix, func(path string, f *version) bool {
		if f.isFile() {
			a.files = append(a.files, arrival{path, f.seqn})
		}
		return true
	})
	slices.SortFunc(a.files, func(x, y arrival) int { return cmp.Compare(x.rev, y.rev) })
	return a
}

// follow adds the changes up to a view. It returns false if reading the directory again is quicker.
func (a *arrivals) follow(v View, dir string) bool {
	h := &v.st.hist
	end := h.firstSlotFrom(v.at + 1)
	if a.next < h.first || end-a.next > int64(fewChanges+4*len(a.files)) {
		return false
	}

	for ; a.next < end; a.next++ {
		s := h.slot(a.next)
		path := s.cur.record().path()
		if !s.event || parentDir(path) != dir {
			continue
		}
		if s.old.isFile() {
			a.gone++
		}
		if !s.dead {
			a.files = append(a.files, arrival{strings.Clone(path), s.cur.seqn})
		}
	}
	return true
}

// dropGone removes the files that are no longer there, when they are many.
func (a *arrivals) dropGone(v View) {
	if a.gone > 2*fewFiles+len(a.files)/128 && v.st.hist.firstSlotFrom(v.at+1) >= a.next {
		a.files = slices.DeleteFunc(a.files, func(f arrival) bool { return !v.isAt(&f) })
		a.gone, a.since = 0, v.at
	}
}
