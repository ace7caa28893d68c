package admin

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ha/doozer/cmd/doozer/internal/overlap"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
)

// In one file the last rule decides, and a user's own rules override its groups. So a wide rule can lift a denial
// as a side effect. This file finds such changes. Two changes name the forbidden files themselves, and so are
// meant: the removal of the denial, and an exception, which is a rule that matches only paths within the denial.

// groupRule is a rule of a group or a user.
type groupRule struct {
	group string
	right rights.Right
	glob  string
}

// String returns the rule for a message.
func (r groupRule) String() string { return fmt.Sprintf(`"%s %s" of %s`, r.right, r.glob, r.group) }

// userSet has users and groups by their names.
type userSet map[string]*rights.User

// checkDenials returns an error if the change from before to after lifts a denial for one of the named
// users. A group counts as a user that has only the group's rules.
func checkDenials(before, after userSet, names []string) error {
	for _, name := range names {
		if lift := findLift(before, after, name); lift != "" {
			return subcmd.Mismatchf("%s. Nothing was changed: put the denial last (see -at), or add -expose if that is meant", lift)
		}
	}
	return nil
}

// withChanges returns the users after a change, and the sorted names of those that the change concerns.
func (all userSet) withChanges(changed []*rights.User) (after userSet, concerned []string) {
	after, isChanged := maps.Clone(all), make(map[string]bool)
	for _, u := range changed {
		after[u.Name], isChanged[u.Name] = u, true
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if isChanged[name] || slices.ContainsFunc(after[name].Groups, func(g string) bool { return isChanged[g] }) {
			concerned = append(concerned, name)
		}
	}
	return after, concerned
}

// find returns a user or group. A missing one counts as one without rules.
func (all userSet) find(name string) *rights.User {
	if u := all[name]; u != nil {
		return u
	}
	return &rights.User{Name: name}
}

// joined returns a user with the rules of its groups.
func (all userSet) joined(name string) *rights.User {
	u := *all.find(name)
	u.JoinGroups(all.find)
	return &u
}

// rulesOf returns the rules of some users and groups.
func (all userSet) rulesOf(names ...string) (rules []groupRule) {
	for _, name := range names {
		for _, r := range all.find(name).Rules {
			rules = append(rules, groupRule{name, r.Right, r.Glob.String()})
		}
	}
	return rules
}

// examplePaths returns a path outside ctl.Dir for each combination of the rules that some path has.
// complete is false if the globs are too complex to find them all.
func examplePaths(rules []groupRule) (paths []string, complete bool) {
	globs := []string{ctl.Dir, ctl.Dir + "/**"} // so that each combination also has an example outside ctl.Dir
	for _, r := range rules {
		if globs = append(globs, r.glob); r.right == rights.None {
			globs = append(globs, r.glob+"/**")
		}
	}
	slices.Sort(globs)
	paths, complete = overlap.Examples(slices.Compact(globs))
	return slices.DeleteFunc(paths, ctl.Contains), complete
}

// findLift describes a denial that a change lifts for a user, or returns "".
func findLift(before, after userSet, name string) string {
	was, is := before.joined(name), after.joined(name)
	old := before.rulesOf(append([]string{name}, was.Groups...)...)
	rules := after.rulesOf(append([]string{name}, is.Groups...)...)
	denials := slices.DeleteFunc(slices.Clone(rules), func(r groupRule) bool { return r.right != rights.None })
	isSame := slices.Equal(was.Groups, is.Groups) && slices.Equal(old, rules)
	if len(denials) == 0 || is.Admin || isSame {
		return ""
	}

	paths, complete := examplePaths(slices.Concat(old, rules))
	addsUp := sync.OnceValue(func() bool { return !newOrderCheck(after).keepsOrder(name) })
	for _, d := range denials {
		denial, _ := rights.NewRule(d.right, d.glob) // it comes from a valid rule
		for _, path := range paths {
			may, grant := is.May(rights.Read, path)
			if !may || !denial.Covers(path) {
				continue
			}
			mayBefore, _ := was.May(grant.Right, path)
			isWide := slices.ContainsFunc(paths, func(p string) bool { return grant.Covers(p) && !denial.Covers(p) })
			if !isWide || mayBefore && slices.Contains(old, d) {
				continue
			}
			// Where groups add up, only the denial's own group can have lifted it, and that group is checked itself.
			if owner, _ := is.FindRule(grant); owner == is || !rights.IsGroup(d.group) || !addsUp() {
				return fmt.Sprintf("%s could %s files such as %s: %s would lift %s",
					name, grant.Right, path, groupRule{owner.Name, grant.Right, grant.Glob.String()}, d)
			}
		}
	}
	if !complete {
		return "the globs of " + name + " overlap in too many ways to check that its denials hold"
	}
	return ""
}
