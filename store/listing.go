package store

import (
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
)

// Entry returns the name of the i-th entry of dir, counted from 0, in byte order. At the newest
// revision this takes O(log n) steps; see listingCache for older ones. Errors: ErrNoEnt, ErrNotDir,
// ErrRange.
func (v View) Entry(dir string, i int) (name string, err error) {
	path, err := v.entryPath(dir, i)
	if err != nil {
		return "", err
	}
	return path[len(dirPrefix(dir)):], nil
}

// Entries yields the names in dir in byte order, starting with entry number offset. If there are
// fewer entries it yields none. Errors: ErrNoEnt, ErrNotDir, and ErrRange for a negative offset.
func (v View) Entries(dir string, offset int) (iter.Seq[string], error) {
	from, err := v.entryPath(dir, offset)
	if err == ErrRange && offset >= 0 {
		return func(func(string) bool) {}, nil
	}
	if err != nil {
		return nil, err
	}
	return v.namesFrom(dirPrefix(dir), from), nil
}

// EntriesAfter yields the names in dir that follow name in byte order. The entry name may be
// missing. Errors: ErrNoEnt, ErrNotDir.
func (v View) EntriesAfter(dir, name string) (iter.Seq[string], error) {
	if err := v.checkDir(dir); err != nil {
		return nil, err
	}
	prefix := dirPrefix(dir)
	return v.namesFrom(prefix, prefix+name+"\x00"), nil
}

// namesFrom yields the names in a directory, starting with the path from. prefix is the directory's path
// with a trailing slash.
func (v View) namesFrom(prefix, from string) iter.Seq[string] {
	return func(yield func(string) bool) {
		v.eachLiving(prefix, from, func(path string, _ *version) bool { return yield(path[len(prefix):]) })
	}
}

// Filter selects the paths that a listing shows. Positions in a listing are remembered for the next
// request. So two filters with the same Key must select the same paths in every state of the tree.
type Filter struct {
	Key   any // identifies the filter in the cache of positions; must be comparable
	Shows func(path string) bool

	// ShowsIn is used in place of Filter.Shows if the selection depends on the tree's content.
	ShowsIn func(v View, path string) bool

	// Ended reports whether the caller has given up. Then the search ends, and its result means nothing.
	// Ended may be nil.
	Ended func() bool
}

// FilteredEntries yields the names in dir that f selects, in byte order, starting with number offset
// among them. Reading all entries one by one costs little more than one pass.
func (v View) FilteredEntries(dir string, f *Filter, offset int) (iter.Seq[string], error) {
	if err := v.checkDir(dir); err != nil {
		return nil, err
	}
	if offset < 0 {
		return nil, ErrRange
	}
	l, prefix := v.dirListing(dir, f), dirPrefix(dir)
	return func(yield func(string) bool) {
		if from, ok := v.pages.findNth(l, offset); ok {
			l.scan(from, func(path string) bool { return yield(path[len(prefix):]) })
		}
	}, nil
}

// CountFiltered returns how many entries of a directory a filter selects.
func (v View) CountFiltered(dir string, f *Filter) int {
	return v.pages.countPaths(v.dirListing(dir, f))
}

func (f *Filter) ended() bool { return f != nil && f.Ended != nil && f.Ended() }

func (f *Filter) selects(v View, path string) bool {
	switch {
	case f == nil:
		return true
	case f.ShowsIn != nil:
		return f.ShowsIn(v, path)
	}
	return f.Shows(path)
}

// passSelected returns a function that passes the selected paths on to yield. It returns false once the
// caller has given up, since the filter's own reads of v may then have stopped early.
func (f *Filter) passSelected(v View, yield func(path string) bool) func(string, *version) bool {
	return func(path string, _ *version) bool {
		if f == nil {
			return yield(path)
		}
		shown := f.selects(v, path)
		return !f.ended() && !v.hasEnded() && (!shown || yield(path))
	}
}

func (f *Filter) key() any {
	if f == nil {
		return nil
	}
	return f.Key
}

func (v View) checkDir(path string) error {
	switch _, rev := v.Get(path); rev {
	case Dir:
		return nil
	case Missing:
		return ErrNoEnt
	}
	return ErrNotDir
}

