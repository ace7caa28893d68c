package store

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
)

// Oldest calls fn for the files directly in a directory, in the order of their revisions, until fn
// returns false. If the directory is the queue of a lock, the first file belongs to the lock's holder.
// fn must not use the view.
func (v View) Oldest(dir string, fn func(path string, rev int64) bool) {
	v.inArrivals(dir, func(files []arrival) {
		for i := range files {
			if v.isAt(&files[i]) && !fn(files[i].path, files[i].rev) {
				return
			}
		}
	})
}

// LatestUpTo calls fn for the files directly in dir whose revision is at most rev, the newest first,
// until fn returns false. fn must not use the view.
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

// isAt reports whether, in this view, the file a.path exists and has the revision a.rev.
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
	next  int64 // the first history entry that has not been examined for new files
	gone  int   // an upper bound on the entries of files that were since overwritten or deleted
	since int64 // the list is complete only for views at this revision or later
}

// arrivalCache remembers the arrivals in large directories, which serve as queues. So a contender for a
// lock finds its predecessor without reading the whole queue.
type arrivalCache struct {
	mu    sync.Mutex // not held while a directory is read, so that a large one delays no other
	byDir dirMap[lockedArrivals]
}

type lockedArrivals struct {
	sync.Mutex
	arrivals
}

func (c *arrivalCache) find(dir string) *lockedArrivals {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byDir[dir]
}

func (c *arrivalCache) put(dir string, a *lockedArrivals) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byDir.put(dir, a, maxArrivals)
}

const (
	maxArrivals = 128 // the most directories in the cache; a new one evicts an arbitrary other
	fewFiles    = 32  // a directory with at most this many files is sorted each time, not cached
)

// inArrivals calls fn with the files directly in dir, sorted by revision. The list has all such files of
// the view, but may also have entries that are outdated or newer than the view.
func (v View) inArrivals(dir string, fn func(files []arrival)) {
	c := &v.pages.arrivals
	cached := c.find(dir)
	if cached != nil && cached.visitFiles(v, dir, fn) {
		return
	}
	fresh := v.sortArrivals(dir)
	if v.hasEnded() {
		return
	}
	fn(fresh.files)
	// The sessions are not cached, since the history lacks their renewals.
	if cached == nil && len(fresh.files) > fewFiles && dir != ctl.Sessions {
		c.put(dir, &lockedArrivals{arrivals: *fresh})
	}
}

// visitFiles brings the cached files of dir up to date with v, and calls fn with them. It returns false,
// and does neither, if the view is older than a.since.
func (a *lockedArrivals) visitFiles(v View, dir string, fn func(files []arrival)) bool {
	a.Lock()
	defer a.Unlock()
	if v.at < a.since {
		return false
	}
	if !a.follow(v, dir) {
		fresh := v.withoutEnding().sortArrivals(dir)
		if len(fresh.files) <= fewFiles {
			fn(fresh.files)
			return true
		}
		a.arrivals = *fresh
	}
	a.dropGone(v)
	fn(a.files)
	return true
}

// sortArrivals reads the files directly in dir, and sorts them by revision.
func (v View) sortArrivals(dir string) *arrivals {
	a := &arrivals{next: v.st.hist.firstEntryFrom(v.at + 1), since: v.at}
	prefix := dirPrefix(dir)
	v.eachLiving(prefix, prefix, func(path string, f *version) bool {
		if f.isFile() {
			a.files = append(a.files, arrival{path, f.seqn})
		}
		return true
	})
	if !v.hasEnded() {
		slices.SortFunc(a.files, func(x, y arrival) int { return cmp.Compare(x.rev, y.rev) })
	}
	return a
}

// follow brings a up to date with v from the history. It returns false if the history no longer has the
// changes, or if reading the directory again is quicker.
func (a *arrivals) follow(v View, dir string) bool {
	h := &v.st.hist
	end := h.firstEntryFrom(v.at + 1)
	if a.next < h.first || end-a.next > int64(fewChanges+4*len(a.files)) {
		return false
	}

	for ; a.next < end; a.next++ {
		s := h.entry(a.next)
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

// dropGone removes the entries of files that were overwritten or deleted, once there are many such
// entries.
func (a *arrivals) dropGone(v View) {
	if a.gone > 2*fewFiles+len(a.files)/128 && v.st.hist.firstEntryFrom(v.at+1) >= a.next {
		a.files = slices.DeleteFunc(a.files, func(f arrival) bool { return !v.isAt(&f) })
		a.gone, a.since = 0, v.at
	}
}
