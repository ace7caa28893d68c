package rights

import (
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file decides whether a change of users concerns a watch of the files that match a glob. A wrong
// "no" leaves the client's copy of these files wrong. A wrong "yes" only makes the client read again, but
// it does so for a whole fleet. So changes of secrets, of the right to write, and of the rules for other
// files get a "no".

// ErrChanged ends a watch when the set of files that its client may read has changed. It matches
// store.ErrTooLate, because the client has to read its files again.
var ErrChanged = fmt.Errorf("%w: %s", store.ErrTooLate, proto.DetailRightsChanged)

// maxVersions is how many earlier versions of a user CheckReading compares. If there are more, it
// assumes that the user's rights have changed.
const maxVersions = 256

// CheckReading returns ErrChanged if the set of g's matches that the user may read has changed at or
// after revision from. A change that was later undone counts too, because the client may have read
// meanwhile. The user's creation does not count, since no watch of that user can have begun before it. known
// is an earlier version of the user, or nil. It only saves work.
func (u *User) CheckReading(st *store.Store, g store.Glob, from int64, known *User) error {
	for n := 0; u != nil && u.LatestRev() >= max(from, 1); n++ {
		v, err := st.At(u.LatestRev() - 1)
		if err != nil || n == maxVersions {
			return ErrChanged
		}
		before := known
		if known == nil || !known.isIn(v) {
			before = UserIn(v, u.Name)
		}
		if _, rev := v.Get(FilePath(u.Name)); rev <= 0 && !existedBefore(st, u.Name, from) {
			return nil
		}
		if !readSame(before, u, g) {
			return ErrChanged
		}
		u = before
	}
	return nil
}

// existedBefore reports whether a user had a file just before a revision. If the history begins later, its
// first state decides.
func existedBefore(st *store.Store, name string, rev int64) bool {
	v, err := st.At(max(rev-1, st.FirstKept()))
	if err != nil {
		return true
	}
	_, fileRev := v.Get(FilePath(name))
	return fileRev > 0
}

// isIn reports whether a tree has this version of the user and of its groups.
func (u *User) isIn(v store.View) bool {
	_, rev := v.Get(FilePath(u.Name))
	return rev == u.Rev && !slices.ContainsFunc(u.joined, func(group *User) bool { return !group.isIn(v) })
}

// readSame reports whether two users may read the same paths among those that a glob matches. If it
// cannot tell, it returns false.
func readSame(a, b *User, g store.Glob) bool {
	if root, ok := g.Root(); ok {
		return readSame(a, b, root) && readSame(a, b, root.OnlyBelow())
	}
	_, exact := g.Path()
	if same := readAllOrNone(a, b, g); same || exact || a.IsAdmin() || b.IsAdmin() || a == nobody || b == nobody {
		return same
	}
	if some, _ := g.Below(ctl.Dir); some {
		// A file in ctl.Links has the rights of the file that it describes, so the rules for any path can
		// matter.
		g = store.MustCompileGlob("/**")
	}

	// Only the rules that differ matter. All others are equal and in the same order, so they give the
	// same result for each path that no differing rule matches.
	nearA, nearB := a.rulesNear(g), b.rulesNear(g)
	differing := differingRules(nearA, nearB, a.AddsUp && b.AddsUp)
	if a.AddsUp != b.AddsUp { // the way in which groups combine changes reads only where one of them denies
		isHarmless := func(r ownedRule) bool { return r.Right != None || r.owner == a.Name }
		differing = append(differing, slices.DeleteFunc(slices.Concat(nearA, nearB), isHarmless)...)
	}
	return !slices.ContainsFunc(differing, func(r ownedRule) bool { return !readAllOrNone(a, b, r.Glob) })
}

// readAllOrNone reports whether two users may both read all matches of a glob, or both none. If it
// cannot tell, it returns false.
func readAllOrNone(a, b *User, g store.Glob) bool {
	if path, exact := g.Path(); exact {
		mayA, _ := a.May(Read, path)
		mayB, _ := b.May(Read, path)
		return mayA == mayB
	}
	extent := a.Below(g.Dir())
	return extent != Somewhere && extent == b.Below(g.Dir())
}

// ownedRule is a rule with the name of the user or group that has it.
type ownedRule struct {
	*Rule
	owner string
}

// rulesNear returns the rules that may match a path which a glob matches, the last one first.
func (u *User) rulesNear(g store.Glob) (rules []ownedRule) {
	for owner, r := range u.allRules() {
		if mayMatchSame(r.Glob, g) && mayMatchSame(g, r.Glob) {
			rules = append(rules, ownedRule{r, owner.Name})
		}
	}
	return rules
}

// mayMatchSame reports whether g may match a path that other matches. It compares g only with other's
// directory, or with its path if other has no wildcards.
func mayMatchSame(g, other store.Glob) bool {
	if path, exact := other.Path(); exact {
		return g.Match(path)
	}
	some, _ := g.Below(other.Dir())
	return some
}

// differingRules returns the rules of two lists without their common beginning and end. Rules are the
// same if they allow the same reads, and with byOwner, if they are also in the same file.
func differingRules(a, b []ownedRule, byOwner bool) []ownedRule {
	same := func(x, y ownedRule) bool {
		return (x.Right >= Read) == (y.Right >= Read) && x.Glob.String() == y.Glob.String() &&
			(!byOwner || x.owner == y.owner)
	}
	for len(a) > 0 && len(b) > 0 && same(a[0], b[0]) {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && same(a[len(a)-1], b[len(b)-1]) {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return slices.Concat(a, b)
}
