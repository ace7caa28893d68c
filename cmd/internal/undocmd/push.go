package undocmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
)

// Push is an import or a copy with -delete or -unchanged-since. Like an undo, it shows its changes
// first, and then writes them in transactions.
type Push struct {
	undo.Merge           // the source's files, with undo.Unwritten in place of a revision, and their target
	Mark       undo.Mark // the label, stored with each write, by which undo recognizes the command's writes
	Copy       Copy

	Since  *int64 // replace and delete only files that have not changed after this revision
	DryRun bool

	OverwriteFlags string // the flags that allow overwriting, for an error message

	// CheckDeletions, if not nil, gets the files that would be deleted. An error refuses the push.
	CheckDeletions func(ctx context.Context, paths []string) error
}

// Push makes a directory match a source, and returns a revision at which it matches, or 0 for a dry run.
// It writes nothing if it knows beforehand that it cannot write everything.
func (cmd *Command) Push(ctx context.Context, push *Push) (int64, error) {
	cmd.paths = []string{push.Root}
	push.Overwrite = push.Overwrite || (push.Since != nil && !push.Keep)
	g, p, err := cmd.PlanMerge(ctx, &push.Merge)
	if err != nil {
		return 0, nothingWritten(err)
	}
	g.Deletes = countDeletions(p.Changes) > 0
	r := cmd.newRun(push.Mark, []*undo.Goal{g}, p.Changes)
	r.isPush = true

	if !push.DryRun {
		printOverview(cmd.Errs, p.Changes, "to create")
	} else if err := printDiffs(cmd.Out, p.Changes); err != nil {
		return 0, err
	}
	cmd.reportLeftOut(&p)
	if err := cmd.checkPush(ctx, push, g, &p); err != nil {
		return 0, nothingWritten(err)
	}
	// With -unchanged-since, a push replaces only the last push or the undo of that push, so there are no
	// authors to report.
	if push.Since == nil || push.DryRun {
		cmd.reportReplaced(ctx, g, p.Changes)
	}
	if !r.whole {
		cmd.report("this is not one transaction, but %d: clients see the states in between. Deletions come last, "+
			"unless a file is in the way. After an interruption, repeat the command", len(r.parts))
	}
	if push.DryRun {
		cmd.reportFollowers(ctx, p.Changes)
		cmd.reportTotals(g, p.Changes)
		return 0, nil
	}

	if r.whole && len(p.Changes) > 0 {
		if r.guard, err = newPushGuard(ctx, cmd.Client, push, g); err != nil {
			return 0, nothingWritten(err)
		}
	}
	if err := cmd.write(ctx, r); err != nil {
		return 0, err
	}
	if err := cmd.checkPushed(ctx, push, g, r.rev); err != nil {
		return 0, fmt.Errorf("%s written or deleted, but %w", filesText(r.done), err)
	}
	deleted := countDeletions(p.Changes)
	cmd.report("%s written, %d deleted", filesText(len(p.Changes)-deleted), deleted)
	if push.Since != nil && len(push.Files) == 0 && !push.Delete {
		return *push.Since, nil // no file was compared, so a later revision would hide changes from the next push
	}
	return r.rev, nil
}

// checkPush returns an error if a push cannot be complete, or would replace a file that it must not. A
// dry run needs neither -f nor write permission: it only reports that the real push would fail without
// them.
func (cmd *Command) checkPush(ctx context.Context, push *Push, g *undo.Goal, p *undo.Plan) error {
	if push.CheckDeletions != nil {
		deleted := filter(p.Changes, func(c undo.Change) bool { return !c.Want.Exists() })
		if err := push.CheckDeletions(ctx, pathsOf(deleted)); err != nil {
			return err
		}
	}
	if len(p.Blocked) > 0 {
		return blockedError(p)
	}
	if err := cmd.CheckPlannedCopy(ctx, push.Copy, p, push.DryRun); err != nil {
		return err
	}

	refusal, err := cmd.findRefusal(ctx, p, push.OverwriteFlags, push.DryRun)
	if push.DryRun {
		cmd.ReportFailure(refusal)
		refusal = nil
	}
	if err := cmp.Or(err, refusal); err != nil || push.Since == nil {
		return err
	}
	return cmd.checkSince(ctx, push, g, p.Changes)
}

