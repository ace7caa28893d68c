package store

import (
	"math"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store/internal/btree"
)

// This file finds the paths of a range in the B-trees. Names are not in the order of the paths below
// them: a is before a-b, but a-b/c is before a/c. So the paths between two bounds can lack the files of a
// directory whose name is the beginning of To, and can have those of one whose name is the beginning of
// From. That happens only if the next byte of the bound is a separator: a byte that sorts before "/".

// span is the paths p with from <= p < to.
type span struct{ from, to string }

// spanBelow returns the span of the paths below dir.
func spanBelow(dir string) span { return span{dir + "/", dir + "0"} } // "0" is the byte that follows "/"

// span returns the paths between the bounds. Directly in r.Dir, these are the paths of the range, and
// perhaps ctl.Dir.
func (r Range) span() span {
	prefix := dirPrefix(r.Dir)
	if r.To == "" {
		return span{prefix + r.From, prefix[:len(prefix)-1] + "0"}
	}
	return span{prefix + r.From, prefix + r.To}
}

// commonLen returns the length of the longest text with which both a and b begin.
func commonLen(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// separators returns how many separators the bounds have after their common beginning. regionOf takes at
// most one search and one further span for each.
func (r Range) separators() (n int) {
	shared := commonLen(r.From, r.To)
	for _, rest := range [...]string{r.From[shared:], r.To[shared:]} {
		for i := range len(rest) {
			if rest[i] < '/' {
				n++
			}
		}
	}
	return n
}

// regionOf returns the paths of a range, at any depth. The result holds only for the paths that t has,
// including its tombstones.
func (t *tree) regionOf(r Range) region {
	whole, depth := r.span(), nameCount(r.Dir)+1
	spans := []span{whole}
	if level := t.levelRoot(depth); t.levelRoot(depth+1) != nil {
		// A name that ends within the common beginning of the bounds is before the range, and its files
		// are after it.
		start := len(whole.from) - len(r.From)
		shortest := start + max(commonLen(r.From, r.To), 1)
		for _, dir := range slices.Backward(entriesBeginning(level, whole.from, shortest)) {
			last := max(len(spans)-1, 0) // the holes ascend, so only the last span can have this one
			spans = append(spans[:last], cutOut(spans[last:], spanBelow(dir))...)
		}
		for _, dir := range entriesBeginning(level, whole.to, shortest) {
			if r.hasName(dir[start:]) {
				spans = append(spans, spanBelow(dir))
			}
		}
	}
	if r.Dir == "/" {
		spans = cutOut(cutOut(spans, span{ctl.Dir, ctl.Dir + "\x00"}), spanBelow(ctl.Dir))
	}
	return region{spans, depth, math.MaxInt}
}

// entriesBeginning returns the entries of a level that have at least shortest bytes, and with which bound
// begins, followed by a separator. The shortest comes first. Each search but the last passes an entry.
func entriesBeginning(level *btree.Node, bound string, shortest int) (paths []string) {
	var c btree.Cursor
	for n := shortest; n < len(bound); n++ {
		if bound[n] >= '/' {
			continue
		}
		if c.Seek(level, bound[:n]); c.Found {
			paths = append(paths, bound[:n])
			continue
		}
		if !c.SkipToEntry() {
			break
		}
		next, _ := c.Entry()
		if !strings.HasPrefix(next, bound[:n]) {
			break
		}
		n += max(commonLen(next[n:], bound[n:])-1, 0) // a shorter beginning of bound would be before next
	}
	return paths
}

// cutOut returns spans without the paths of a hole.
func cutOut(spans []span, hole span) (rest []span) {
	for _, s := range spans {
		for _, part := range []span{{s.from, min(s.to, hole.from)}, {max(s.from, hole.to), s.to}} {
			if part.from < part.to {
				rest = append(rest, part)
			}
		}
	}
	return rest
}

// countIn counts the entries of a region.
func (t *tree) countIn(r region) btree.Count {
	sum, _ := t.countLevels(r)
	return sum
}

// countLevels counts the entries of a region, and returns the levels that can have living ones. These end
// with the first level without a directory, so deep paths elsewhere cost nothing.
func (t *tree) countLevels(r region) (sum btree.Count, levels []*btree.Node) {
	levels = r.levelsOf(t)
	for i, level := range levels {
		dirs := sum.Living - sum.Files
		for _, s := range r.spans {
			n := level.CountBetween(s.from, s.to)
			sum.Living, sum.Files = sum.Living+n.Living, sum.Files+n.Files
		}
		if sum.Living-sum.Files == dirs {
			return sum, levels[:i+1]
		}
	}
	return sum, levels
}
