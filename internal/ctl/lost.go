package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// LostRevs lists the revisions that recoveries have lost, the oldest first. Clients may remember
// them, and journals may still have them, though the tree has nothing of them. A write that depends
// on such a revision must fail: its file may have had a later value than the tree shows.
type LostRevs []lostRange

// lostRange is a range of lost revisions: after < rev < before.
type lostRange struct{ after, before int64 }

// ParseLost reads the content of the file Lost.
func ParseLost(text []byte) (lost LostRevs) {
	for line := range strings.Lines(string(text)) {
		first, second, _ := strings.Cut(strings.TrimSpace(line), " ")
		after, err := strconv.ParseInt(first, 10, 64)
		before, err2 := strconv.ParseInt(second, 10, 64)
		if err == nil && err2 == nil {
			lost = append(lost, lostRange{after, before})
		}
	}
	slices.SortFunc(lost, func(a, b lostRange) int { return cmp.Compare(a.before, b.before) })
	return lost
}

// FormatLost is the inverse of ParseLost.
func FormatLost(lost LostRevs) []byte {
	lines := make([]string, len(lost))
	for i, revs := range lost {
		lines[i] = fmt.Sprint(revs.after, " ", revs.before)
	}
	return []byte(strings.Join(lines, "\n"))
}

// MaxLost limits the lines of Lost. The oldest ones are dropped.
const MaxLost = 64

// With returns l plus the revisions that a further recovery loses: after < rev < before. The new range
// replaces any range with the same start, since that one is from a recovered cluster which never served
// clients.
func (l LostRevs) With(after, before int64) LostRevs {
	l = slices.DeleteFunc(slices.Clone(l), func(revs lostRange) bool { return revs.after == after })
	l = append(l, lostRange{after, before})
	return l[max(0, len(l)-MaxLost):]
}

// CompleteFrom returns the revision from which on l has all lost revisions. It is 0 unless With may
// have dropped ranges.
func (l LostRevs) CompleteFrom() int64 {
	if len(l) < MaxLost {
		return 0
	}
	return l[0].after
}

// Has reports whether a revision is lost.
func (l LostRevs) Has(rev int64) bool { return l.LastKept(rev) != rev }

// LastKept returns the latest revision up to rev that is not lost.
func (l LostRevs) LastKept(rev int64) int64 {
	for _, revs := range slices.Backward(l) {
		if rev >= revs.before {
			break // the usual case, since clients mostly remember recent revisions
		}
		rev = min(rev, revs.after)
	}
	return rev
}

// LatestBelow returns the upper bound of the latest lost range that ends below limit, or 0. A recovered
// cluster began above that revision.
func (l LostRevs) LatestBelow(limit int64) int64 {
	for _, revs := range slices.Backward(l) {
		if revs.before < limit {
			return revs.before
		}
	}
	return 0
}