// checkSince implements -unchanged-since. It returns an error if a file that the push would change
// differs from its state at revision push.Since. If no node keeps that revision, it also refuses to create a
// file, as a compare-and-set does: the file may have been deleted since.
//
// As an exception, an import may correct an earlier import that has been undone since. A copy may not,
// because its revision comes from a dry run that has not shown the undo.
func (cmd *Command) checkSince(ctx context.Context, push *Push, g *undo.Goal, changes []undo.Change) error {
	since := *push.Since
	if since > g.Now {
		return cli.Usagef("-unchanged-since %d: this cluster is only at revision %d, so the value is from another cluster",
			since, g.Now)
	}
	conflicts := filter(changes, func(c undo.Change) bool { return c.Is.Rev > since || !c.Is.Exists() })
	then := &undo.Goal{Root: g.Root, Is: g.Is}
	if since > 0 && len(conflicts) > 0 {
		err := then.GoBackTo(ctx, cmd.source(), since)
		if errors.Is(err, client.ErrTooLate) {
			return cmd.refuseUnknownChanges(since, g.Now, conflicts)
		}
		if err != nil {
			return err
		}
	}

	conflicts = filter(conflicts, func(c undo.Change) bool { return !c.Is.Equals(then.Want[c.Path]) })
	if len(conflicts) > 0 && since > 0 && push.Mark.Kind == undo.Import {
		undone := cmd.findCorrectedUndo(ctx, g, since, changes)
		conflicts = filter(conflicts, func(c undo.Change) bool {
			_, isUndone := slices.BinarySearch(undone, c.Path)
			return !isUndone
		})
	}
	if len(conflicts) == 0 {
		return nil
	}
	cmd.reportAuthors(ctx, "would replace", []*undo.Goal{then}, conflicts)
	cmd.report("make the same changes in the source, or overwrite them with -unchanged-since %d", g.Now)
	return refusalf(client.ErrRevMismatch, "changed since revision %d: %s",
		since, listText(pathsOf(conflicts), maxListed))
}

// findCorrectedUndo returns the sorted paths of the last import up to revision since, if that import was
// undone and the planned result differs from it in at least one of these files. It returns nil if the
// plan would only repeat the undone import.
func (cmd *Command) findCorrectedUndo(ctx context.Context, g *undo.Goal, since int64, planned []undo.Change) []string {
	undone := undo.FindUndoneImport(ctx, cmd.source(), g, since)
	if len(undone) == 0 {
		return nil
	}
	wanted, paths := maps.Clone(g.Is), pathsOf(undone)
	for _, c := range planned {
		wanted[c.Path] = c.Want
	}
	if !slices.ContainsFunc(undone, func(c undo.Change) bool { return !wanted[c.Path].Equals(c.Is) }) {
		cmd.report("the last import was undone for %s, and the source would repeat it", ListText(paths))
		return nil
	}
	cmd.report("the last import was undone for %s, and the source corrects it", ListText(paths))
	return paths
}

// refuseUnknownChanges returns the error for a push whose revision since no node keeps. Each of the conflicts
// is a file that was written after since, or is missing.
func (cmd *Command) refuseUnknownChanges(since, now int64, conflicts []undo.Change) error {
	written := pathsOf(filter(conflicts, func(c undo.Change) bool { return c.Is.Exists() }))
	missing := pathsOf(filter(conflicts, func(c undo.Change) bool { return !c.Is.Exists() }))
	var causes []string
	if len(written) > 0 {
		cmd.report("make the same changes in the source, or overwrite them with -unchanged-since %d", now)
		causes = append(causes, fmt.Sprintf("changed since revision %d: %s", since, ListText(written)))
	}
	if len(missing) > 0 {
		cmd.report("if the missing files are new, create them with -unchanged-since %d. To keep the revision recent, "+
			"also run this command on a schedule: a run without changes prints the present one", now)
		causes = append(causes, fmt.Sprintf("no node keeps revision %d, so these files may have been deleted since: %s",
			since, ListText(missing)))
	}
	return refusalf(client.ErrRevMismatch, "%s", strings.Join(causes, "; "))
}

// checkPushed returns an error unless the directory matches the source at rev, the revision that Push
// returns. Otherwise the next push with -unchanged-since rev would silently overwrite a write that
// another client has made during this push.
func (cmd *Command) checkPushed(ctx context.Context, push *Push, g *undo.Goal, rev int64) error {
	if rev == g.Now {
		return nil
	}
	is, err := cmd.ReadTree(ctx, g.Root, rev)
	if err != nil {
		return fmt.Errorf("the result cannot be read: %w", err)
	}
	left, err := push.Plan(is)
	if err != nil {
		return refusalf(client.ErrRevMismatch, "a file was written meanwhile, and stays: %v", err)
	}
	changed := append(pathsOf(left.Changes), left.Blocked...)
	if len(changed) > 0 {
		return refusalf(client.ErrRevMismatch, "these files have changed meanwhile, and differ from the source: %s",
			listText(changed, maxListed))
	}
	return nil
}

func filter(changes []undo.Change, keep func(undo.Change) bool) (kept []undo.Change) {
	for _, c := range changes {
		if keep(c) {
			kept = append(kept, c)
		}
	}
	return kept
}

func pathsOf(changes []undo.Change) (paths []string) {
	for _, c := range changes {
		paths = append(paths, c.Path)
	}
	return paths
}
