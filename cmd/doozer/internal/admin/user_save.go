package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/lazy"
)

// This file writes the files of users and groups. What the change of a user means depends on its groups, so its write
// has the condition that those are unchanged. No condition can cover all users, so the change of a group looks at
// them again afterwards.

// maxPlans is how often a command checks its change again, because a group has changed.
const maxPlans = 50

var errGroupChanged = subcmd.Mismatchf("a group has changed meanwhile: repeat the command")

// readConcerned returns all groups, and the stored users that a change concerns. It leaves out invalid files, which
// grant nothing.
func readConcerned(ctx context.Context, inv *subcmd.Invocation, changed []*rights.User) (userSet, error) {
	globs := []string{ctl.GroupMark + "*"}
	for _, u := range changed {
		if rights.IsGroup(u.Name) {
			return readMatching(ctx, inv, "*") // any user may be in the group
		}
		globs = append(globs, u.Name)
	}
	return readMatching(ctx, inv, globs...)
}

// readMatching returns the valid users and groups whose names match a glob.
func readMatching(ctx context.Context, inv *subcmd.Invocation, globs ...string) (userSet, error) {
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

// saveChecked saves some users or one group, unless that lifts a denial.
func (c *userChange) saveChecked(ctx context.Context, changed ...*rights.User) (err error) {
	for plans := 0; len(changed) > 0; plans++ {
		if changed, err = c.trySaving(ctx, changed); err != nil && (!errors.Is(err, errGroupChanged) || plans >= maxPlans) {
			return err
		}
	}
	return nil
}

// trySaving is one attempt of saveChecked. It returns the users or groups that are not saved yet.
func (c *userChange) trySaving(ctx context.Context, changed []*rights.User) (left []*rights.User, _ error) {
	before, err := readConcerned(ctx, c.inv, changed)
	if err != nil {
		return changed, err
	}
	after, concerned, marked := before.withAddingUp(changed)
	if !c.expose {
		if err := checkDenials(before, after, concerned); err != nil {
			return changed, err
		}
	}

	if group := changed[0]; rights.IsGroup(group.Name) {
		for _, name := range marked { // with the present rules of the group, this changes no permission
			if err := c.save(ctx, after[name], before.unchangedGroups(after[name])); err != nil {
				return changed, err
			}
		}
		if err := c.save(ctx, group, nil); err != nil {
			return changed, err
		}
		if err := c.markLateUsers(ctx, before.find(group.Name), group); err != nil {
			return nil, fmt.Errorf(`%s was changed, but the groups of a user may not add up: see "doozer user upgrade": %w`,
				group.Name, err)
		}
		return nil, nil
	}

	for i, u := range changed {
		if err := c.save(ctx, after[u.Name], before.unchangedGroups(u)); err != nil {
			return changed[i:], err
		}
	}
	return nil, nil
}

// markLateUsers follows the change of a group from old to now. It records that the groups add up for the users
// that other administrators have changed at the same time, by the old rules.
func (c *userChange) markLateUsers(ctx context.Context, old, now *rights.User) error {
	all, err := readMatching(ctx, c.inv, "*")
	if err != nil {
		return err
	}
	all[old.Name] = old
	after, _, marked := all.withAddingUp([]*rights.User{now})
	for _, name := range marked {
		if err := c.save(ctx, after[name], nil); err != nil {
			return err
		}
	}
	return nil
}

// unchangedGroups returns the condition that the groups of a user are as in the set, or nil if there is only one.
func (all userSet) unchangedGroups(u *rights.User) *client.Txn {
	if len(u.Groups) < 2 {
		return nil
	}
	t := new(client.Txn)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(u.Groups))) {
		if group := all[name]; group != nil {
			t.Check(rights.FilePath(name), group.Rev)
		}
	}
	return t
}

// unreadLine matches the error of a node that cannot parse the file of a user.
var unreadLine = lazy.Regexp(`\bline \d+: .* is not `)

// save writes the file of a user, unless it has changed since it was read. A new user has the revision
// client.Missing. conditions may be nil. If one of them fails, the error is errGroupChanged.
func (c *userChange) save(ctx context.Context, u *rights.User, conditions *client.Txn) (err error) {
	path, text, w := rights.FilePath(u.Name), u.Text(), c.inv.Writer()
	if _, err := rights.Parse(u.Name, text); err != nil {
		return validate.Error(u.Name + ": " + err.Error())
	}

	// Find out an unknown outcome, or a new secret might be lost.
	if conditions == nil {
		if _, err = w.Set(ctx, path, u.Rev, text); errors.Is(err, client.ErrOutcomeUnknown) {
			_, err = w.Settle(ctx, path, u.Rev, text)
		}
	} else if _, err = w.Commit(ctx, conditions.Set(path, u.Rev, text)); errors.Is(err, client.ErrOutcomeUnknown) {
		_, err = w.SettleCommit(ctx, conditions, path)
	}

	switch step, hasStep := client.FailedStep(err); {
	case err == nil, errors.Is(err, client.ErrOutcomeUnknown):
		return err // an unknown outcome can also match ErrRevMismatch, although the write may have happened
	case conditions != nil && hasStep && step < conditions.Len()-1 && errors.Is(err, client.ErrRevMismatch):
		return errGroupChanged
	case u.NeedsNewFormat() && unreadLine().MatchString(err.Error()):
		return fmt.Errorf("the node runs a release that cannot read the new permissions of %s: upgrade the nodes first", u.Name)
	}
	return changedMeanwhile(u.Name, err)
}

// changedMeanwhile turns a revision mismatch into an error that says that another administrator has
// changed the named user. It returns other errors unchanged.
func changedMeanwhile(name string, err error) error {
	if errors.Is(err, client.ErrRevMismatch) {
		return subcmd.Mismatchf("another administrator has just changed %s: look at the user again, and repeat the command",
			name)
	}
	return err
}
