package store

import (
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store/internal/btree"
)

// Only the newest tree counts its entries. This file derives counts and positions in an older view from
// those of the newest tree, and from the differences between the two: see differences.go.

// quickEntries is the size up to which a directory is listed in a few microseconds. Deleted entries
// that the history still needs count too.
const quickEntries = 256

// IsQuickToList reports whether Stat and Entry of path take a time that does not grow with the data.
// That is false only for a large directory in a view of an older revision.
func (v View) IsQuickToList(path string) bool {
	if v.isNewest() {
		return true
	}
	prefix := dirPrefix(path)
	var c btree.Cursor
	c.Seek(v.st.tree.levelRoot(strings.Count(prefix, "/")), prefix)
	for range quickEntries {
		if !c.SkipToEntry() {
			return true
		}
		if entry, _ := c.Entry(); !strings.HasPrefix(entry, prefix) {
			return true
		}
		c.Next()
	}
	return false
}

// countEntries returns the number of entries of dir, which must be a directory. It is cached if finding
// the differences from the newest tree takes many steps.
func (v View) countEntries(dir string) int {
	entries := entriesRegion(dir)
	n := v.st.tree.countIn(entries).Living
	if v.isNewest() {
		return n
	}
	count := func() int {
		v.eachDifference(entries, isLivingKind, func(_ string, delta int) { n -= delta })
		return n
	}
	if v.differsLittle(entries) {
		return count()
	}
	return v.pages.countWith(v.dirListing(dir, nil), count)
}

// entryFromNewest returns the path of the i-th entry of dir, by its position in the newest tree. It reads
// all differences in dir between that tree and the view. ok is false if the directory has fewer entries.
func (v View) entryFromNewest(dir string, i int) (path string, ok bool) {
	level, first, n := v.st.tree.entryRange(dir)
	newest := View{st: v.st, at: v.st.applied}
	for _, changed := range v.laterEntries(dir) {
		if v.hasEnded() {
			return "", false
		}
		// i is now a position among the newest entries before changed, followed by the view's entries.
		at := level.CountBefore(changed).Living - first
		if at > i {
			break
		}
		switch had, has := v.versionOf(changed).isLiving(), newest.versionOf(changed).isLiving(); {
		case had && !has && at == i:
			return changed, true
		case had && !has:
			i--
		case has && !had:
			i++
		}
	}
	if i >= n {
		return "", false
	}

	var c btree.Cursor
	c.SeekNth(level, first+i)
	path, _ = c.Entry()
	return path, true
}

