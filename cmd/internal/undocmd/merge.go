package undocmd

import (
	"context"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
)

// PlanMerge reads the present files at the target of an import or a copy. It returns them in g.Is, and
// the changes to make in p. Its errors include those of undo.Merge.Plan.
func (cmd *Command) PlanMerge(ctx context.Context, m *undo.Merge) (g *undo.Goal, p undo.Plan, err error) {
	g = &undo.Goal{Root: m.Root}
	err = cmd.readNow(ctx, g)
	if err == nil && len(g.Is) == 0 && g.Now > 0 {
		err = undo.CheckParents(ctx, cmd.source(), m.Root, g.Now)
	}
	if err == nil {
		p, err = m.Plan(g.Is)
	}
	return g, p, err
}

// Preview prints the dry run of a plain import or copy, and says if the real run would fail. A push has
// its own dry run.
func (cmd *Command) Preview(ctx context.Context, g *undo.Goal, p *undo.Plan) error {
	if err := printDiffs(cmd.Out, p.Changes); err != nil {
		return err
	}
	refusal, err := cmd.findRefusal(ctx, p, "-f", true)
	if err != nil {
		return err
	}
	cmd.WarnOfExpiry(p)
	cmd.ReportFailure(refusal)
	cmd.reportReplaced(ctx, g, p.Changes)
	cmd.reportTotals(g, p.Changes)
	return nil
}

// findRefusal returns the error with which a plan would fail, because the user lacks a permission or has
// not allowed overwriting. It returns nil if the plan can run.
func (cmd *Command) findRefusal(ctx context.Context, p *undo.Plan, flags string, isDryRun bool) (refusal, err error) {
	denied, err := findDenied(ctx, cmd.Client, p.Changes, isDryRun)
	if denied != "" {
		return deniedError(denied), nil
	}
	return ConflictError(p, flags), err
}

// ConflictError returns an error if a plan would replace values although overwriting is off. flags names
// the flags that turn it on, for the message.
func ConflictError(p *undo.Plan, flags string) error {
	if len(p.Conflicts) == 0 {
		return nil
	}
	return refusalf(client.ErrRevMismatch,
		"%s there already with another value, such as %s (-n keeps them, %s overwrites them)",
		cli.Plural(len(p.Conflicts), "file is", "files are"), p.Conflicts[0], flags)
}

func blockedError(p *undo.Plan) error {
	return refusalf(client.ErrRevMismatch, "a file of a session is in the way of %s", p.Blocked[0])
}

// reportReplaced prints the authors of the existing files that the changes overwrite or delete.
func (cmd *Command) reportReplaced(ctx context.Context, g *undo.Goal, changes []undo.Change) {
	cmd.reportAuthors(ctx, "replaces", []*undo.Goal{g}, filter(changes, func(c undo.Change) bool { return c.Is.Exists() }))
}

// reportTotals prints the last line of a dry run, with the revision to pass to -unchanged-since.
func (cmd *Command) reportTotals(g *undo.Goal, changes []undo.Change) {
	deleted := countDeletions(changes)
	cmd.report("%s to write, %d to delete, as of revision %d", filesText(len(changes)-deleted), deleted, g.Now)
}
