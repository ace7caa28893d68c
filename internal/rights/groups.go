package rights

import (
	"iter"
	"slices"

	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store"
)

// The user's own rules come first. If none of them covers a path, each group has a say through its last rule
// that covers the path. Groups add up: a denial wins, and otherwise the highest right.
//
// Stored users date from a release in which the last group with a say decided, and they must keep their
// permissions. So the file of a user records the rule: User.AddsUp is true only with the line addsUpLine.
// For most users both rules give the same permissions. Their files need no such line, and stay readable for
// that release. "doozer user" adds the line just before a change would make the two rules differ.

// JoinGroups gives a user the rules of its groups, which find returns. If find returns nil for one
// of them, the user can do nothing, because that group may have had rules that deny something: see
// MissingGroup.
func (u *User) JoinGroups(find func(group string) *User) {
	u.joined, u.missing = nil, ""
	for _, name := range u.Groups {
		group := find(name)
		if group == nil {
			u.joined, u.missing = nil, name
			break
		}
		u.joined = append(u.joined, group)
	}
}

// MissingGroup returns a group that JoinGroups has not found, or "". A user that lacks a group can
// do nothing: its Login has the user Nobody.
func (u *User) MissingGroup() string { return u.missing }

// ruleFor returns the rule that decides about a path, or nil. It avoids allRules, because searches call
// ruleFor for each file.
func (u *User) ruleFor(path string) (decides *Rule) {
	for i := len(u.Rules) - 1; i >= 0; i-- {
		if r := &u.Rules[i]; r.Covers(path) {
			return r
		}
	}
	for _, group := range slices.Backward(u.joined) {
		switch r := group.ruleFor(path); {
		case r == nil:
		case !u.AddsUp || r.Right == None:
			return r
		case decides == nil || r.Right > decides.Right:
			decides = r
		}
	}
	return decides
}

// ownRules yields the rules in the file of a user or group, from last to first. A denial can come as two
// rules, so that callers need to look only at the globs.
func (u *User) ownRules() iter.Seq[*Rule] {
	return func(yield func(*Rule) bool) {
		for i := range slices.Backward(u.Rules) {
			if r := &u.Rules[i]; !yield(r) || r.below != nil && !yield(r.below) {
				return
			}
		}
	}
}

// allRules yields the ownRules of the user, and then those of its groups from last to first, each with the
// user or group that has it.
func (u *User) allRules() iter.Seq2[*User, *Rule] {
	return func(yield func(*User, *Rule) bool) {
		for owner, left := u, len(u.joined); ; owner, left = u.joined[left-1], left-1 {
			for r := range owner.ownRules() {
				if !yield(owner, r) {
					return
				}
			}
			if left == 0 {
				return
			}
		}
	}
}

// IsMonitor reports whether the user may see the cluster's clients, and all figures about its health.
func (u *User) IsMonitor() bool {
	return u.IsAdmin() || u.Monitor || slices.ContainsFunc(u.joined, (*User).IsMonitor)
}

// SeesFigures reports whether the user may see figures that also count hidden files, such as the tree's size.
func (u *User) SeesFigures() bool { return u.IsMonitor() || u.ListsAll("/") }

// quickSteps is how many steps of package work the rules may take for a read in the node's loop.
const quickSteps = 64 << 10

// DecidesQuickly reports whether the rules take little time for any path of the given length.
func (u *User) DecidesQuickly(length int) bool { return u.countRules()*length <= quickSteps }

// DecidesRangeQuickly is DecidesQuickly for a range. Each rule can split a range into further parts, and is
// compared with each part: see readsAllParts.
func (u *User) DecidesRangeQuickly(length int) bool {
	rules := u.countRules()
	return rules*(length+rules*work.Search) <= quickSteps
}

// countRules returns the number of rules that apply to the user.
func (u *User) countRules() int {
	if u.IsAdmin() {
		return 0
	}
	n := len(u.Rules)
	for _, group := range u.joined {
		n += len(group.Rules)
	}
	return n
}

// FindRule returns the place of a rule that May has returned: the user or the group that has it,
// and its number there, from 1.
func (u *User) FindRule(rule *Rule) (owner *User, number int) {
	for _, owner := range append([]*User{u}, u.joined...) {
		for i := range owner.Rules {
			if &owner.Rules[i] == rule {
				return owner, i + 1
			}
		}
	}
	return nil, 0
}

// LatestRev returns the revision of the latest change of the user's rights: that of its file, or of
// a group's file.
func (u *User) LatestRev() int64 {
	rev := u.Rev
	for _, group := range u.joined {
		rev = max(rev, group.Rev)
	}
	return rev
}

// addChecks prepends checks to steps, which fail if the file of the user or of one of its groups has
// changed.
func (u *User) addChecks(steps []store.Step) []store.Step {
	all := make([]store.Step, 0, 1+len(u.joined)+len(steps))
	all = append(all, u.check())
	for _, group := range u.joined {
		all = append(all, group.check())
	}
	return append(all, steps...)
}

// check returns a step that fails if the file of this user or group has changed.
func (u *User) check() store.Step {
	return store.Step{Kind: store.Check, Path: FilePath(u.Name), Rev: u.Rev}
}
