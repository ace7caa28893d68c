package rights

import (
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// A path is shielded from a user if a denial decides about it, and overrides a rule that would let the user read
// it. A copy or a move takes a shielded file only to a shielded path. So no series of them makes the file readable,
// although the rules have no memory of where it came from.
//
// A path that the user merely has no rule for is not shielded, and neither is one whose denial overrides nothing.
// Moving files from there to a readable path is how they are published.

// Exposure is the error for a copy or a move from a path that is shielded from User to one that is not.
type Exposure struct {
	User       string
	Denial     *Rule  // the rule that shields From
	Owner      string // the user or group that has Denial
	From, To   string
	Top        string // To, or the highest directory above it that gets only files of Denial
	IsReadable bool   // the user may read To; otherwise only a further copy or move would show the file
}

func (e *Exposure) Error() string {
	if e.IsReadable {
		return fmt.Sprintf("the user %s could read %s, although the rule %q forbids %s: first deny the new path too",
			e.User, e.To, e.Denial, e.From)
	}
	// The denial comes first, so that the grant never allows anything. Their globs must differ, or the
	// second command would replace the first rule.
	denial, grant := e.Top, e.Top+"/**"
	if e.Top == e.To {
		denial, grant = e.To+"*", e.To
	}
	return fmt.Sprintf("the rule %q forbids %s to the user %s, and a later move from %s would not be checked: "+
		`first shield the new path with "doozer user rule %s none %s" and then "doozer user rule -at 1 %[5]s read %[7]s"`,
		e.Denial, e.From, e.User, e.To, e.Owner, quoteGlob(denial), quoteGlob(grant))
}

// quoteGlob returns a glob as one word for a shell.
func quoteGlob(glob string) string { return "'" + strings.ReplaceAll(glob, "'", `'\''`) + "'" }

// TextFor describes the exposure to a user, and how to keep the denial. Only an administrator learns the user
// and the rules.
func (e *Exposure) TextFor(u *User) string {
	const advice = ": first have an administrator shield the new path"
	switch {
	case u.IsAdmin():
		return e.Error()
	case e.IsReadable:
		return "a user could read " + e.To + ", although a rule forbids " + e.From + advice
	}
	return "a rule forbids " + e.From + " to a user, and a later move from " + e.To + " would not be checked" + advice
}

// FindExposure returns an Exposure, or nil if there is none. files yields the old and the new paths, and
// the old ones are at or below root. The users have joined their groups.
//
// It passes over the files once for each distinct list of the rules that concern them. So a fleet of users
// costs no more than one of them.
func FindExposure(users []*User, root string, files iter.Seq2[string, string]) *Exposure {
	target := "" // the new paths are at or below it
	checked := make(map[string]bool)
	for _, u := range users {
		if u.IsAdmin() || IsGroup(u.Name) {
			continue
		}
		atSource := u.narrowedTo(root)
		if !atSource.hasDenial() {
			continue
		}
		if target == "" {
			target = commonTarget(files)
		}
		atTarget := u.narrowedTo(target)
		key := atSource.rulesKey() + "\n" + atTarget.rulesKey()
		if checked[key] {
			continue
		}
		checked[key] = true

		for from, to := range files {
			if denial := atSource.shieldOf(from); denial != nil && atTarget.shieldOf(to) == nil {
				owner, _ := atSource.FindRule(denial)
				isReadable, _ := u.May(Read, to)
				return &Exposure{u.Name, denial, owner.Name, from, to, topOf(denial, root, from, to), isReadable}
			}
		}
	}
	return nil
}

func (u *User) hasDenial() bool {
	return slices.ContainsFunc(u.Rules, func(r Rule) bool { return r.Right == None }) ||
		slices.ContainsFunc(u.joined, (*User).hasDenial)
}

// topOf returns Exposure.Top for a file that is copied or moved as a part of root.
func topOf(denial *Rule, root, from, to string) string {
	for from != root && path.Base(from) == path.Base(to) && path.Dir(to) != "/" {
		dir := path.Dir(from)
		if _, all := denial.Glob.Below(dir); !all && !denial.Covers(dir) {
			break
		}
		from, to = dir, path.Dir(to)
	}
	return to
}

// shieldOf returns the denial that shields a path, or nil.
func (u *User) shieldOf(path string) *Rule {
	if ctl.Contains(path) { // no rule applies there
		return nil
	}
	if r := u.ruleFor(path); r != nil && r.Right == None && u.hasGrantFor(path) {
		return r
	}
	return nil
}

// hasGrantFor reports whether any rule allows a path, even one that is overridden.
func (u *User) hasGrantFor(path string) bool {
	return slices.ContainsFunc(u.Rules, func(r Rule) bool { return r.Right != None && r.Covers(path) }) ||
		slices.ContainsFunc(u.joined, func(group *User) bool { return group.hasGrantFor(path) })
}

// narrowedTo returns the user with only the rules and groups that may cover root or a path below it.
func (u *User) narrowedTo(root string) *User {
	narrow := &User{Name: u.Name, AddsUp: u.AddsUp}
	for _, r := range u.Rules {
		if some, _ := r.Glob.Below(root); some || r.Covers(root) {
			narrow.Rules = append(narrow.Rules, r)
		}
	}
	for _, group := range u.joined {
		if g := group.narrowedTo(root); len(g.Rules) > 0 {
			narrow.joined = append(narrow.joined, g)
		}
	}
	return narrow
}

// rulesKey returns a text that is equal for users with the same lists of rules.
func (u *User) rulesKey() string {
	key := fmt.Append(nil, u.AddsUp, u.Rules)
	for _, group := range u.joined {
		key = fmt.Append(key, "\t", group.Rules)
	}
	return string(key)
}

// commonTarget returns the longest path at or below which all the new paths are.
func commonTarget(files iter.Seq2[string, string]) string {
	common, isFirst := "", true
	for _, to := range files {
		if isFirst {
			common, isFirst = to, false
		}
		for common != "" && to != common && !(strings.HasPrefix(to, common) && to[len(common)] == '/') {
			common = common[:strings.LastIndexByte(common, '/')]
		}
	}
	if common == "" {
		return "/"
	}
	return common
}
