// Package undocmd runs the plans of package undo for the command lines: it reads through a client,
// shows the difference, asks, and writes. "doozer undo" takes the wanted state from the cluster,
// "doozer-backup undo" from a backup or a snapshot, and "doozer import", "cp" and "mv" from their
// source. "doozer diff" only shows a difference.
package undocmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/undo"
)

// Options are the flags that both programs have for undo.
type Options struct {
	users, quotas bool
	keepChanged   bool
	dryRun        bool
}

// AddFlags adds the flags.
func (o *Options) AddFlags(fs *flag.FlagSet) {
	fs.BoolVar(&o.users, "users", false, "also roll back all users and groups")
	fs.BoolVar(&o.quotas, "quotas", false, "also roll back the quotas at and below the paths")
	fs.BoolVar(&o.keepChanged, "keep-changed", false, "skip files that change meanwhile, and write the others")
	fs.BoolVar(&o.dryRun, "dry-run", false, "print the whole diff, and write nothing")
}

// Writes reports whether the command is to write, and so has to ask first.
func (o *Options) Writes() bool { return !o.dryRun }

// CheckPaths returns an error if a path cannot be brought back, or contains another one. Each must
// be a valid path or glob. hasMoment says whether the user has named the state to go back to.
func (o *Options) CheckPaths(paths []string, hasMoment bool) error {
	if !hasMoment && (o.users || o.quotas) {
		return cli.UsageError("-users and -quotas need the time to go back to, as in -at 10m")
	}
	for i, path := range paths {
		switch {
		case undo.PathOf(path) == "/" && !hasMoment:
			return cli.UsageError("the whole tree needs the time to go back to, as in: undo -at 10m /")
		case ctl.Contains(path) && !undo.Contains(ctl.Users, path) && !undo.Contains(ctl.Quotas, path):
			return cli.UsageError(path + ": the cluster keeps " + ctl.Dir + " for itself")
		}
		for _, other := range paths[:i] {
			if undo.Overlap(path, other) {
				return cli.Usagef("%s and %s have files in common: name one of them", other, path)
			}
		}
	}
	return nil
}

// Roots returns the paths, and those of the users and quotas that were asked for.
func (o *Options) Roots(paths []string) []string {
	roots := slices.Clone(paths)
	add := func(root string) {
		if !slices.ContainsFunc(roots, func(other string) bool { return undo.Selector(other)(root) }) {
			roots = append(slices.DeleteFunc(roots, undo.Selector(root)), root)
		}
	}

	for _, path := range paths {
		if o.quotas && !ctl.Contains(path) {
			add(ctl.Quotas + strings.TrimSuffix(path, "/"))
		}
	}
	if o.users {
		add(ctl.Users)
	}
	return roots
}

// Command is one run of undo. Its methods return a revision that has all of its writes, or 0 if
// there was nothing to write. They return an error unless all files are as they were, except for
// those of sessions.
type Command struct {
	Options
	Client  *client.Client
	User    string    // the name with which Client has logged in, if any
	Program string    // its name, for messages
	Out     io.Writer // for the difference of a dry run
	Errs    io.Writer // for people
	Moment  string    // the time to go back to, as it was understood; "": there is none
	Again   string    // for BackToSaved and TakeBackMistake: the command line that continues them

	History *history.Nodes // for the past that the node of Client lacks; may be nil

	// Confirm asks a question, and returns an error unless the answer is yes. nil: do not ask.
	Confirm func(ctx context.Context, question string) error

	paths []string // as the user has named them
	begun int64    // of the undo that this one continues; 0: none
}

// TakeBackLastChange brings each path back to what it was before its last change.
func (cmd *Command) TakeBackLastChange(ctx context.Context, paths []string) (int64, error) {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return 0, err
	}
	cmd.paths = paths
	var goals []*undo.Goal
	for _, path := range paths {
		g, err := undo.BeforeLastChange(ctx, cmd.source(), path, now, cmd.User)
		if err != nil {
			return 0, explainRefusal(err, path)
		}
		for _, remark := range g.Remarks {
			cmd.report("%s", remark)
		}
		cmd.begun = cmp.Or(g.Begun, cmd.begun)
		goals = append(goals, g)
	}
	if c, found := undo.FindHalfMove(goals); found && cmd.begun == 0 {
		return 0, cli.Usagef("%s was moved there, and this would only delete it. To move it back: doozer undo -change %d /",
			c.Path, c.Is.Rev)
	}
	return cmd.reachGoals(ctx, goals)
}

