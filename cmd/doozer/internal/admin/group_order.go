package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/rights"
)

// Unless the file of a user says that its groups add up, the last group with a matching rule decides: see package
// rights. This file finds the paths for which that makes a difference. There are three kinds of users:
//
//	the file says that the groups add up        nothing depends on their order
//	it does not, and there is no difference     the same, and a change that would make one records it first
//	it does not, and there is a difference      the user keeps the order until "doozer user upgrade"

// ruling is what a user may do at a path, and why.
type ruling struct {
	Right string `json:"right"`
	Rule  string `json:"rule"`
	Group string `json:"group"`
}

// String returns the ruling for a message.
func (r ruling) String() string { return fmt.Sprintf(`"%s" of %s`, r.Rule, r.Group) }

// orderDifference is a pair of rules that decide about the same paths, and give different permissions.
type orderDifference struct {
	path           string // an example
	ordered, added ruling
	after          []string // the groups whose TTLs have to end first
}

// rulingAt returns the rule that decides about a path, or the zero ruling.
func rulingAt(u *rights.User, path string) ruling {
	_, rule := u.May(rights.Read, path)
	if rule == nil {
		return ruling{}
	}
	owner, _ := u.FindRule(rule)
	return ruling{rule.Right.String(), rule.String(), owner.Name}
}

// orderDifferences compares the two ways to combine the groups of a user: now, and after the end of each
// membership that has a TTL. complete is false if the globs are too complex to find all differences.
func (all userSet) orderDifferences(u *rights.User) (found []orderDifference, complete bool) {
	if len(u.Groups) < 2 {
		return nil, true
	}
	rules := all.rulesOf(u.Groups...)
	for _, r := range u.Rules {
		rules = append(rules, groupRule{u.Name, r.Right, r.Glob.String()})
	}
	paths, complete := examplePaths(rules)

	seen := make(map[[2]ruling]bool)
	for stage := u; ; {
		ordered, added := *stage, *stage
		ordered.AddsUp, added.AddsUp = false, true
		ordered.JoinGroups(all.find)
		added.JoinGroups(all.find)
		ended := slices.DeleteFunc(slices.Clone(u.Groups), func(g string) bool { return slices.Contains(stage.Groups, g) })
		for _, path := range paths {
			if pair := [2]ruling{rulingAt(&ordered, path), rulingAt(&added, path)}; pair[0].Right != pair[1].Right && !seen[pair] {
				seen[pair], found = true, append(found, orderDifference{path, pair[0], pair[1], ended})
			}
		}

		end, ok := stage.NextEnd()
		if !ok {
			return found, complete
		}
		stage = stage.At(end)
	}
}

// orderCheck finds the users of a set that depend on the order of their groups.
type orderCheck struct {
	all userSet
	// agree says for a list of groups that their order matters to no user. So a fleet costs one comparison.
	agree map[string]bool
}

func newOrderCheck(all userSet) orderCheck { return orderCheck{all, make(map[string]bool)} }

// keepsOrder reports whether the user's permissions depend on the order of its groups, or may do so.
func (c orderCheck) keepsOrder(name string) bool {
	u := c.all[name]
	if u == nil || u.AddsUp || len(u.Groups) < 2 {
		return false
	}
	differs := func(u *rights.User) bool {
		found, complete := c.all.orderDifferences(u)
		return len(found) > 0 || !complete
	}
	key := fmt.Sprint(u.Groups, u.Until)
	if _, ok := c.agree[key]; !ok {
		c.agree[key] = !differs(&rights.User{Groups: u.Groups, Until: u.Until})
	}
	return !c.agree[key] && (len(u.Rules) == 0 || differs(u))
}

// withAddingUp prepares a change of users or groups. It returns the users after the change, of which no further
// one depends on the order of its groups. concerned has the sorted names of those that the change concerns.
// marked has those among them whose files have to say from now on that their groups add up.
func (all userSet) withAddingUp(changed []*rights.User) (after userSet, concerned, marked []string) {
	after, concerned = all.withChanges(changed)
	was, is := newOrderCheck(all), newOrderCheck(after)
	for _, name := range concerned {
		if is.keepsOrder(name) && !was.keepsOrder(name) {
			u := *after[name]
			u.AddsUp = true
			after[name], marked = &u, append(marked, name)
		}
	}
	return after, concerned, marked
}

// findOrdered returns the sorted names of those users that depend on the order of their groups.
func findOrdered(ctx context.Context, inv *subcmd.Invocation, users []*rights.User) (names []string, err error) {
	if !slices.ContainsFunc(users, func(u *rights.User) bool { return !u.AddsUp && len(u.Groups) > 1 }) {
		return nil, nil
	}
	all, err := readConcerned(ctx, inv, nil)
	if err != nil {
		return nil, err
	}
	check := newOrderCheck(all)
	for _, u := range users {
		if all[u.Name] = u; check.keepsOrder(u.Name) {
			names = append(names, u.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// placeGroup carries out "user join -at": it moves one of the user's groups to a position, from 1. The flag asks for
// the permissions of that order, so placeGroup fails unless the groups add up to the same ones, or the user's stored
// file still lets the order decide.
func placeGroup(ctx context.Context, inv *subcmd.Invocation, u *rights.User, stored []byte, group string, place int) error {
	others := slices.DeleteFunc(slices.Clone(u.Groups), func(g string) bool { return g == group })
	if place < 1 || place > len(others)+1 {
		return cli.Usagef("invalid -at %d for the groups of %s: use a position from 1 to %d", place, u.Name, len(others)+1)
	}
	u.Groups = slices.Insert(others, place-1, group)

	groups, err := readConcerned(ctx, inv, nil)
	if err != nil {
		return err
	}
	if groups[u.Name], err = rights.Parse(u.Name, stored); err != nil {
		return err
	}
	if newOrderCheck(groups).keepsOrder(u.Name) {
		return nil
	}
	const advice = "groups add up, and have no order: leave out -at"
	switch found, complete := groups.orderDifferences(u); {
	case len(found) > 0:
		d := found[0]
		return cli.Usagef("%s would get %s and not %s for files such as %s, because %s", u.Name, d.added, d.ordered, d.path, advice)
	case !complete:
		return subcmd.UsageError(advice)
	}
	return nil
}

// maxNamesShown limits the names of users in a message.
const maxNamesShown = 5

// reportOrdered names the users that await "doozer user upgrade".
func reportOrdered(inv *subcmd.Invocation, names []string) {
	if len(names) == 0 {
		return
	}
	shown := strings.Join(names[:min(len(names), maxNamesShown)], ", ")
	if len(names) > maxNamesShown {
		shown += fmt.Sprintf(" and %d more", len(names)-maxNamesShown)
	}
	inv.Report(`the groups of %s do not add up yet, because that would change permissions: `+
		`"doozer user upgrade" shows the difference`, shown)
}