// entryPath returns the path of the i-th entry of dir.
func (v View) entryPath(dir string, i int) (path string, err error) {
	if err := v.checkDir(dir); err != nil {
		return "", err
	}
	if i < 0 {
		return "", ErrRange
	}

	var ok bool
	if v.isNewest() || v.isFarIntoRecent(dir, i) {
		path, ok = v.entryFromNewest(dir, i)
	} else {
		path, ok = v.pages.findNth(v.dirListing(dir, nil), i)
	}
	if !ok {
		return "", ErrRange
	}
	return path, nil
}

// isFarIntoRecent reports whether dir differs little from the newest tree, and many of its entries lie
// between the cached positions and entry number i.
func (v View) isFarIntoRecent(dir string, i int) bool {
	if i <= fewChanges || !v.differsLittle(entriesRegion(dir)) {
		return false
	}
	key := v.dirListing(dir, nil).key
	known := v.pages.getMarks(key) // marksFor could take long to update those of an earlier revision
	return known.key != key || i > fewChanges+pageEvery*len(known.marks)
}

// dirListing returns the listing of the entries of dir that f selects. A nil f selects all.
func (v View) dirListing(dir string, f *Filter) listing {
	prefix := dirPrefix(dir)
	return listing{
		view:   v,
		key:    pageKey{rev: v.st.hist.lastChange(v.at), text: dir, filter: f.key()},
		filter: f,
		scan: func(from string, yield func(path string) bool) {
			v.eachLiving(prefix, max(from, prefix), f.passSelected(v, yield))
		},
		pathFor: func(changed string) string {
			if !strings.HasPrefix(changed, prefix) {
				return ""
			}
			return upToName(changed, len(prefix))
		},
		is:      (*version).isLiving,
		compare: strings.Compare,
	}
}

// listingCache remembers positions in listings that readers fetch in pieces: the entries of a
// directory at an old revision, which the tree does not count, and the matches of a glob. The first
// pass over a listing marks every pageEvery-th path. After that, each position is at most pageEvery
// steps from a mark. After other changes of the tree, what is known of a listing is corrected: see
// listingMarks.update. The writer does not use this cache.
type listingCache struct {
	mu     sync.Mutex
	recent []listingMarks // the cached listings, the least recently used first

	changes  changeNotes // changes and the following caches have their own locks
	fields   fieldsCache
	counts   countCache
	arrivals arrivalCache
	owners   ownerCache
}

const (
	pageEvery = 64 // entries between two remembered positions of a listing
	maxPages  = 32 // the most listings in the cache; a new one evicts the least recently used

	// maxCorrected is the number of changes up to which a cached listing is updated rather than read
	// again. For a longer listing, the limit is its length.
	maxCorrected = 4096
)

// pageKey identifies a listing. One key stands for the same paths in every state.
type pageKey struct {
	rev  int64 // the revision of the last change that the listing shows
	glob bool
	text string // the directory, or the glob

	filter any // the Key of the listing's Filter, if it has one
}

// listingMarks is the known positions in one listing.
type listingMarks struct {
	key   pageKey
	marks []string // marks[i] is path number i*pageEvery; replaced, but never modified
	total int      // the number of paths; -1 until the end was reached
}

// listing describes a sorted list of paths in a view: the entries of a directory, or the matches of a
// search. Its function scan yields them in order, starting at a given path of the list, or at the first
// path if that argument is "".
type listing struct {
	view   View
	key    pageKey
	scan   func(from string, yield func(path string) bool)
	filter *Filter // may be nil

	// pathFor takes the path of a file that was created or deleted. It returns the path that may
	// therefore have entered or left the listing, or "" if there is none.
	pathFor func(changed string) string
	is      func(*version) bool               // reports whether the listing shows this kind of version
	compare func(path, other string) (by int) // the sort order of the listing
}

// hasEnded reports whether the caller has given up.
func (l *listing) hasEnded() bool { return l.filter.ended() || l.view.hasEnded() }

// has reports whether the listing contains path in the view v. The path must be a result of pathFor.
func (l *listing) has(v View, path string) bool {
	return l.is(v.versionOf(path)) && l.filter.selects(v, path)
}

// findNth returns path number n. ok is false if there are fewer.
func (c *listingCache) findNth(l listing, n int) (path string, ok bool) {
	path, ok, _ = c.scanTo(l, n)
	return path, ok
}

// countPaths returns the number of paths.
func (c *listingCache) countPaths(l listing) int {
	if p := c.marksFor(l); p.total >= 0 {
		return p.total
	}
	_, _, total := c.scanTo(l, math.MaxInt)
	return total
}

