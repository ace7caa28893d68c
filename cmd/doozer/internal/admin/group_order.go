package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
)

// If several groups of a user have a rule for a path, the last group decides. So one group can override
// another, and revoke a permission. This file warns when a change to a user or group creates or removes
// such an override.

// groupRule is a rule of a group or a user.
type groupRule struct {
	group string
	right rights.Right
	glob  string
}

// String returns the rule for a message.
func (r groupRule) String() string { return fmt.Sprintf(`"%s %s" of %s`, r.right, r.glob, r.group) }

// override is a pair of rules from two groups of a user. The later rule reduces the permission that the
// earlier rule grants.
type override struct{ earlier, later groupRule }

// overrideAt is an override with an example of a path to which it applies.
type overrideAt struct {
	override
	path string
}

// userSet has users and groups by their names.
type userSet map[string]*rights.User

// overrideOf returns the two rules involved if a user's permission for path comes from one group's rule
// overriding that of an earlier group.
func (all userSet) overrideOf(u *rights.User, path string) (o override, ok bool) {
	isException := func(r rights.Rule) bool { return r.Covers(path) }
	if slices.ContainsFunc(u.Rules, isException) {
		return o, false
	}
	for _, name := range u.Groups {
		if _, rule := all[name].May(rights.Read, path); rule != nil {
			o = override{o.later, groupRule{name, rule.Right, rule.Glob.String()}}
		}
	}
	return o, o.earlier.group != "" && o.later.right < o.earlier.right
}

// overridesOf returns the cases in which a rule of one of u's groups overrides that of an earlier group,
// and so determines u's permission for some path. complete is false if the globs are too complex to find
// them all.
func (all userSet) overridesOf(u *rights.User) (found []overrideAt, complete bool) {
	if u == nil || len(u.Groups) < 2 {
		return nil, true
	}
	if slices.ContainsFunc(u.Groups, func(name string) bool { return all[name] == nil }) {
		return nil, true // a user with a missing group has no permissions
	}
	paths, complete := examplePaths(all.rulesOf(append([]string{u.Name}, u.Groups...)...))
	for _, path := range paths {
		if o, ok := all.overrideOf(u, path); ok && !hasOverride(found, o) {
			found = append(found, overrideAt{o, path})
		}
	}
	return found, complete
}

func hasOverride(list []overrideAt, o override) bool {
	return slices.ContainsFunc(list, func(at overrideAt) bool { return at.override == o })
}

// rightOf returns what a user may do at a path.
func (all userSet) rightOf(u rights.User, path string) rights.Right {
	u.JoinGroups(func(name string) *rights.User { return all[name] })
	if _, rule := u.May(rights.Read, path); rule != nil && u.MissingGroup() == "" {
		return rule.Right
	}
	return rights.None
}

// rightPhrases says what users with a right may do.
var rightPhrases = [...]string{rights.None: "may not read", rights.Read: "may only read", rights.Write: "may write"}

// orderEffects describes where a change makes one of the named user's groups start or stop overriding
// another. Each text is a sentence without its subject, the user's name.
func orderEffects(before, after userSet, name string) (effects []string) {
	old, _ := before.overridesOf(before[name])
	now, complete := after.overridesOf(after[name])
	for _, o := range now {
		if !hasOverride(old, o.override) {
			effects = append(effects, fmt.Sprintf("%s files such as %s: %s overrides %s",
				rightPhrases[o.later.right], o.path, o.later, o.earlier))
		}
	}
	for _, o := range old {
		if right := after.rightOf(*after[name], o.path); right > o.later.right && right == o.earlier.right {
			effects = append(effects, fmt.Sprintf("%s files such as %s: %s is no longer overridden by %s",
				rightPhrases[right], o.path, o.earlier, o.later))
		}
	}
	if !complete {
		effects = append(effects, "may have other permissions than expected: the globs of the groups overlap in too "+
			"many ways to compare them all (\"doozer can\" examines a path)")
	}
	return effects
}

// readConcerned returns the stored users and groups that the checks need for a change. It
// leaves out invalid files, which grant nothing.
func readConcerned(ctx context.Context, inv *subcmd.Invocation, changed []*rights.User) (userSet, error) {
	globs := []string{ctl.GroupMark + "*"}
	for _, u := range changed {
		if rights.IsGroup(u.Name) {
			globs = append(globs, "*") // read all users, since any of them may be in the group
		} else {
			globs = append(globs, u.Name)
		}
	}

	all := make(userSet)
	for _, glob := range globs {
		for f, err := range inv.Client.OneFile().Walk(ctx, rights.FilePath(glob)) {
			if err != nil {
				return nil, err
			}
			if u, err := parseUser(strings.TrimPrefix(f.Path, ctl.Users+"/"), f.Value, f.Rev); err == nil {
				all[u.Name] = u
			}
		}
	}
	return all, nil
}

// maxOrderWarnings limits the warnings about one change, and maxNamesShown the names in each.
const (
	maxOrderWarnings = 20
	maxNamesShown    = 5
)

// orderWarnings returns a warning for each case in which the changed users or groups make one group's
// rule start or stop overriding another group's rule. Each warning names the affected users.
func orderWarnings(before userSet, changed []*rights.User) (warnings []string) {
	after, names := before.withChanges(changed)
	concerned := make(map[string][]string) // the names of the affected users, by effect
	for _, name := range names {
		for _, effect := range orderEffects(before, after, name) {
			concerned[effect] = append(concerned[effect], name)
		}
	}

	for effect, names := range concerned {
		shown := strings.Join(names[:min(len(names), maxNamesShown)], ", ")
		if len(names) > maxNamesShown {
			shown += fmt.Sprintf(" and %d more", len(names)-maxNamesShown)
		}
		warnings = append(warnings, shown+" "+effect)
	}
	slices.Sort(warnings)
	return warnings
}

// saveAndWarn saves users or groups, unless that lifts a denial. It warns of the effects that the order
// of groups has.
func (c *userChange) saveAndWarn(ctx context.Context, changed ...*rights.User) error {
	before, err := readConcerned(ctx, c.inv, changed)
	if err != nil {
		return err
	}
	if after, names := before.withChanges(changed); !c.expose {
		if err := checkDenials(before, after, names); err != nil {
			return err
		}
	}

	for i, u := range changed {
		if err = c.save(ctx, u); err != nil {
			changed = changed[:i]
			break
		}
	}
	c.reportOrder(orderWarnings(before, changed))
	return err
}

func (c *userChange) reportOrder(warnings []string) {
	for _, warning := range warnings[:min(len(warnings), maxOrderWarnings)] {
		c.inv.Warn("%s", warning)
	}
	if more := len(warnings) - maxOrderWarnings; more > 0 {
		c.inv.Warn("and %d more of this kind", more)
	}
	if len(warnings) > 0 {
		c.inv.Report(`of a user's groups, the last one with a rule for a path decides. ` +
			`"doozer user join -at <place> <group> <name>" changes their order`)
	}
}
