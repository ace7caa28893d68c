package store

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
)

// Owned yields the path and the revision of each file below dir, at any depth, whose value is the name of
// the session owner, the oldest first. dir is ctl.Links or OldLockDir.
//
// The first call reads all files of dir, and each later one only the changes since then. So the files of
// other sessions cost nothing.
func (v View) Owned(dir, owner string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for _, f := range v.pages.owners.filesOf(v, dir, owner) {
			if f.rev > v.at || v.isAt(&f) && !yield(f.path, f.rev) {
				return
			}
		}
	}
}

// searchOwned is Search for the links that name the session s.Owner.
func (v View) searchOwned(s Search, fn func(*File) bool) {
	files := v.pages.owners.filesOf(v, ctl.Links, s.Owner)
	paths := make([]string, 0, len(files))
	for _, f := range files {
		if compareNames(f.path, s.After) > 0 {
			paths = append(paths, f.path)
		}
	}

	var file File
	for path := range distinctInOrder(paths, compareNames) {
		if s.Pass != nil {
			s.Pass()
		}
		if s.Filter.ended() || v.hasEnded() {
			return
		}
		if !s.selects(path) || !s.Filter.selects(v, path) {
			continue
		}
		if f := v.versionOf(path); f.isFile() && string(f.record().value()) == s.Owner {
			if f.writeTo(&file); !fn(&file) {
				return
			}
		}
	}
}

// distinctInOrder yields the distinct paths in ascending order, and rearranges the slice. It is a heapsort, so a
// caller that wants only the first page does not pay for the order of the rest.
func distinctInOrder(paths []string, compare func(a, b string) int) iter.Seq[string] {
	siftDown := func(i int) {
		for child := 2*i + 1; child < len(paths); i, child = child, 2*child+1 {
			if child+1 < len(paths) && compare(paths[child+1], paths[child]) < 0 {
				child++
			}
			if compare(paths[i], paths[child]) <= 0 {
				return
			}
			paths[i], paths[child] = paths[child], paths[i]
		}
	}
	return func(yield func(string) bool) {
		for i := len(paths)/2 - 1; i >= 0; i-- {
			siftDown(i)
		}
		for last := ""; len(paths) > 0; siftDown(0) {
			if paths[0] != last && !yield(paths[0]) {
				return
			}
			last, paths[0] = paths[0], paths[len(paths)-1]
			paths = paths[:len(paths)-1]
		}
	}
}

// ownerCache has an ownerIndex for each directory that View.Owned was asked about.
type ownerCache struct {
	mu    sync.Mutex
	byDir map[string]*ownerIndex
}

// ownerIndex groups the files below a directory by their values. Files that were set again or deleted
// stay in it until they are half of all.
type ownerIndex struct {
	byOwner map[string]*ownedFiles
	size    int   // the number of files that were added
	gone    int   // the number of files that were since overwritten or deleted
	next    int64 // the first history entry that has not been examined
	since   int64 // the index is complete only for views at this revision or later

	lastOwner []byte      // the value of the file that was added last; neighbours often share it
	lastFiles *ownedFiles // the list for lastOwner; nil if that is no session's name
}

// ownedFiles lists the files of one session. Callers read the list without a lock, so its elements never
// change.
type ownedFiles struct {
	files    []arrival
	unsorted bool  // files is not yet in the order of revisions
	since    int64 // the list is complete only for views at this revision or later
}

// minGone is how many outdated files an ownerIndex may keep, however small it is.
const minGone = 1024

// filesOf returns the files of an owner below dir, sorted by revision. The list has all such files of the
// view, but may also have entries that are outdated or newer than the view.
func (c *ownerCache) filesOf(v View, dir, owner string) []arrival {
	if files, ok := c.lookUp(v, dir, owner); ok {
		return files
	}
	var list ownedFiles
	v.eachFileBelow(dir, func(path string, f *version) {
		if string(f.record().value()) == owner {
			list.add(arrival{path, f.seqn})
		}
	})
	return list.current(v)
}

