package undocmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// Push is an import or a copy that is planned, shown and written like an undo.
type Push struct {
	Dir   string
	Files undo.Tree // of the source, below Dir, with the revision undo.Unwritten

	Delete    bool   // delete the files that the source lacks
	Overwrite bool   // replace other values
	Keep      bool   // leave other values as they are
	Since     *int64 // replace and delete only files that have not changed after this revision
	DryRun    bool

	OverwriteFlags string // the flags that let it replace other values, for a message

	// CheckDeletions, if not nil, gets the files that would be deleted. An error refuses the push.
	CheckDeletions func(ctx context.Context, paths []string) error
}

// Push makes a directory have the files of a source, and returns a revision at which it has them,
// or 0 for a dry run. It writes nothing if it knows beforehand that it cannot write everything.
func (cmd *Command) Push(ctx context.Context, push *Push) (int64, error) {
	cmd.paths, cmd.dryRun, cmd.Again = []string{push.Dir}, push.DryRun, "the same command"
	g := &undo.Goal{Root: push.Dir, IsImport: true}
	goals := []*undo.Goal{g}
	p, err := cmd.planPush(ctx, push, g)
	if err != nil {
		return 0, nothingWritten(err)
	}
	format, err := ReadFormat(ctx, cmd.Client)
	if err != nil {
		return 0, nothingWritten(err)
	}
	a := &applier{client: cmd.Client, limits: undo.LimitsOf(format), isPush: true, rev: g.Now}
	parts := undo.Split(p.Changes, a.limits)
	a.whole = len(parts) == 1

	if !push.DryRun {
		printOverview(cmd.Errs, p.Changes, "to create")
	} else if err := printDiffs(cmd.Out, p.Changes); err != nil {
		return 0, err
	}
	cmd.reportLeftOut(&p)
	if err := cmd.checkPush(ctx, push, g, &p); err != nil {
		return 0, nothingWritten(err)
	}
	if push.Since == nil || push.DryRun { // otherwise it replaces only the last push, or the undo that it corrects
		cmd.reportAuthors(ctx, "replaces", goals, filter(p.Changes, func(c undo.Change) bool { return c.Is.Exists() }))
	}
	if !a.whole {
		cmd.report("this is not one transaction, but %d: clients see the states in between. Deletions come last, "+
			"unless a file is in the way. After an interruption, repeat the command", len(parts))
	}

	deleted := len(filter(p.Changes, func(c undo.Change) bool { return !c.Was.Exists() }))
	written := filesText(len(p.Changes) - deleted)
	switch {
	case push.DryRun:
		cmd.report("%s to write, %d to delete, as of revision %d", written, deleted, g.Now)
		return 0, nil
	case !a.whole:
		err = cmd.applyInParts(ctx, a, parts, len(p.Changes), format)
	case len(p.Changes) > 0:
		if a.guard, err = newPushGuard(ctx, cmd.Client, push, g, format); err == nil {
			err = a.applyAll(ctx, parts, func() {})
		}
	}
	if err != nil {
		return 0, cmd.explainStop(err, a, &p, goals)
	}
	if err := cmd.checkPushed(ctx, push, g, a); err != nil {
		return 0, fmt.Errorf("%s written or deleted, but %w", filesText(a.done), err)
	}
	if a.whole && len(p.Changes) > 0 && push.Dir == "/" { // for which undo needs a revision
		cmd.report("to take this back: %s", cmd.undoTo(g.Now))
	}
	cmd.report("%s written, %d deleted", written, deleted)
	return a.rev, nil
}

// planPush fills in the goal of a push, and returns its plan.
func (cmd *Command) planPush(ctx context.Context, push *Push, g *undo.Goal) (p undo.Plan, err error) {
	limited, err := hasRules(ctx, cmd.Client)
	if err == nil {
		err = cmd.readNow(ctx, g)
	}
	if err != nil {
		return p, err
	}
	if len(g.Is) == 0 {
		for dir := range undo.DirsAbove(push.Dir) {
			_, rev, _ := cmd.Client.Stat(ctx, dir) // after an error, the first write finds out
			if rev > 0 {
				return p, fmt.Errorf("%s: %w", dir, client.ErrNotDir)
			}
		}
	}

	g.Was = push.result(g.Is)
	for path := range g.Was {
		for dir := range undo.DirsAbove(path) {
			switch {
			case !g.Was[dir].Exists():
			case g.Is[dir].Exists():
				return p, fmt.Errorf("%s: %s: %w", path, dir, client.ErrNotDir)
			default:
				return p, fmt.Errorf("%s: %w", dir, client.ErrIsDir)
			}
		}
	}
	return cmd.makePlan(ctx, []*undo.Goal{g}, limited)
}

// result returns the state of a directory after the push. Files of sessions in the source, as in an
// export, are neither written nor deleted.
func (push *Push) result(is undo.Tree) undo.Tree {
	t := make(undo.Tree)
	if !push.Delete {
		maps.Copy(t, is)
	}
	for path, f := range push.Files {
		if is[path].Exists() && (push.Keep || f.Session != "") {
			f = is[path]
		}
		t[path] = f
	}
	return t
}