// TakeBackMistake takes back some changes of the paths, and keeps all others.
func (cmd *Command) TakeBackMistake(ctx context.Context, paths []string, m undo.Mistake) (int64, error) {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return 0, err
	}
	cmd.paths = paths
	var goals []*undo.Goal
	for _, root := range cmd.Roots(paths) {
		g, err := undo.WithoutMistake(ctx, cmd.source(), root, now, m)
		if errors.Is(err, undo.ErrNoMistake) {
			continue
		}
		if err != nil {
			return 0, explainRefusal(err, root)
		}
		for _, remark := range g.Remarks {
			cmd.report("%s", remark)
		}
		goals = append(goals, g)
	}

	if len(goals) == 0 {
		return 0, refusalf(client.ErrNoEnt, "%s: %v (doozer log lists them)", strings.Join(paths, ", "), undo.ErrNoMistake)
	}
	return cmd.reachGoals(ctx, goals)
}

func (cmd *Command) source() undo.Source {
	if cmd.History == nil {
		return source{cmd.Client}
	}
	return clusterSource{source{cmd.Client}, cmd.History}
}

// explainRefusal gives an error of the planner its exit status, and says what to type.
func explainRefusal(err error, root string) error {
	switch {
	case errors.Is(err, undo.ErrNoFile):
		return refusalf(client.ErrNoEnt, "%v", err)
	case errors.Is(err, undo.ErrNoChange):
		return refusalf(client.ErrTooLate, "%v. Nothing was written: name a time, as in doozer undo -at 1h %s",
			err, undo.Quote(root))
	case errors.As(err, new(undo.MissingLogError)):
		return nothingWritten(refusalf(client.ErrTooLate, "%v", err))
	case errors.As(err, new(*undo.SessionError)):
		return nothingWritten(cli.UsageError(err.Error()))
	}
	return err
}

// BackToRev brings paths back to what they were at a revision of the cluster.
func (cmd *Command) BackToRev(ctx context.Context, paths []string, rev int64) (int64, error) {
	return cmd.backTo(ctx, paths, func(g *undo.Goal) error { return g.GoBackTo(ctx, cmd.source(), rev) })
}

// BackToSaved brings paths back to a state from outside of the cluster. saved returns the files of
// one of the Roots, or why they must not replace the present ones.
func (cmd *Command) BackToSaved(
	ctx context.Context,
	paths []string,
	saved func(root string, is undo.Tree) (undo.Tree, error),
) (int64, error) {
	return cmd.backTo(ctx, paths, func(g *undo.Goal) (err error) {
		g.Was, err = saved(g.Root, g.Is)
		return err
	})
}

func (cmd *Command) backTo(ctx context.Context, paths []string, readPast func(*undo.Goal) error) (int64, error) {
	cmd.paths = paths
	var goals []*undo.Goal
	var absent []error
	for _, root := range cmd.Roots(paths) {
		g := &undo.Goal{Root: root}
		err := cmd.readNow(ctx, g)
		if err == nil {
			err = readPast(g)
		}
		if err == nil && len(g.Is)+len(g.Was) == 0 && root != "/" && slices.Contains(paths, root) {
			err = cmd.checkHasExisted(ctx, root)
			if errors.Is(err, client.ErrNoEnt) {
				absent = append(absent, err)
				continue
			}
		}
		if err != nil {
			return 0, err
		}
		goals = append(goals, g)
	}

	// A script may have one list of paths for clusters that have only some of them.
	if len(absent) > 0 && len(goals) == 0 {
		return 0, absent[0]
	}
	for _, err := range absent {
		cmd.report("%v", err)
	}
	return cmd.reachGoals(ctx, goals)
}

// readNow reads the present files of a goal.
func (cmd *Command) readNow(ctx context.Context, g *undo.Goal) error {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return err
	}
	return g.ReadPresent(ctx, cmd.meteredSource(), now)
}

// checkHasExisted returns an error for a path without files in both states, which is probably
// mistyped. It is not if it had files in between, such as those that an earlier undo has deleted.
func (cmd *Command) checkHasExisted(ctx context.Context, path string) error {
	if undo.IsGlob(path) {
		return refusalf(client.ErrNoEnt, "%s: no file matches, neither then nor now", path)
	}
	_, err := cmd.source().LastChange(ctx, path)
	if isAny(err, client.ErrNoEnt, client.ErrTooLate, client.ErrUnknownVerb) {
		return refusalf(client.ErrNoEnt, "%s: %v, neither then nor now", path, client.ErrNoEnt)
	}
	return err
}

