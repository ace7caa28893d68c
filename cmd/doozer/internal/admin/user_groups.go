package admin

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
)

// changeGroup adds users to a group, or removes them from it, and prints the group with its users.
func (c *userChange) changeGroup(ctx context.Context, group string, names []string, add bool) error {
	if !rights.IsGroup(group) {
		return cli.Usagef("%.80s is not the name of a group: group names begin with %s", group, ctl.GroupMark)
	}
	if add {
		if _, err := readUser(ctx, c.inv, group); err != nil {
			return err
		}
	}
	until, err := c.endOfMembership(ctx)
	if err != nil {
		return err
	}

	var changed []*rights.User // all users are validated before any is saved
	var notes []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		u, err := readUser(ctx, c.inv, name)
		if err != nil {
			return err
		}
		isIn, oldEnd, oldText := slices.Contains(u.Groups, group), u.Until[group], u.Text()
		switch {
		case isIn == add && oldEnd.Equal(until): // only -at can change the user
		case !add:
			u.Groups = slices.DeleteFunc(u.Groups, func(g string) bool { return g == group })
		case !isIn:
			u.Groups = append(u.Groups, group)
		case until.IsZero():
			notes = append(notes, "the membership of "+name+" had a TTL, and now has none")
		case oldEnd.IsZero():
			notes = append(notes, "the membership of "+name+" had no TTL, and now has one")
		}
		u.SetEnd(group, until)
		if c.place != 0 {
			if err := placeGroup(ctx, c.inv, u, oldText, group, c.place); err != nil {
				return err
			}
		}
		if bytes.Equal(oldText, u.Text()) {
			continue
		}
		if _, err := rights.Parse(name, u.Text()); err != nil {
			return validate.Error(name + ": " + err.Error())
		}
		changed = append(changed, u)
	}

	if err := c.saveChecked(ctx, changed...); err != nil {
		return err
	}
	for _, note := range notes {
		c.inv.Report("%s", note)
	}

	err = listUsers(ctx, c.inv, []string{group})
	if len(changed) > 0 && !add && errors.Is(err, client.ErrNoEnt) {
		return nil // the users have left a deleted group, so there is no group to print
	}
	return err
}

// endOfMembership returns the time at which -ttl ends, in whole seconds of the cluster's time. It is zero without
// that flag.
func (c *userChange) endOfMembership(ctx context.Context) (time.Time, error) {
	if c.ttl == 0 {
		return time.Time{}, nil
	}
	if err := ctl.CheckLifetime(c.ttl); err != nil {
		return time.Time{}, subcmd.UsageError(err.Error())
	}
	st, err := c.inv.Client.Status(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return st.Time.Add(c.ttl + time.Second - 1).Truncate(time.Second), nil
}

// checkUnused returns an error if a group has users, who could do nothing without it.
func (c *userChange) checkUnused(ctx context.Context, group string) error {
	users, err := readGroup(ctx, c.inv, group)
	if err != nil || len(users) == 1 {
		return err
	}
	var names []string
	for _, u := range users[1:] {
		names = append(names, u.Name)
	}
	return subcmd.Mismatchf(`%s has users, and a user whose group is missing loses all permissions. First type "doozer user leave %[1]s %s"`,
		group, strings.Join(names, " "))
}