// checkPush returns an error if a push cannot be complete, or would replace a file that it must not.
func (cmd *Command) checkPush(ctx context.Context, push *Push, g *undo.Goal, p *undo.Plan) error {
	if push.CheckDeletions != nil {
		deleted := filter(p.Changes, func(c undo.Change) bool { return !c.Was.Exists() })
		if err := push.CheckDeletions(ctx, pathsOf(deleted)); err != nil {
			return err
		}
	}

	switch {
	case len(p.Blocked) > 0:
		return refusalf(client.ErrRevMismatch, "a file of a session is in the way of %s", p.Blocked[0])
	case len(p.ReadOnly) > 0:
		return refusalf(client.ErrPermission, "this user may not write %s", p.ReadOnly[0])
	case push.Since != nil:
		return cmd.checkSince(ctx, *push.Since, g, p.Changes)
	}

	replaced := filter(p.Changes, func(c undo.Change) bool { return c.Is.Exists() && c.Was.Exists() })
	if len(replaced) == 0 || push.Overwrite || push.DryRun {
		return nil
	}
	return refusalf(client.ErrRevMismatch,
		"%s there already with another value, as %s (-n keeps them, %s overwrites them)",
		cli.Plural(len(replaced), "file is", "files are"), replaced[0].Path, push.OverwriteFlags)
}

// checkSince returns an error if the file of a change was written, created or deleted after a
// revision, and is not again as it was then. The undo of a push does not stop its correction.
func (cmd *Command) checkSince(ctx context.Context, since int64, g *undo.Goal, changes []undo.Change) error {
	if since > g.Now {
		return cli.Usagef("-unchanged-since %d: this cluster is at revision %d, so that is one of another cluster",
			since, g.Now)
	}
	conflicts := filter(changes, func(c undo.Change) bool { return c.Is.Rev > since || !c.Is.Exists() })
	then := &undo.Goal{Root: g.Root, Is: g.Is}
	if since > 0 && len(conflicts) > 0 {
		err := then.GoBackTo(ctx, cmd.source(), since)
		if errors.Is(err, client.ErrTooLate) {
			then.Was, err = cmd.findDeleted(ctx, since, g, conflicts)
		}
		if err != nil {
			return err
		}
	}

	conflicts = filter(conflicts, func(c undo.Change) bool { return !c.Is.Equals(then.Was[c.Path]) })
	if len(conflicts) > 0 && since > 0 {
		undone := cmd.findCorrectedUndo(ctx, g, since, then.Was)
		conflicts = filter(conflicts, func(c undo.Change) bool { return !undone[c.Path] })
	}
	if len(conflicts) == 0 {
		return nil
	}
	cmd.reportAuthors(ctx, "would replace", []*undo.Goal{then}, conflicts)
	cmd.report("make the same changes in the source, or overwrite them with -unchanged-since %d", g.Now)
	return refusalf(client.ErrRevMismatch, "changed since revision %d: %s",
		since, listText(pathsOf(conflicts), maxListed))
}

// findDeleted stands in for the state of a revision that no node keeps. It returns the missing files
// among sorted changes whose later deletion a node still knows, without values.
func (cmd *Command) findDeleted(ctx context.Context, since int64, g *undo.Goal, all []undo.Change) (undo.Tree, error) {
	created := pathsOf(filter(all, func(c undo.Change) bool { return !c.Is.Exists() }))
	if len(created) == 0 {
		return nil, nil
	}
	cmd.report("no node keeps revision %d, so a file that was deleted long ago counts as new", since)

	deleted := make(undo.Tree)
	for wanted := (proto.LogFilter{From: since + 1, To: g.Now, Clients: true}); ; {
		page, err := cmd.Client.Log(ctx, g.Root, wanted)
		if errors.Is(err, client.ErrUnknownVerb) {
			return cmd.findDeletedWithoutLog(ctx, since, created)
		}
		if err != nil {
			return nil, err
		}
		for _, c := range page.Changes {
			if _, isCreated := slices.BinarySearch(created, c.Path); isCreated {
				deleted[c.Path] = undo.File{Rev: since}
			}
		}
		if !page.More {
			return deleted, nil
		}
		wanted = wanted.After(page)
	}
}

// findDeletedWithoutLog is findDeleted for a node of release 1.1.0, which reads its journal once
// for each path.
func (cmd *Command) findDeletedWithoutLog(ctx context.Context, since int64, paths []string) (undo.Tree, error) {
	deleted := make(undo.Tree)
	for _, path := range paths {
		last, err := cmd.Client.LastChange(ctx, path)
		if err != nil && !isAny(err, client.ErrNoEnt, client.ErrTooLate) {
			return nil, err
		}
		if last > since {
			deleted[path] = undo.File{Rev: since}
		}
	}
	return deleted, nil
}

// checkPushed returns an error unless the directory is as the source says at the revision that Push
// returns. The next push relies on that: it would overwrite a write that came during this one.
func (cmd *Command) checkPushed(ctx context.Context, push *Push, g *undo.Goal, a *applier) error {
	if a.rev == g.Now {
		return nil
	}
	is, err := cmd.ReadTree(ctx, g.Root, a.rev)
	if err != nil {
		return fmt.Errorf("the result cannot be read: %w", err)
	}
	left := undo.Compare(is, push.result(is))
	changed := append(pathsOf(left.Changes), left.Blocked...)
	if len(changed) > 0 {
		return refusalf(client.ErrRevMismatch, "these have changed meanwhile, and stay: %s",
			listText(changed, maxListed))
	}
	return nil
}

func filter(changes []undo.Change, keep func(undo.Change) bool) []undo.Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c undo.Change) bool { return !keep(c) })
}

func pathsOf(changes []undo.Change) (paths []string) {
	for _, c := range changes {
		paths = append(paths, c.Path)
	}
	return paths
}
