package undo

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
)

// Options are the flags that both programs have for undo.
type Options struct {
	users, quotas bool
	keepChanged   bool
	dryRun        bool
}

// AddFlags adds the flags.
func (o *Options) AddFlags(fs *flag.FlagSet) {
	fs.BoolVar(&o.users, "users", false, "bring back all users and groups, too")
	fs.BoolVar(&o.quotas, "quotas", false, "bring back the quotas at and below the paths, too")
	fs.BoolVar(&o.keepChanged, "keep-changed", false, "if files change meanwhile, leave them, and write the others")
	fs.BoolVar(&o.dryRun, "dry-run", false, "print the whole difference, and write nothing")
}

// Writes reports whether the command is to write, and so has to ask first.
func (o *Options) Writes() bool { return !o.dryRun }

// CheckPaths returns an error if a path cannot be brought back, or contains another one. The paths
// must be valid. hasMoment says whether the user has named the state to go back to.
func (o *Options) CheckPaths(paths []string, hasMoment bool) error {
	if !hasMoment && (o.users || o.quotas) {
		return cli.UsageError("-users and -quotas need the time to go back to, as in -at 10m")
	}
	for i, path := range paths {
		switch {
		case path == "/" && !hasMoment:
			return cli.UsageError("the whole tree needs the time to go back to, as in: undo -at 10m /")
		case ctl.Contains(path) && !Contains(ctl.Users, path) && !Contains(ctl.Quotas, path):
			return cli.UsageError(path + ": the cluster keeps " + ctl.Dir + " for itself")
		}
		for _, other := range paths[:i] {
			if Selects(path, other) || Selects(other, path) {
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
		if !slices.ContainsFunc(roots, func(other string) bool { return Selects(other, root) }) {
			roots = append(slices.DeleteFunc(roots, func(other string) bool { return Selects(root, other) }), root)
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
	Program string    // its name, for messages
	Out     io.Writer // for the difference of a dry run
	Errs    io.Writer // for people
	Moment  string    // the time to go back to, as it was understood; "": there is none
	Again   string    // for BackToSaved: the command line that brings back the same state

	// Confirm asks a question, and returns an error unless the answer is yes. nil: do not ask.
	Confirm func(ctx context.Context, question string) error

	paths []string // as the user has named them
	begun int64    // of the undo that this one continues; 0: none
}

// TakeBackLastChange brings each path back to what it was before its last change.
func (cmd *Command) TakeBackLastChange(ctx context.Context, paths []string) (int64, error) {
	cmd.paths = paths
	var goals []*goal
	for _, path := range paths {
		g, err := cmd.findLastChange(ctx, path)
		if err != nil {
			return 0, err
		}
		goals = append(goals, g)
	}
	return cmd.reachGoals(ctx, goals)
}

// BackToRev brings paths back to what they were at a revision of the cluster.
func (cmd *Command) BackToRev(ctx context.Context, paths []string, rev int64) (int64, error) {
	return cmd.backTo(ctx, paths, func(g *goal) error { return g.goBackTo(ctx, cmd.Client, rev) })
}

// BackToSaved brings paths back to a state from outside of the cluster. saved returns the files of
// one of the Roots, or why they must not replace the present ones.
func (cmd *Command) BackToSaved(
	ctx context.Context,
	paths []string,
	saved func(root string, is Tree) (Tree, error),
) (int64, error) {
	return cmd.backTo(ctx, paths, func(g *goal) (err error) {
		g.was, err = saved(g.root, g.is)
		return err
	})
}

func (cmd *Command) backTo(ctx context.Context, paths []string, readPast func(*goal) error) (int64, error) {
	cmd.paths = paths
	var goals []*goal
	var absent []error
	for _, root := range cmd.Roots(paths) {
		g := &goal{root: root}
		err := cmd.readNow(ctx, g)
		if err == nil {
			err = readPast(g)
		}
		if err == nil && len(g.is)+len(g.was) == 0 && root != "/" && slices.Contains(paths, root) {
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
func (cmd *Command) readNow(ctx context.Context, g *goal) error {
	now, err := cmd.Client.Rev(ctx)
	if g.is = nil; err == nil && now > 0 {
		g.is, err = readTree(ctx, cmd.Client, g.root, now)
	}
	return err
}

// checkHasExisted returns an error for a path without files in both states, which is probably
// mistyped. It is not if it had files in between, such as those that an earlier undo has deleted.
func (cmd *Command) checkHasExisted(ctx context.Context, path string) error {
	_, err := cmd.Client.LastChange(ctx, path)
	if isAny(err, client.ErrNoEnt, client.ErrTooLate, client.ErrUnknownVerb) {
		return refusalf(client.ErrNoEnt, "%s: %v, neither then nor now", path, client.ErrNoEnt)
	}
	return err
}

// reachGoals shows the difference, asks, and writes.
func (cmd *Command) reachGoals(ctx context.Context, goals []*goal) (int64, error) {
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
	if limited && slices.ContainsFunc(goals, func(g *goal) bool { return !g.isFile() }) {
		cmd.report("files that this user may not read are left out, if there are any")
	}

	if len(p.changes) == 0 {
		cmd.reportLeftOut(&p)
		if err := incomplete(&p, nil); err != nil {
			return 0, nothingWritten(err)
		}
		cmd.report("the files are as they were: nothing was written")
		return 0, nil
	}
	if cmd.dryRun {
		cmd.reportLeftOut(&p)
		return 0, printDiffs(cmd.Out, p.changes)
	}

	format, err := readFormat(ctx, cmd.Client)
	if err != nil {
		return 0, err
	}
	a := &applier{client: cmd.Client, limits: limitsOf(format)}
	parts := split(p.changes, a.limits)
	a.whole = len(parts) == 1 && !cmd.keepChanged
	if err := cmd.announce(&p, goals, len(parts)); err != nil {
		return 0, err
	}

	if cmd.Confirm != nil {
		err := cmd.Confirm(ctx, question(p.changes))
		if err == nil && a.whole {
			parts[0], err = cmd.checkUnchanged(ctx, goals, limited, p.changes)
		}
		if err != nil {
			return 0, err
		}
	}

	if len(parts) == 1 && cmd.begun == 0 {
		err = a.applyAll(ctx, parts, func() {})
	} else {
		err = cmd.applyInParts(ctx, a, parts, len(p.changes), format)
	}
	if len(a.changed) > 0 {
		cmd.report("left as they are, since they have changed meanwhile: %s", listText(a.changed, mostListed))
	}
	if err != nil {
		return 0, cmd.explainStop(err, a, &p, goals)
	}
	if err := incomplete(&p, a.changed); err != nil {
		return 0, fmt.Errorf("%s brought back, but %w", filesText(a.done), err)
	}
	return a.rev, nil
}

// makePlan returns the changes that reach all goals, as far as the user may make them.
func (cmd *Command) makePlan(ctx context.Context, goals []*goal, limited bool) (p plan, err error) {
	for _, g := range goals {
		// A file of a session is left out of a directory, but cannot be what the user asks for.
		if g.isFile() && !g.differs() {
			if err := g.refuseSession(g.root); err != nil {
				return p, err
			}
		}
		p.add(g.plan())
	}
	if limited && !cmd.dryRun {
		err = p.dropReadOnly(ctx, cmd.Client)
	}
	return p, err
}

// announce shows what is going to happen.
func (cmd *Command) announce(p *plan, goals []*goal, parts int) error {
	again := cmd.commandFor(goals)
	if parts > 1 && again == "" {
		return cli.Usagef("%s differ, which takes several transactions. After an interruption the last change of "+
			"each path would be another one: name one path at a time, or a time (-at)", filesText(len(p.changes)))
	}

	printOverview(cmd.Errs, p.changes)
	cmd.reportLeftOut(p)
	if slices.ContainsFunc(p.changes, func(c change) bool { return c.phase() == changeUsers }) {
		cmd.report("warning: users and secrets that were removed since then work again, and newer ones stop working")
	}
	if parts > 1 {
		cmd.report("this is not one transaction, but %d: clients see the states in between. Files that change "+
			"meanwhile stay as they are. After an interruption, continue with %s", parts, again)
	}
	return nil
}

// commandFor says how to reach the same goals again, or returns "" if no single command can.
func (cmd *Command) commandFor(goals []*goal) string {
	switch rev := goals[0].rev; {
	case slices.ContainsFunc(goals, func(g *goal) bool { return g.rev != rev }):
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
	return strings.Join(append(flags, paths...), " ")
}

// checkUnchanged plans again after the question, which can take long. It returns the changes with
// the present revisions, or an error if they are no longer those that the user has seen.
func (cmd *Command) checkUnchanged(ctx context.Context, goals []*goal, limited bool, seen []change) ([]change, error) {
	for _, g := range goals {
		if err := cmd.readNow(ctx, g); err != nil {
			return nil, err
		}
	}
	p, err := cmd.makePlan(ctx, goals, limited)
	if err == nil && !sameChanges(seen, p.changes) {
		cmd.report(keepChangedHint)
		err = refusalf(client.ErrRevMismatch, "the files have changed meanwhile: nothing was written")
	}
	return p.changes, err
}

const keepChangedHint = "-keep-changed leaves files that change all the time, and brings back the others"

// applyInParts writes several transactions, or the rest of them, with marks and progress.
func (cmd *Command) applyInParts(ctx context.Context, a *applier, parts [][]change, files, format int) (err error) {
	begun := cmd.begun
	if begun == 0 {
		if begun, err = cmd.Client.Rev(ctx); err != nil {
			return err
		}
	}
	if format > 0 { // otherwise the cluster keeps no notes
		for _, part := range parts {
			for i := range part {
				part[i].mark.begun = begun
			}
		}
	}

	bar := progress{w: cmd.Errs, isTerminal: cli.IsTerminal(cmd.Errs), total: files}
	err = a.applyAll(ctx, parts, func() { bar.show(a.done + len(a.changed)) })
	bar.end()
	if a.done > 0 {
		cmd.report("to take this back: %s", cmd.undoTo(begun))
	}
	return err
}

// explainStop adds to the error that has ended the writes how far they have come.
func (cmd *Command) explainStop(err error, a *applier, p *plan, goals []*goal) error {
	if a.whole && errors.Is(err, client.ErrRevMismatch) {
		cmd.report(keepChangedHint)
	}
	if errors.Is(err, context.Canceled) {
		err = cli.ErrInterrupted
	}

	switch {
	case errors.Is(err, client.ErrNotDurable) && a.done == len(p.changes):
		return err
	case a.done == 0 && !a.unsure:
		return nothingWritten(err)
	case a.unsure:
		cmd.report("%d of %s are back, and the outcome of the last transaction is unknown",
			a.done, filesText(len(p.changes)))
		if errors.As(err, new(*client.Error)) && !errors.Is(err, client.ErrOutcomeUnknown) {
			err = fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, err)
		}
	default:
		cmd.report("%d of %s are back", a.done, filesText(len(p.changes)))
	}
	if again := cmd.commandFor(goals); again != "" {
		cmd.report("continue with %s", again)
	}
	return err
}

// reportLeftOut names the files that differ, and are not written.
func (cmd *Command) reportLeftOut(p *plan) {
	if len(p.sessions) > 0 {
		cmd.report("left alone, as they belong to sessions: %s", listText(p.sessions, 3))
	}
	if len(p.blocked) > 0 {
		cmd.report("left out, as files of sessions are in their way: %s", listText(p.blocked, mostListed))
	}
	if len(p.readOnly) > 0 {
		cmd.report("left out, as this user may not write them: %s", listText(p.readOnly, mostListed))
	}
}

// incomplete returns an error if files are not as they were, after all possible writes of a plan.
func incomplete(p *plan, changed []string) error {
	all := slices.Concat(changed, p.blocked, p.readOnly)
	if len(all) == 0 {
		return nil
	}
	like := client.ErrRevMismatch
	if len(all) == len(p.readOnly) {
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
	like *client.Error
}

func refusalf(like *client.Error, format string, args ...any) error {
	return &refusal{fmt.Sprintf(format, args...), like}
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.like }
