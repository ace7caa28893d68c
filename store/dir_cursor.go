package store

import (
	"slices"
	"strings"

	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store/internal/btree"
)

// eachLiving yields the files and directories of one directory whose paths begin with prefix, in
// order, starting with the path from. It returns false if yield did, or if the caller has given up.
func (v View) eachLiving(prefix, from string, yield func(path string, f *version) bool) bool {
	c := livingCursor{view: v, prefix: prefix, skips: v.isNewest()}
	c.tree.Seek(v.st.tree.levelRoot(strings.Count(prefix, "/")), from)
	for path, f := c.next(); path != ""; path, f = c.next() {
		work.Count(work.Visit)
		if v.hasEnded() || f.isLiving() && !yield(path, f) {
			return false
		}
	}
	return true
}

// livingCursor finds the entries of a directory that exist in a view. The tree also has the deleted
// entries of the kept history, and these can be many more. The B-tree can skip the entries that are
// deleted in the newest tree. For an older view, the history then tells which of the skipped entries
// still existed.
type livingCursor struct {
	view   View
	prefix string
	tree   btree.Cursor
	skips  bool     // whether the cursor has begun to skip entries that are deleted in the newest tree
	revive []string // the upcoming skipped paths that may still exist in the view, sorted

	passed int   // how many deleted entries the cursor visited before it began to skip
	later  int64 // the first history entry newer than the view; set once passed > 0
}

// next returns the next entry that may exist in the view, with its version in the view. The caller has
// to check whether it does exist. The path is empty at the end.
func (c *livingCursor) next() (path string, f *version) {
	v, found := c.view, false
	if c.skips {
		found = c.tree.SkipToLiving()
	} else {
		found = c.tree.SkipToEntry()
	}

	id := uint32(0)
	if found {
		path, id = c.tree.Entry()
		found = strings.HasPrefix(path, c.prefix)
	}
	if len(c.revive) > 0 && (!found || c.revive[0] < path) {
		path, c.revive = c.revive[0], c.revive[1:]
		return path, v.versionOf(path)
	}
	if !found {
		return "", nil
	}

	if len(c.revive) > 0 && c.revive[0] == path {
		c.revive = c.revive[1:]
	}
	c.tree.Next()
	if f = v.asOf(v.st.tree.versions.get(id)); !c.skips && !f.isLiving() {
		c.passDeleted(path)
	}
	return path, f
}

// passDeleted counts a deleted entry that the cursor has visited. Once there were many, compared with
// the number of changes newer than the view, it makes the cursor skip deleted entries. It first collects
// in c.revive the paths that those changes deleted, since the view may still have them.
func (c *livingCursor) passDeleted(path string) {
	h := &c.view.st.hist
	if c.passed == 0 {
		c.later = h.firstEntryFrom(c.view.at + 1)
	}
	if c.passed++; int64(c.passed) < minPassed+(h.next-c.later)/4 {
		return
	}

	for i := c.later; i < h.next && !c.view.hasEnded(); i++ {
		s := h.entry(i)
		if !s.dead {
			continue
		}
		if p := s.cur.record().path(); p > path && strings.HasPrefix(p, c.prefix) &&
			!strings.Contains(p[len(c.prefix):], "/") {
			c.revive = append(c.revive, p)
		}
	}
	slices.Sort(c.revive)
	c.revive, c.skips = slices.Compact(c.revive), true
}

// minPassed is the least number of deleted entries that a livingCursor visits one by one before it
// starts to skip them in bulk. Skipping first needs a scan of the changes that are newer than the view.
const minPassed = 64