// reachGoals shows the difference, asks, and writes.
func (cmd *Command) reachGoals(ctx context.Context, goals []*undo.Goal) (int64, error) {
	limited, err := hasRules(ctx, cmd.Client)
	if err != nil {
		return 0, err
	}
	p, err := cmd.makePlan(ctx, goals, limited)
	if err != nil {
		return 0, err
	}
	if cmd.Moment != "" {
		cmd.report("going back to %s", cmd.Moment)
	}
	if limited && slices.ContainsFunc(goals, func(g *undo.Goal) bool { return !g.IsFile() }) {
		cmd.report(hiddenFilesNote)
	}

	if len(p.Changes) == 0 {
		cmd.reportLeftOut(&p)
		if err := incomplete(&p, nil); err != nil {
			return 0, nothingWritten(err)
		}
		cmd.report("the files are as they were: nothing was written")
		return 0, nil
	}
	if cmd.dryRun {
		cmd.reportLeftOut(&p)
		cmd.reportAuthors(ctx, "takes back", goals, p.Changes)
		return 0, printDiffs(cmd.Out, p.Changes)
	}

	format, err := ReadFormat(ctx, cmd.Client)
	if err != nil {
		return 0, err
	}
	a := &applier{client: cmd.Client, limits: undo.LimitsOf(format)}
	parts := undo.Split(p.Changes, a.limits)
	a.whole = len(parts) == 1 && !cmd.keepChanged
	if err := cmd.announce(ctx, &p, goals, len(parts)); err != nil {
		return 0, err
	}

	if cmd.Confirm != nil {
		err := cmd.Confirm(ctx, question(p.Changes))
		if err == nil && a.whole {
			parts[0], err = cmd.checkUnchanged(ctx, goals, limited, p.Changes)
		}
		if err != nil {
			return 0, err
		}
	}

	if len(parts) == 1 && cmd.begun == 0 {
		err = a.applyAll(ctx, parts, func() {})
	} else {
		err = cmd.applyInParts(ctx, a, parts, len(p.Changes), format)
	}
	if len(a.changed) > 0 {
		cmd.report("left as they are, since they have changed meanwhile: %s", listText(a.changed, maxListed))
	}
	if err != nil {
		return 0, cmd.explainStop(err, a, &p, goals)
	}
	if err := incomplete(&p, a.changed); err != nil {
		return 0, fmt.Errorf("%s brought back, but %w", filesText(a.done), err)
	}
	return a.rev, nil
}

const hiddenFilesNote = "files that this user may not read are left out, if there are any"

// makePlan returns the changes that reach all goals, as far as the user may make them.
func (cmd *Command) makePlan(ctx context.Context, goals []*undo.Goal, limited bool) (p undo.Plan, err error) {
	for _, g := range goals {
		ofGoal, err := g.Plan()
		if err != nil {
			return p, explainRefusal(err, g.Root)
		}
		p.Add(ofGoal)
	}
	if limited && !cmd.dryRun {
		err = dropReadOnly(ctx, cmd.Client, &p)
	}
	return p, err
}

// announce shows what is going to happen.
func (cmd *Command) announce(ctx context.Context, p *undo.Plan, goals []*undo.Goal, parts int) error {
	again := cmd.commandFor(goals)
	if parts > 1 && again == "" {
		return cli.Usagef("%s differ, which takes several transactions. After an interruption the last change of "+
			"each path would be another one: name one path at a time, or a time (-at)", filesText(len(p.Changes)))
	}

	printOverview(cmd.Errs, p.Changes, "to restore")
	cmd.reportAuthors(ctx, "takes back", goals, p.Changes)
	cmd.reportLeftOut(p)
	if slices.ContainsFunc(p.Changes, func(c undo.Change) bool { return undo.Contains(ctl.Users, c.Path) }) {
		cli.Warn(cmd.Errs, cmd.Program, "users and secrets that were removed since then work again, and newer ones stop working")
	}
	if parts > 1 {
		cmd.report("this is not one transaction, but %d: clients see the states in between. Files that change "+
			"meanwhile stay as they are. After an interruption, continue with %s", parts, again)
	}
	return nil
}

// commandFor says how to reach the same goals again, or returns "" if no single command can.
func (cmd *Command) commandFor(goals []*undo.Goal) string {
	switch rev := goals[0].Rev; {
	case goals[0].IsSelective():
		return cmd.Again
	case slices.ContainsFunc(goals, func(g *undo.Goal) bool { return g.Rev != rev }):
		return ""
	case rev == 0:
		return cmd.Again
	default:
		return cmd.undoTo(rev)
	}
}

// undoTo returns the command line that brings the same paths back to a revision of the cluster.
func (cmd *Command) undoTo(rev int64) string {
	return fmt.Sprintf("doozer undo -r %d %s", rev, cmd.Words(cmd.paths))
}

// Words returns the paths for a command line, after the flags that select further ones.
func (o *Options) Words(paths []string) string {
	var flags []string
	if o.users {
		flags = append(flags, "-users")
	}
	if o.quotas {
		flags = append(flags, "-quotas")
	}
	for _, path := range paths {
		flags = append(flags, undo.Quote(path))
	}
	return strings.Join(flags, " ")
}

