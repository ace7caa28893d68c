package rights

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store"
)

// DirectlyIn reports whether the user may read none, some or all files of a range, ignoring
// subdirectories. Several rules can cover the range together.
func (u *User) DirectlyIn(r store.Range) Extent {
	extent := u.extentBy(store.Glob.DirectlyIn, Read, r)
	if extent == Somewhere && !ctl.Contains(r.Dir) && u.readsAllParts(r) {
		return Everywhere
	}
	return extent
}

// readsAllParts reports whether several rules together let the user read a whole range.
func (u *User) readsAllParts(r store.Range) bool {
	open, ok := u.undecidedParts([]store.Range{r})
	undecided := open
	for _, group := range slices.Backward(u.joined) {
		if ok && u.AddsUp { // a denial also counts in the parts that another group allows
			_, ok = group.undecidedParts(open)
		}
		if ok {
			undecided, ok = group.undecidedParts(undecided)
		}
	}
	return ok && len(undecided) == 0
}

// undecidedParts subtracts each allowing rule of one file from some ranges, in order of precedence. ok is
// false if a denial overlaps the remainder.
func (u *User) undecidedParts(undecided []store.Range) (_ []store.Range, ok bool) {
	for rule := range u.ownRules() {
		work.Count(work.Search * len(undecided))
		var rest []store.Range
		for _, part := range undecided {
			some, all := rule.Glob.DirectlyIn(part)
			switch {
			case !some:
				rest = append(rest, part)
			case rule.Right < Read:
				return nil, false
			case !all:
				rest = append(rest, subtractGlob(part, rule.Glob)...)
			}
		}
		undecided = rest
	}
	return undecided, true
}

// subtractGlob returns the parts of a range before and after the matches of a glob that overlaps it. It
// returns the whole range unless the glob is a literal name in the range's directory, or a prefix
// followed by stars.
func subtractGlob(r store.Range, g store.Glob) (parts []store.Range) {
	name, isInDir := strings.CutPrefix(g.String(), r.Dir+"/")
	first := strings.TrimRight(name, "*")
	if !isInDir || first == "" || strings.ContainsAny(first, "*?/") {
		return []store.Range{r}
	}
	end := prefixEnd(first)
	if first == name {
		end = prefixEnd(name + "\x00")
	}

	if r.From < first {
		parts = append(parts, store.Range{Dir: r.Dir, From: r.From, To: first})
	}
	if r.To == "" || end < r.To {
		parts = append(parts, store.Range{Dir: r.Dir, From: end, To: r.To})
	}
	return parts
}

// prefixEnd returns the exclusive end of the range of names that begin with prefix. It skips the
// characters of ASCII that no name has.
func prefixEnd(prefix string) string {
	last := len(prefix) - 1
	next := prefix[last] + 1
	for next < utf8.RuneSelf && store.CheckPath("/a"+string(rune(next))) != nil {
		next++
	}
	return prefix[:last] + string([]byte{next})
}
