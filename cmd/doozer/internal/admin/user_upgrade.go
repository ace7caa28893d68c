package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/rights"
)

// This file has "doozer user upgrade" and "doozer user downgrade", which convert the files of users between two
// formats: see rights.FileFormat. Both print each permission that changes, and ask.

// conversion is the plan of such a command.
type conversion struct {
	files   []*rights.User // the new files, with the users before the groups
	effects []effect
}

// effect is a change of the permissions of one user or group, and its JSON object.
type effect struct {
	User   string `json:"user"`
	Text   string `json:"text"`
	Path   string `json:"path,omitempty"` // an example of the paths for which the two rules decide
	Before ruling `json:"before,omitzero"`
	After  ruling `json:"after,omitzero"`
}

func (p *conversion) note(u *rights.User, text string) {
	p.effects = append(p.effects, effect{User: u.Name, Text: text})
}

// noteOrder adds the effects of the value that u.AddsUp has just got.
func (p *conversion) noteOrder(all userSet, u *rights.User) {
	found, complete := all.orderDifferences(u)
	for _, d := range found {
		e := effect{User: u.Name, Path: d.path, Before: d.ordered, After: d.added}
		if !u.AddsUp {
			e.Before, e.After = e.After, e.Before
		}
		e.Text = fmt.Sprintf("%s becomes %s for files such as %s: %s decides instead of %s",
			e.Before.Right, e.After.Right, e.Path, e.After, e.Before)
		if len(d.after) > 0 {
			e.Text += ", after the end of " + strings.Join(d.after, ", ")
		}
		p.effects = append(p.effects, e)
	}
	if !complete {
		p.note(u, "further permissions may change: the globs overlap in too many ways to compare them all")
	}
}

// planUpgrade lets the groups of the named users add up, if those depend on their order.
func planUpgrade(all userSet, names []string) (p conversion) {
	check := newOrderCheck(all)
	for _, name := range names {
		if check.keepsOrder(name) {
			u := *all[name]
			u.AddsUp = true
			p.files = append(p.files, &u)
			p.noteOrder(all, &u)
		}
	}
	return p
}

// planDowngrade removes each line of the newer format. A membership with a TTL ends, or it would last forever.
func planDowngrade(all userSet) (p conversion) {
	var groups []*rights.User
	for _, name := range slices.Sorted(maps.Keys(all)) {
		old := all[name]
		if !old.NeedsNewFormat() {
			continue
		}
		u := old.At(time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC))
		u.AddsUp, u.Monitor = false, false
		for _, group := range slices.Sorted(maps.Keys(old.Until)) {
			p.note(u, "leaves "+group+" now, because that membership has a TTL")
		}
		if old.Monitor {
			p.note(u, "loses the permission monitor")
		}
		if old.AddsUp {
			p.noteOrder(all, u)
		}
		if rights.IsGroup(name) {
			groups = append(groups, u)
		} else {
			p.files = append(p.files, u)
		}
	}
	p.files = append(p.files, groups...) // the writes of the users require unchanged groups
	return p
}

func (c *userChange) upgrade(ctx context.Context, names []string) error {
	for _, name := range names {
		if rights.IsGroup(name) {
			return cli.Usagef("%.80s is a group: name users, or none for all", name)
		}
		if _, err := readUser(ctx, c.inv, name); err != nil {
			return err
		}
	}
	all, err := readMatching(ctx, c.inv, "*")
	if err != nil {
		return err
	}
	if len(names) == 0 {
		names = slices.Collect(maps.Keys(all))
	}
	return c.convert(ctx, "upgrade", all, planUpgrade(all, slices.Compact(slices.Sorted(slices.Values(names)))))
}

func (c *userChange) downgrade(ctx context.Context) error {
	all, err := readMatching(ctx, c.inv, "*")
	if err != nil {
		return err
	}
	return c.convert(ctx, "downgrade", all, planDowngrade(all))
}

// convert prints a plan, asks if it has effects, and carries it out. A write fails if its user or one of the user's
// groups is no longer as in all, so that only the printed effects happen.
func (c *userChange) convert(ctx context.Context, verb string, all userSet, p conversion) error {
	for _, e := range p.effects {
		if err := c.inv.PrintLine(e, "%s: %s", e.User, e.Text); err != nil {
			return err
		}
	}
	if err := c.inv.Out.Flush(); err != nil {
		return err
	}
	count := cli.Plural(len(p.files), "user or group", "users or groups")
	if verb == "upgrade" {
		count = cli.Plural(len(p.files), "user", "users")
	}
	switch {
	case len(p.files) == 0:
		c.inv.Report("there is nothing to %s", verb)
		return nil
	case c.isDryRun:
		c.inv.Report("would %s %s", verb, count)
		return nil
	case c.inv.Force || len(p.effects) == 0:
	case !cli.IsTerminal(c.inv.In):
		return cli.Usagef("standard input is not a terminal, so user %s cannot ask: -f confirms these changes", verb)
	default:
		if err := c.inv.Confirm(ctx, "Change these permissions?", "nothing was changed"); err != nil {
			return err
		}
	}

	for i, u := range p.files {
		if err := c.save(ctx, u, all.unchangedGroups(u)); err != nil {
			return fmt.Errorf("%sd %d of %s: %w", verb, i, count, err)
		}
	}
	c.inv.Report("%sd %s", verb, count)
	return nil
}
