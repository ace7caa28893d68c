package undocmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// Move moves a file or a directory, and returns a revision that has all its writes, or 0 for a dry
// run. It writes nothing if it knows beforehand that it cannot move everything.
func (cmd *Command) Move(ctx context.Context, t *undo.Transfer, isDryRun bool) (int64, error) {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return 0, err
	}
	p, goals, err := t.Plan(ctx, cmd.meteredSource(), now)
	if err == nil {
		err = cmd.checkMove(ctx, t, &p, isDryRun)
	}
	if err != nil {
		return 0, nothingWritten(err)
	}
	r := cmd.newRun(t.Mark(), goals, p.Changes)

	cmd.paths = []string{t.From, t.To}
	cmd.reportLeftOut(&p)
	if !r.whole {
		cmd.report("this is not one transaction, but %d: clients see some files moved, and others not yet. "+
			"After an interruption, repeat the command", len(r.parts))
	}
	cmd.reportSettingsAt(ctx, t.From)
	if isDryRun {
		cmd.reportFollowers(ctx, p.Changes)
		return 0, cmd.previewMove(goals[0], p.Changes)
	}

	if err := cmd.write(ctx, r); err != nil {
		return 0, err
	}
	if err := cmd.checkMoved(ctx, t.From, r.rev); err != nil {
		return 0, fmt.Errorf("%s moved, but %w", filesText(r.done), err)
	}
	cmd.report("%s moved", filesText(r.done))
	return r.rev, nil
}

// checkMove returns an error if a file of the plan cannot move. A dry run needs neither -f nor write
// permission: it only reports that the real move would fail without them.
func (cmd *Command) checkMove(ctx context.Context, t *undo.Transfer, p *undo.Plan, isDryRun bool) error {
	if len(p.Blocked) > 0 {
		return blockedError(p)
	}
	if len(p.Changes) == 0 || p.Changes[0].Path != t.To {
		if _, err := cmd.NoteHiddenFiles(ctx, t.From); err != nil {
			return err
		}
	}

	var refusal error
	if len(p.Conflicts) > 0 {
		refusal = refusalf(client.ErrRevMismatch,
			"%s is there already with another value (-f overwrites it)", p.Conflicts[0])
	} else if denied, err := findDenied(ctx, cmd.Client, p.Changes, isDryRun); err != nil {
		return err
	} else if denied != "" {
		refusal = deniedError(denied)
	} else if !t.Expose {
		refusal = cmd.CheckExposure(ctx, t.From, t.Pairs(p.Changes))
	}
	if isDryRun {
		cmd.ReportFailure(refusal)
		return nil
	}
	return refusal
}

// previewMove prints the write and the deletion of each file.
func (cmd *Command) previewMove(target *undo.Goal, moves []undo.Change) error {
	var changes []undo.Change
	for _, c := range moves {
		changes = append(changes, c, *c.MovesFrom)
	}
	err := printDiffs(cmd.Out, changes)
	cmd.reportTotals(target, changes)
	return err
}

// reportSettingsAt prints the quotas and the users' rules that are set at or below a path, because they do
// not move with the files. A restricted user sees only some quotas, and no rules. Errors are ignored.
func (cmd *Command) reportSettingsAt(ctx context.Context, path string) {
	var quotas, rules []string
	st, err := cmd.Client.Status(ctx)
	if err != nil {
		return
	}
	for _, q := range st.Quotas {
		if undo.Contains(path, q.Dir) {
			quotas = append(quotas, q.Dir)
		}
	}
	var users []*rights.User
	if st.Rights == proto.RightsAdmin { // the audit log would record the attempt of another user
		users, _ = readUsers(ctx, cmd.Client)
	}
	for _, u := range users {
		for _, rule := range u.Rules {
			if undo.Contains(path, undo.PathOf(rule.Glob.String())) {
				rules = append(rules, fmt.Sprintf("%s %q", u.Name, rule))
			}
		}
	}

	if len(quotas) > 0 {
		cmd.report("these quotas stay at the old path: %s", listText(quotas, maxListed))
	}
	if len(rules) > 0 {
		cmd.report("these rules of users stay at the old path: %s", listText(rules, maxListed))
	}
}

// checkMoved returns an error if the source of a move still has files at revision rev, apart from the
// files of sessions.
func (cmd *Command) checkMoved(ctx context.Context, from string, rev int64) error {
	left, err := cmd.ReadTree(ctx, from, rev)
	if err != nil {
		return fmt.Errorf("the result cannot be read: %w", err)
	}
	maps.DeleteFunc(left, func(_ string, f undo.File) bool { return f.Session != "" })
	if len(left) > 0 {
		return refusalf(client.ErrRevMismatch, "these files or their targets were written meanwhile, and stay until "+
			"you repeat the command: %s", listText(slices.Sorted(maps.Keys(left)), maxListed))
	}
	return nil
}