// checkUnchanged plans again after the question, which can take long. It returns the changes with
// the present revisions, or an error if they are no longer those that the user has seen.
func (cmd *Command) checkUnchanged(
	ctx context.Context,
	goals []*undo.Goal,
	limited bool,
	seen []undo.Change,
) ([]undo.Change, error) {
	for _, g := range goals {
		if err := cmd.readNow(ctx, g); err != nil {
			return nil, err
		}
	}
	p, err := cmd.makePlan(ctx, goals, limited)
	if err == nil && !undo.SameChanges(seen, p.Changes) {
		cmd.report(keepChangedHint)
		err = refusalf(client.ErrRevMismatch, "the files have changed meanwhile: nothing was written")
	}
	return p.Changes, err
}

const keepChangedHint = "-keep-changed leaves files that change all the time, and brings back the others"

// applyInParts writes several transactions, or the rest of them, with marks and progress.
func (cmd *Command) applyInParts(
	ctx context.Context,
	a *applier,
	parts [][]undo.Change,
	files, format int,
) (err error) {
	begun := cmd.begun
	if begun == 0 {
		if begun, err = cmd.Client.Rev(ctx); err != nil {
			return err
		}
	}
	if format > 0 { // otherwise the cluster keeps no notes
		undo.MarkParts(parts, begun)
	}

	bar := NewProgress(cmd.Errs, files)
	err = a.applyAll(ctx, parts, func() { bar.Show(a.done + len(a.changed)) })
	bar.End()
	if a.done > 0 {
		cmd.report("to take this back: %s", cmd.undoTo(begun))
	}
	return err
}

// explainStop adds to the error that has ended the writes how far they have come.
func (cmd *Command) explainStop(err error, a *applier, p *undo.Plan, goals []*undo.Goal) error {
	done := "back"
	if goals[0].IsImport {
		done = "done"
	} else if a.whole && errors.Is(err, client.ErrRevMismatch) {
		cmd.report(keepChangedHint)
	}
	if errors.Is(err, context.Canceled) {
		err = cli.ErrInterrupted
	}

	switch {
	case errors.Is(err, client.ErrNotDurable) && a.done == len(p.Changes):
		return err
	case a.done == 0 && !a.unsure:
		return nothingWritten(err)
	case a.unsure:
		cmd.report("%d of %s are %s, and the outcome of the last transaction is unknown",
			a.done, filesText(len(p.Changes)), done)
		if errors.As(err, new(*client.Error)) && !errors.Is(err, client.ErrOutcomeUnknown) {
			err = fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, err)
		}
	default:
		cmd.report("%d of %s are %s", a.done, filesText(len(p.Changes)), done)
	}
	if again := cmd.commandFor(goals); again != "" {
		cmd.report("continue with %s", again)
	}
	return err
}

// reportAuthors says whose work some changes take back or overwrite.
func (cmd *Command) reportAuthors(ctx context.Context, effect string, goals []*undo.Goal, changes []undo.Change) {
	authors := undo.Authors(ctx, cmd.source(), goals, changes)
	if authors != "" {
		cmd.report("this %s changes by %s", effect, authors)
	}
}

// reportLeftOut names the files that differ, and are not written.
func (cmd *Command) reportLeftOut(p *undo.Plan) {
	if len(p.Sessions) > 0 {
		cmd.report("left alone, as they belong to sessions: %s", listText(p.Sessions, 3))
	}
	if len(p.Changed) > 0 {
		most := maxListed
		if cmd.dryRun {
			most = len(p.Changed)
		}
		cmd.report("left alone, as others have changed them since: %s", listText(p.Changed, most))
	}
	if len(p.Blocked) > 0 {
		cmd.report("left out, as files of sessions are in their way: %s", listText(p.Blocked, maxListed))
	}
	if len(p.ReadOnly) > 0 {
		cmd.report("left out, as this user may not write them: %s", listText(p.ReadOnly, maxListed))
	}
}

// incomplete returns an error if files are not as they were, after all possible writes of a plan.
func incomplete(p *undo.Plan, changed []string) error {
	all := slices.Concat(changed, p.Changed, p.Blocked, p.ReadOnly)
	if len(all) == 0 {
		return nil
	}
	like := client.ErrRevMismatch
	if len(all) == len(p.ReadOnly) {
		like = client.ErrPermission
	}
	return refusalf(like, "%s from that state, such as %s",
		cli.Plural(len(all), "file still differs", "files still differ"), all[0])
}

func nothingWritten(err error) error { return fmt.Errorf("%w: nothing was written", err) }

func (cmd *Command) report(format string, args ...any) {
	fmt.Fprintln(cmd.Errs, cli.PrintableText(cmd.Program+": "+fmt.Sprintf(format, args...)))
}

// refusal is an error with a text of its own, and the exit status of a node's refusal.
type refusal struct {
	text string
	like error
}

func refusalf(like *client.Error, format string, args ...any) error {
	return &refusal{fmt.Sprintf(format, args...), like}
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.like }