// countWith is like countPaths, but calls count instead of scanning the listing.
func (c *listingCache) countWith(l listing, count func() int) int {
	p := c.marksFor(l)
	if p.total < 0 {
		if p.total = count(); !l.hasEnded() {
			c.putMarks(p)
		}
	}
	return p.total
}

// scanTo returns path number n. If there are fewer, ok is false, and total is their number.
func (c *listingCache) scanTo(l listing, n int) (path string, ok bool, total int) {
	p := c.marksFor(l)
	if p.total >= 0 && n >= p.total {
		return "", false, p.total
	}

	from, at := "", 0
	if i := min(n/pageEvery, len(p.marks)-1); i >= 0 {
		from, at = p.marks[i], i*pageEvery
	}

	p.marks = slices.Clip(p.marks) // other readers share the array, so the first append must copy it
	l.scan(from, func(next string) bool {
		if at == len(p.marks)*pageEvery {
			p.marks = append(p.marks, next)
		}
		if at == n {
			path, ok = next, true
			return false
		}
		at++
		return true
	})

	if !ok && !l.hasEnded() {
		p.total = at
	}
	c.putMarks(p)
	return path, ok, at
}

// marksFor returns the cached positions in a listing, updated to the listing's revision.
func (c *listingCache) marksFor(l listing) listingMarks {
	old := c.getMarks(l.key)
	p := old
	switch {
	case old.key == l.key:
	case p.update(l):
		c.replaceMarks(old.key, p)
	default:
		return listingMarks{key: l.key, total: -1}
	}
	return p
}

// replaceMarks stores p in place of the positions cached for an earlier revision. A reader of that
// earlier revision has to scan the listing again, but only once.
func (c *listingCache) replaceMarks(old pageKey, p listingMarks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.recent, func(q listingMarks) bool { return q.key == old }); i >= 0 {
		c.recent[i] = p
	}
}

// getMarks returns the cached positions in a listing at key.rev, or else at the latest cached revision
// before it.
func (c *listingCache) getMarks(key pageKey) listingMarks {
	c.mu.Lock()
	defer c.mu.Unlock()
	best := -1
	for i, p := range c.recent {
		p.key.rev = key.rev
		if rev := c.recent[i].key.rev; p.key == key && rev <= key.rev && (best < 0 || rev > c.recent[best].key.rev) {
			best = i
		}
	}

	if best < 0 {
		return listingMarks{key: key, total: -1}
	}
	p := c.recent[best]
	c.recent = append(slices.Delete(c.recent, best, best+1), p)
	return p
}

// update brings the cached positions up to l's revision, using the changes in the history. It returns
// false if the history lacks those changes, or if reading the listing again may be quicker.
func (p *listingMarks) update(l listing) bool {
	v := l.view
	h, then := &v.st.hist, View{v.st, p.key.rev, v.pages, v.ended}
	from, to := h.firstEntryFrom(then.at+1), h.firstEntryFrom(v.at+1)
	if then.at < max(1, h.floor) || to-from > int64(max(p.total, maxCorrected)) {
		return false
	}

	var changed []string
	for i := from; i < to; i++ {
		if v.hasEnded() {
			return false
		}
		s := h.entry(i)
		if !s.event || s.cur.isFile() == s.old.isFile() {
			continue
		}
		if path := l.pathFor(s.cur.record().path()); path != "" {
			changed = append(changed, path)
		}
	}

	slices.SortFunc(changed, l.compare)
	for _, path := range slices.Compact(changed) {
		had, has := l.has(then, path), l.has(v, path)
		if l.hasEnded() {
			return false
		}
		if had == has {
			continue
		}
		n, _ := slices.BinarySearchFunc(p.marks, path, l.compare)
		p.marks = p.marks[:n]
		switch {
		case p.total < 0:
		case has:
			p.total++
		default:
			p.total--
		}
	}
	p.key = l.key
	return true
}

// putMarks merges the positions in p into the cache.
func (c *listingCache) putMarks(p listingMarks) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.recent {
		if q := &c.recent[i]; q.key == p.key {
			if len(p.marks) > len(q.marks) {
				q.marks = p.marks
			}
			q.total = max(q.total, p.total)
			return
		}
	}

	if len(c.recent) == maxPages {
		c.recent = slices.Delete(c.recent, 0, 1)
	}
	c.recent = append(c.recent, p)
}