// lookUp is filesOf by the index. ok is false if the view is too old for the index.
func (c *ownerCache) lookUp(v View, dir, owner string) (files []arrival, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.byDir[dir]
	if x != nil && v.at < x.since {
		return nil, false
	}
	if x == nil || !x.follow(v, dir) {
		x = v.withoutEnding().indexOwners(dir)
		if c.byDir == nil {
			c.byDir = make(map[string]*ownerIndex)
		}
		c.byDir[dir] = x
	}

	list := x.byOwner[owner]
	switch {
	case list == nil:
		return nil, true
	case v.at < list.since:
		return nil, false
	}
	return list.current(v), true
}

// indexOwners reads all files below dir.
func (v View) indexOwners(dir string) *ownerIndex {
	x := &ownerIndex{byOwner: make(map[string]*ownedFiles), next: v.st.hist.firstEntryFrom(v.at + 1), since: v.at}
	v.eachFileBelow(dir, x.add)
	return x
}

// eachFileBelow calls fn for the files below dir, in the order of a walk.
func (v View) eachFileBelow(dir string, fn func(path string, f *version)) {
	prefix := dirPrefix(dir)
	v.eachLiving(prefix, prefix, func(path string, f *version) bool {
		if f.isFile() {
			fn(path, f)
		} else {
			v.eachFileBelow(path, fn)
		}
		return true
	})
}

// add adds a file, unless its value cannot be the name of a session.
func (x *ownerIndex) add(path string, f *version) {
	x.size++
	owner := f.record().value()
	if len(owner) == 0 || len(owner) > MaxPath {
		return
	}
	if string(owner) != string(x.lastOwner) {
		x.lastOwner, x.lastFiles = append(x.lastOwner[:0], owner...), x.byOwner[string(owner)]
		if _, limited := ctl.ParseLifetime(asString(owner)); x.lastFiles == nil && !limited {
			x.lastFiles = new(ownedFiles)
			x.byOwner[string(owner)] = x.lastFiles
		}
	}
	if x.lastFiles != nil {
		x.lastFiles.add(arrival{path, f.seqn})
	}
}

// follow brings x up to date with v from the history. It returns false if x has to be built again: the
// history lacks the changes, reading the files is quicker, or too many entries of x are outdated.
func (x *ownerIndex) follow(v View, dir string) bool {
	h, prefix := &v.st.hist, dirPrefix(dir)
	end := h.firstEntryFrom(v.at + 1)
	if end <= x.next {
		return true
	}
	if x.next < h.first || end-x.next > int64(fewChanges+2*x.size) {
		return false
	}

	for ; x.next < end; x.next++ {
		s := h.entry(x.next)
		path := s.cur.record().path()
		if !s.event || !strings.HasPrefix(path, prefix) {
			continue
		}
		if s.old.isFile() {
			x.gone++
		}
		if !s.dead {
			x.add(strings.Clone(path), s.cur)
		}
	}
	return x.gone <= minGone+x.size/2
}

func (l *ownedFiles) add(f arrival) {
	n := len(l.files)
	l.unsorted = l.unsorted || n > 0 && f.rev < l.files[n-1].rev
	if n == cap(l.files) {
		l.files = slices.Grow(l.files, n) // append would copy a long list five times
	}
	l.files = append(l.files, f)
}

// current sorts the list, and drops the outdated files at its start. So a caller that deletes the oldest
// files part by part does not pass the deleted ones again.
func (l *ownedFiles) current(v View) []arrival {
	if l.unsorted { // no caller has the list yet, since later files are added in order
		slices.SortFunc(l.files, func(a, b arrival) int {
			if a.rev != b.rev {
				return cmp.Compare(a.rev, b.rev)
			}
			return strings.Compare(a.path, b.path)
		})
		l.unsorted = false
	}
	for len(l.files) > 0 && l.files[0].rev <= v.at && !v.isAt(&l.files[0]) {
		l.files, l.since = l.files[1:], v.at
	}
	return l.files
}
