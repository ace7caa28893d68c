package store

import (
	"slices"
	"strings"

	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store/internal/btree"
)

// The paths that exist in only one of an older view and the newest tree can be found in two ways. The
// history has all later changes, wherever in the tree they were. The B-tree has the leaves of one region
// that have changed since, with all their entries. This file takes the way with fewer steps.

// region is the paths within some spans that have at least minDepth and at most maxDepth names.
type region struct {
	spans              []span
	minDepth, maxDepth int
}

// entriesRegion returns the region of the entries of dir.
func entriesRegion(dir string) region {
	depth := nameCount(dir) + 1
	return region{[]span{spanBelow(strings.TrimSuffix(dir, "/"))}, depth, depth}
}

func (r region) contains(path string) bool {
	if !slices.ContainsFunc(r.spans, func(s span) bool { return s.from <= path && path < s.to }) {
		return false
	}
	depth := nameCount(path)
	return r.minDepth <= depth && depth <= r.maxDepth
}

// levelsOf returns the B-trees of t for the depths of the region.
func (r region) levelsOf(t *tree) []*btree.Node {
	end := min(r.maxDepth, len(t.levels))
	return t.levels[min(r.minDepth-1, end):end]
}

func isFileKind(k btree.Kind) bool   { return k == btree.File }
func isLivingKind(k btree.Kind) bool { return k != btree.Gone }

// laterChanges returns the number of history entries that are newer than the view.
func (v View) laterChanges() int {
	return int(v.st.hist.next - v.st.hist.firstEntryFrom(v.at+1))
}

// eachChangedLeaf yields the region's entries in the leaves that have changed after the view. It returns
// false if yield did.
func (v View) eachChangedLeaf(r region, yield func(btree.Leaf) bool) bool {
	for _, level := range r.levelsOf(&v.st.tree) {
		for _, s := range r.spans {
			if !level.EachChangedLeaf(s.from, s.to, v.at, yield) {
				return false
			}
		}
	}
	return true
}

// changedLeavesFit reports whether eachChangedLeaf yields fewer than limit entries.
func (v View) changedLeavesFit(r region, limit int) bool {
	return limit > 0 && v.eachChangedLeaf(r, func(l btree.Leaf) bool {
		limit -= l.Len()
		return limit > 0 && !v.hasEnded()
	})
}

// differsLittle reports whether eachDifference takes at most fewChanges steps in a region.
func (v View) differsLittle(r region) bool {
	return v.laterChanges() <= fewChanges || v.changedLeavesFit(r, fewChanges)
}

// eachDifference calls fn for the paths of a region that have entered (+1) or left (-1) a set after the
// view. The set is the paths whose kind satisfies is. A path can come several times. Its deltas add up to
// 0 if it is in the set both in the view and in the newest tree, or in neither. The search stops if the
// caller has given up.
func (v View) eachDifference(r region, is func(btree.Kind) bool, fn func(path string, delta int)) {
	later, h := v.laterChanges(), &v.st.hist
	if v.changedLeavesFit(r, later) {
		v.eachChangedLeaf(r, func(l btree.Leaf) bool {
			work.Count(work.Visit * l.Len())
			for i := range l.Len() {
				if v.hasEnded() {
					return false
				}
				e := l.Entry(i)
				then := v.asOf(v.st.tree.versions.get(e.ID))
				if delta := deltaOf(is(then.entryKind()), is(e.Kind)); delta != 0 {
					fn(e.Key, delta)
				}
			}
			return true
		})
		return
	}

	for i := h.next - int64(later); i < h.next && !v.hasEnded(); i++ {
		work.Count(work.Visit + len(r.spans))
		s := h.entry(i)
		if delta := deltaOf(is(s.old.entryKind()), is(s.cur.entryKind())); delta != 0 {
			if path := s.cur.record().path(); r.contains(path) {
				fn(path, delta)
			}
		}
	}
}

// deltaOf returns how the size of a set changes if a path was in it before, or is in it afterwards.
func deltaOf(before, after bool) int {
	switch {
	case before == after:
		return 0
	case after:
		return 1
	}
	return -1
}