// laterEntries returns the sorted paths of the entries of dir that were created or deleted after the view.
func (v View) laterEntries(dir string) (paths []string) {
	if v.isNewest() {
		return nil
	}
	v.eachDifference(entriesRegion(dir), isLivingKind, func(path string, _ int) { paths = append(paths, path) })
	if v.hasEnded() {
		return nil
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Count returns how many files a search selects. Counting all files of a range, either directly in a
// directory or at any depth, takes O(log n) steps, and in an older view those of eachDifference. Other
// counts take as long as a Search. Long counts are cached for the next call where possible, and for the next
// page of the same range.
func (v View) Count(s Search) int {
	if s.After != "" || s.Owner != "" || s.Enter != nil && s.Filter == nil {
		n, _ := v.countUpTo(s, math.MaxInt)
		return n
	}
	if s.To != "" && s.From >= s.To {
		return 0
	}
	files, isWhole := v.wholeRegion(&s)
	if isWhole && v.differsLittle(files) {
		return v.countFromNewest(files)
	}

	key := pageKey{rev: v.st.hist.lastChange(v.at), text: s.Glob.String() + "\x00" + s.To, filter: s.Filter.key()}
	n, ok := v.countFromEarlierPage(s, key)
	switch {
	case ok:
	case !isWhole:
		n = v.pages.countPaths(v.matchListing(s))
	case v.laterChanges() <= v.st.tree.countIn(files).Files:
		n = v.countFromNewest(files)
	default:
		// The differences can far outnumber the files, as in a queue. The count of an earlier revision
		// is then quicker to update.
		n = v.pages.countWith(v.matchListing(s), func() int { return v.countFromNewest(files) })
	}
	if !s.Filter.ended() && !v.hasEnded() {
		v.pages.counts.put(rangeCount{key, s.From, n})
	}
	return n
}

// quickSearches is how many searches of a B-tree a quick count may need.
const quickSearches = 2 * MaxNames

// CountsQuickly reports whether Count(s) takes a short time, which does not grow with the data or with the
// bounds.
func (v View) CountsQuickly(s Search) bool {
	if s.Owner != "" || s.Enter != nil {
		return false
	}
	// The limit is on the spans that the bounds can need, so the result reveals no name outside the range.
	r := Range{s.Glob.Dir(), s.From, s.To}
	if _, anyDepth := s.Glob.Below(r.Dir); anyDepth && (1+r.separators())*len(v.st.tree.levels) > quickSearches {
		return false
	}
	files, isWhole := v.wholeRegion(&s)
	return isWhole && v.differsLittle(files)
}

// Estimate returns about how many files and directories a search passes, ignoring s.After. ok is false unless
// CountsQuickly(s) is true.
func (v View) Estimate(s Search) (files, dirs int, ok bool) {
	if !v.CountsQuickly(s) {
		return 0, 0, false
	}
	r, _ := v.wholeRegion(&s)
	n := v.st.tree.countIn(r)
	return n.Files, n.Living - n.Files, true
}

// DeletedAt returns how many files outside ctl.Dir were deleted at a revision. ok is false if the history
// does not have that revision.
func (v View) DeletedAt(rev int64) (n int, ok bool) {
	h := &v.st.hist
	if rev <= h.floor || rev > v.at || h.checkNoGap(rev) != nil {
		return 0, false
	}
	for i, end := h.firstEntryFrom(rev), h.firstEntryFrom(rev+1); i < end; i++ {
		if s := h.entry(i); s.event && s.dead && !ctl.Contains(s.cur.record().path()) {
			n++
		}
	}
	return n, true
}

// countUpTo counts the files of a search one by one. ok is false if there are more than limit.
func (v View) countUpTo(s Search, limit int) (n int, ok bool) {
	v.Search(s, func(*File) bool { n++; return n <= limit })
	return n, n <= limit
}

// wholeRegion returns the region of a search that selects all files of a range, either directly in the
// directory or at any depth. ok is false for other searches.
func (v View) wholeRegion(s *Search) (files region, ok bool) {
	r := Range{s.Glob.Dir(), s.From, s.To}
	depth := nameCount(r.Dir) + 1
	switch _, anyDepth := s.Glob.Below(r.Dir); {
	case s.Filter != nil || r.Dir == "/":
	case anyDepth:
		return v.st.tree.regionOf(r), true
	case s.Glob.String() == r.Dir+"/*":
		return region{[]span{r.span()}, depth, depth}, true
	}
	return region{}, false
}

// countFromNewest returns the number of files in a region.
func (v View) countFromNewest(files region) int {
	n := v.st.tree.countIn(files).Files
	v.eachDifference(files, isFileKind, func(_ string, delta int) { n -= delta })
	return n
}

// largestPage is the most files that countFromEarlierPage reads.
const largestPage = 10_000

// countFromEarlierPage counts a range by subtracting the files that a reader has passed since its last
// count. A reader of pages asks with each page how many files remain, so counting the rest each time would
// be quadratic. ok is false if no such count is cached.
func (v View) countFromEarlierPage(s Search, key pageKey) (n int, ok bool) {
	earlier, ok := v.pages.counts.find(key, s.From)
	if !ok || earlier.from == s.From {
		return earlier.n, ok
	}
	s.From, s.To = earlier.from, s.From
	passed, ok := v.countUpTo(s, largestPage)
	return earlier.n - passed, ok
}

// rangeCount says that a search selects n files, from the name from on.
type rangeCount struct {
	key  pageKey // the search without its From
	from string
	n    int
}

// countCache has the latest results of View.Count that took more than a few steps.
type countCache struct {
	mu     sync.Mutex
	recent [2 * maxPages]rangeCount // the latest results, in a ring buffer
	next   int                      // the element of recent to overwrite
}

// find returns the count of a search that starts at the name from, or else closest before it.
func (c *countCache) find(key pageKey, from string) (best rangeCount, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.recent {
		if r := &c.recent[i]; r.key == key && r.from <= from && r.from >= best.from {
			best, ok = *r, true
		}
	}
	return best, ok
}

func (c *countCache) put(r rangeCount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.recent[:], r) {
		c.recent[c.next], c.next = r, (c.next+1)%len(c.recent)
	}
}
