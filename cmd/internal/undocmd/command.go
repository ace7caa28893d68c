// Package undocmd runs the plans of package undo for the command lines: it reads through a client, shows
// the difference, asks, and writes. "doozer undo" takes the wanted state from the cluster,
// "doozer-backup undo" from a backup or a snapshot, and "doozer import", "cp" and "mv" from their
// source. "doozer diff" only shows a difference. Package undo defines the terms root, goal, command, run
// and mark. A push is an import or a copy that is planned, shown and written like an undo.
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
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// Options are the flags that "doozer undo" and "doozer-backup undo" share.
type Options struct {
	users, quotas bool
	keepChanged   bool
	expose        bool
	dryRun        bool
}

// AddFlags adds the flags.
func (o *Options) AddFlags(fs *flag.FlagSet) {
	fs.BoolVar(&o.users, "users", false, "also undo changes to all users and groups")
	fs.BoolVar(&o.quotas, "quotas", false, "also undo changes to the quotas at and below the paths")
	fs.BoolVar(&o.keepChanged, "keep-changed", false, "skip files that change meanwhile, and write the others")
	fs.BoolVar(&o.expose, "expose", false, "move files back even if that takes one out of a user's denial")
	fs.BoolVar(&o.dryRun, "dry-run", false, "print the whole diff, and write nothing")
}

// Writes reports whether this is a real run, which needs confirmation, instead of a dry run.
func (o *Options) Writes() bool { return !o.dryRun }

// CheckPaths returns an error if undo cannot restore one of the paths, or if two of them overlap. Each
// must be a valid path or glob. hasMoment says whether the user has named a time or a revision to go
// back to.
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

// Roots returns the given paths, plus the paths in /ctl that the flags -users and -quotas select.
func (o *Options) Roots(paths []string) []string {
	roots := slices.Clone(paths)
	add := func(root string) {
		if !slices.ContainsFunc(roots, func(other string) bool { return undo.MatcherOf(other)(root) }) {
			roots = append(slices.DeleteFunc(roots, undo.MatcherOf(root)), root)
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

// Command is one run of an undo, an import, a copy, a move or a diff. Its methods for undo return a
// revision that includes all their writes, or 0 if there was nothing to write. They return an error
// unless all files are restored, except for the files of sessions.
type Command struct {
	Options
	Client  *client.Client
	User    string    // the name with which Client has logged in, if any
	Program string    // the program's name, for messages
	Out     io.Writer // receives the diff of a dry run, or that of Diff
	Errs    io.Writer // receives the messages for the user
	Moment  string    // the time to go back to, formatted for a message, or ""
	// Again tells the user how to continue an interrupted BackToSaved or "undo -user", in a phrase such
	// as "the same command".
	Again string

	IsTerminal bool // Out is a terminal
	IsLocal    bool // ReadTree reads the state of one node, even without quorum

	History *history.Nodes // asks other nodes for old revisions; may be nil

	// Confirm asks a question, and returns an error unless the answer is yes. nil: do not ask.
	Confirm func(ctx context.Context, question string) error

	// DeferUndo gets Written.Undo if the caller prints the line that undoes the command. nil: print it at once.
	DeferUndo func(args string)

	Written Written // describes the writes, after the command has succeeded

	paths []string // the path arguments, for messages
}

// TakeBackLastChange brings each path back to what it was before its last change.
func (cmd *Command) TakeBackLastChange(ctx context.Context, paths []string) (int64, error) {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return 0, err
	}
	cmd.paths = paths
	goals, err := undo.BeforeLastChange(ctx, cmd.source(), paths, now, cmd.User)
	if err != nil {
		return 0, cmd.explainRefusal(err)
	}
	cmd.paths = nil // a continued undo may cover only a part of the given paths
	for _, g := range goals {
		cmd.paths = append(cmd.paths, g.Paths()...)
	}
	return cmd.reachGoals(ctx, goals)
}

// TakeBackSelected reverts the changes that sel selects at the paths, and keeps all other changes.
// Without paths it covers the whole tree, and for an administrator also the users and quotas.
func (cmd *Command) TakeBackSelected(ctx context.Context, paths []string, sel undo.Selector) (int64, error) {
	now, err := cmd.Client.Rev(ctx)
	if err != nil {
		return 0, err
	}
	cmd.paths = paths
	if len(paths) == 0 {
		cmd.paths, paths = []string{"/"}, []string{"/"}
		if has, _ := own.Rights(ctx, cmd.Client); has == proto.RightsAdmin {
			paths = append(paths, ctl.Users, ctl.Quotas)
		}
	}
	goals, err := undo.WithoutSelected(ctx, cmd.source(), cmd.Roots(paths), now, sel)
	if slices.ContainsFunc(goals, func(g *undo.Goal) bool { return ctl.Contains(g.Root) }) {
		cmd.paths = paths
	}
	if errors.Is(err, undo.ErrNoMatch) {
		if advice := cmd.explainDrain(ctx, sel.Rev, nil); advice != "" {
			return 0, refusalf(client.ErrNoEnt, "%s", advice)
		}
		return 0, refusalf(client.ErrNoEnt, "%s: %v (doozer log lists them)",
			strings.Join(cmd.paths, ", "), undo.ErrNoMatch)
	}
	if err != nil {
		return 0, cmd.explainRefusal(err)
	}
	if advice := cmd.explainDrain(ctx, sel.Rev, goals); advice != "" {
		return 0, cli.UsageError(advice)
	}
	return cmd.reachGoals(ctx, goals)
}

func (cmd *Command) source() undo.Source {
	if cmd.History == nil {
		return source{Client: cmd.Client}
	}
	return clusterSource{source{Client: cmd.Client}, cmd.History}
}

// explainRefusal converts an error of package undo to one with the right exit status and advice.
func (cmd *Command) explainRefusal(err error) error {
	switch {
	case errors.Is(err, undo.ErrNoFile):
		return refusalf(client.ErrNoEnt, "%v", err)
	case errors.Is(err, undo.ErrNoChange):
		return refusalf(client.ErrTooLate, "%v. Nothing was written: name a time, as in doozer undo -at 1h %s",
			err, cmd.Words(cmd.paths))
	case errors.As(err, new(undo.MissingLogError)):
		return nothingWritten(refusalf(client.ErrTooLate, "%v", err))
	case errors.As(err, new(*undo.SessionError)):
		return nothingWritten(cli.UsageError(err.Error()))
	case errors.As(err, new(*undo.HalfMoveError)):
		return cli.UsageError(err.Error())
	}
	return err
}

// BackToRev brings paths back to what they were at a revision of the cluster.
func (cmd *Command) BackToRev(ctx context.Context, paths []string, rev int64) (int64, error) {
	return cmd.backTo(ctx, paths, func(g *undo.Goal) error { return g.GoBackTo(ctx, cmd.source(), rev) })
}

// BackToSaved restores paths from a backup or a snapshot of revision rev. It calls the function saved
// for each path to restore, including those that -users and -quotas add. That function gets the path's
// present files, and returns its saved files, or an error if these must not replace the present ones.
func (cmd *Command) BackToSaved(
	ctx context.Context,
	paths []string,
	rev int64,
	saved func(root string, is undo.Tree) (undo.Tree, error),
) (int64, error) {
	return cmd.backTo(ctx, paths, func(g *undo.Goal) (err error) {
		g.Saved = rev
		g.Want, err = saved(g.Root, g.Is)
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
		if err == nil && len(g.Is)+len(g.Want) == 0 && root != "/" && slices.Contains(paths, root) {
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

	// A missing path is an error only if all paths are missing, because a script may use one list of
	// paths for different clusters.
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

// checkHasExisted is for a path that has no files now, and none in the state to restore. It returns an
// error, because the path is probably mistyped, unless the node knows of a change at that path. For a
// glob it always returns an error.
func (cmd *Command) checkHasExisted(ctx context.Context, path string) error {
	if undo.IsGlob(path) {
		return refusalf(client.ErrNoEnt, "%s: no file matches, neither then nor now", path)
	}
	_, err := cmd.source().LastChange(ctx, path)
	if isAny(err, client.ErrNoEnt, client.ErrTooLate) {
		return refusalf(client.ErrNoEnt, "%s: %v, neither then nor now", path, client.ErrNoEnt)
	}
	return err
}

// reachGoals shows the diff from the present files of each goal to its wanted files, asks for
// confirmation, and writes the changes.
func (cmd *Command) reachGoals(ctx context.Context, goals []*undo.Goal) (int64, error) {
	p, err := cmd.makePlan(ctx, goals)
	if err == nil {
		err = cmd.introduce(ctx, goals, &p)
	}
	if err != nil {
		return 0, err
	}

	if len(p.Changes) == 0 {
		cmd.reportLeftOut(&p)
		if err := incomplete(&p, nil); err != nil {
			return 0, nothingWritten(err)
		}
		cmd.Written = newWritten(goals)
		cmd.report("the files are as they were: nothing was written")
		return 0, nil
	}

	mark, isOne := undo.MarkOf(goals)
	r := cmd.newRun(mark, goals, p.Changes)
	refusal := cmd.checkMovesBack(ctx, &p)
	if len(r.parts) > 1 && !isOne {
		refusal = cli.Usagef("the undo of %s takes several transactions, and could not continue after an interruption, "+
			"because the paths have different last changes: undo one path at a time, or name a time (-at)",
			filesText(len(p.Changes)))
	}
	if cmd.dryRun {
		cmd.reportLeftOut(&p)
		cmd.reportAuthors(ctx, "takes back", goals, p.Changes)
		cmd.reportFollowers(ctx, p.Changes)
		cmd.ReportFailure(cmp.Or(refusal, incomplete(&p, nil)))
		cmd.reportChangeLines(goals)
		return 0, printDiffs(cmd.Out, p.Changes)
	}
	if refusal != nil {
		return 0, refusal
	}

	r.whole, r.again = r.whole && !cmd.keepChanged, cmd.commandFor(goals)
	cmd.announce(ctx, &p, r)

	if cmd.Confirm != nil {
		err := cmd.Confirm(ctx, question(p.Changes))
		if err == nil && r.whole {
			err = cmd.checkUnchanged(ctx, r, p.Changes)
		}
		if err != nil {
			return 0, err
		}
	}

	if err := cmd.write(ctx, r); err != nil {
		return 0, err
	}
	if err := incomplete(&p, r.changed); err != nil {
		return 0, fmt.Errorf("%s restored, but %w", filesText(r.done), err)
	}
	return r.rev, nil
}

// reportChangeLines prints an "undo -change" line for each command that a dry run has chosen. Unlike a
// plain "undo PATH", such a line still reverts the same command after further writes.
func (cmd *Command) reportChangeLines(goals []*undo.Goal) {
	for len(goals) > 0 && goals[0].Change > 0 {
		var paths []string
		first := goals[0]
		goals = slices.DeleteFunc(slices.Clone(goals), func(g *undo.Goal) bool {
			_, isSame := undo.MarkOf([]*undo.Goal{first, g})
			if isSame {
				paths = append(paths, g.Paths()...)
			}
			return isSame
		})
		cmd.report("to do this: doozer undo -change %d %s", first.Change, new(Options).Words(paths))
	}
}

// makePlan returns the changes that turn the present files of each goal into its wanted files, as far as
// the user may make them.
func (cmd *Command) makePlan(ctx context.Context, goals []*undo.Goal) (p undo.Plan, err error) {
	if p, err = undo.PlanOf(goals...); err != nil {
		return p, cmd.explainRefusal(err)
	}

	all := p.Changes
	if err := dropReadOnly(ctx, cmd.Client, &p, cmd.dryRun); err != nil {
		return p, err
	}
	if cmd.dryRun && len(p.Changes) == 0 && len(all) > 0 { // a reviewer who may only read still gets the diff
		cmd.ReportFailure(deniedError(all[0].Path))
		p.Changes, p.ReadOnly = all, nil
	}
	return p, cmd.explainRefusal(p.KeepMovesWhole(ctx, cmd.source(), goals))
}

// introduce prints the notes that precede the diff of an undo: which state it goes back to, which moved
// files would be lost, and whether files may be hidden from the user.
func (cmd *Command) introduce(ctx context.Context, goals []*undo.Goal, p *undo.Plan) error {
	for _, g := range goals {
		for _, remark := range g.Remarks {
			cmd.report("%s", remark)
		}
	}
	if cmd.Moment != "" {
		cmd.report("going back to %s", cmd.Moment)
	}
	if len(p.MovedAway) > 0 {
		cmd.warn("these files came from a move, and this undo keeps no copy of them: %s. "+
			"Name their old paths too, to restore them there", listText(p.MovedAway, maxListed))
	}

	var dirs []string
	for _, path := range cmd.paths {
		isFile := func(g *undo.Goal) bool { return g.Root == path && g.IsFile() }
		if !slices.ContainsFunc(goals, isFile) {
			dirs = append(dirs, undo.PathOf(path))
		}
	}
	_, err := cmd.NoteHiddenFiles(ctx, dirs...)
	return err
}

// announce shows what is going to happen.
func (cmd *Command) announce(ctx context.Context, p *undo.Plan, r *run) {
	printOverview(cmd.Errs, p.Changes, "to restore")
	cmd.reportAuthors(ctx, "takes back", r.goals, p.Changes)
	cmd.reportLeftOut(p)
	if cmd.Confirm != nil {
		cmd.reportFollowers(ctx, p.Changes)
	}
	if changesUsers(p) {
		cmd.warn("users and secrets that were removed since then work again, and newer ones stop working")
	}
	if len(r.parts) > 1 {
		cmd.report("this is not one transaction, but %d: clients see the states in between. Files that change "+
			"meanwhile stay as they are. After an interruption, continue with %s", len(r.parts), r.again)
	}
}

// commandFor returns a "doozer undo" command line that restores the same states as goals. If these
// states cannot be named by -change or -r, it returns cmd.Again, a phrase such as "the same command". It
// returns "" if no single command restores them all.
func (cmd *Command) commandFor(goals []*undo.Goal) string {
	switch _, isOne := undo.MarkOf(goals); {
	case !isOne:
		return ""
	case goals[0].Change > 0:
		return fmt.Sprintf("doozer undo -change %d %s", goals[0].Change, cmd.Words(cmd.paths))
	case goals[0].IsSelective(), goals[0].Rev == 0:
		return cmd.Again
	}
	return fmt.Sprintf("doozer undo -r %d %s", goals[0].Rev, cmd.Words(cmd.paths))
}

// Words formats paths as the arguments of a printed command, after -users, -quotas and -expose if these are set.
func (o *Options) Words(paths []string) string {
	var flags []string
	if o.users {
		flags = append(flags, "-users")
	}
	if o.quotas {
		flags = append(flags, "-quotas")
	}
	if o.expose {
		flags = append(flags, "-expose")
	}
	for _, path := range paths {
		flags = append(flags, undo.Quote(path))
	}
	return strings.Join(flags, " ")
}

// checkUnchanged plans again after the user has confirmed, which can take long. It updates r with the
// files' present revisions, or returns an error if the changes differ from those that the user has seen.
func (cmd *Command) checkUnchanged(ctx context.Context, r *run, seen []undo.Change) error {
	for _, g := range r.goals {
		if err := cmd.readNow(ctx, g); err != nil {
			return err
		}
	}
	p, err := cmd.makePlan(ctx, r.goals)
	if err == nil && !undo.SameChanges(seen, p.Changes) {
		cmd.report(keepChangedHint)
		err = refusalf(client.ErrRevMismatch, "the files have changed meanwhile: nothing was written")
	}
	r.parts = undo.Split(undo.Undo, p.Changes, r.limits)
	return err
}

const keepChangedHint = "-keep-changed skips files that keep changing, and restores the others"

// reportAuthors prints whose writes the changes revert or overwrite. effect is the message's verb.
func (cmd *Command) reportAuthors(ctx context.Context, effect string, goals []*undo.Goal, changes []undo.Change) {
	authors := undo.Authors(ctx, cmd.source(), goals, changes)
	if authors != "" {
		cmd.report("this %s changes by %s", effect, authors)
	}
}

// reportLeftOut names the files that differ and are not written, and those that are going to expire.
func (cmd *Command) reportLeftOut(p *undo.Plan) {
	if len(p.Sessions) > 0 {
		cmd.report("skipped, because they belong to sessions: %s", listText(p.Sessions, 3))
	}
	if len(p.Changed) > 0 {
		most := maxListed
		if cmd.dryRun {
			most = len(p.Changed)
		}
		cmd.report("skipped, because they have changed since: %s", listText(p.Changed, most))
	}
	if len(p.Stranded) > 0 {
		cmd.report("skipped, because they were moved, and their old paths cannot be restored: %s",
			listText(p.Stranded, maxListed))
	}
	if len(p.Blocked) > 0 {
		cmd.report("skipped, because files of sessions are in their way: %s", listText(p.Blocked, maxListed))
	}
	if len(p.ReadOnly) > 0 {
		cmd.report("skipped, because this user may not write them: %s", listText(p.ReadOnly, maxListed))
	}
	cmd.WarnOfExpiry(p)
}

// WarnOfExpiry warns if a plan gives a TTL to files that have none. That is easy to miss in the diff,
// which shows TTLs only in its headers.
func (cmd *Command) WarnOfExpiry(p *undo.Plan) {
	if paths := p.Expiring(); len(paths) > 0 {
		cmd.warn("%s a TTL, and will be deleted when it expires: %s",
			cli.Plural(len(paths), "persistent file gets", "persistent files get"), listText(paths, maxListed))
	}
}

// ReportFailure says why the command that a dry run previews would fail, unless err is nil.
func (cmd *Command) ReportFailure(err error) {
	if err != nil {
		cmd.report("without -dry-run, this would fail: %v", err)
	}
}

// incomplete returns an error if an undo leaves files unrestored: those that the plan skips, and those
// in changed, which other clients have changed during the run.
func incomplete(p *undo.Plan, changed []string) error {
	all := slices.Concat(changed, p.Changed, p.Blocked, p.ReadOnly, p.Stranded)
	if len(all) == 0 {
		return nil
	}
	like := client.ErrRevMismatch
	if len(p.ReadOnly) > 0 && len(all) == len(p.ReadOnly)+len(p.Stranded) {
		like = client.ErrPermission
	}
	return refusalf(like, "%s from the earlier state, such as %s",
		cli.Plural(len(all), "file still differs", "files still differ"), all[0])
}

func nothingWritten(err error) error { return fmt.Errorf("%w: nothing was written", err) }

func (cmd *Command) report(format string, args ...any) {
	fmt.Fprintln(cmd.Errs, cli.PrintableText(cmd.Program+": "+fmt.Sprintf(format, args...)))
}

func (cmd *Command) warn(format string, args ...any) {
	cli.Warn(cmd.Errs, cmd.Program, cli.PrintableText(fmt.Sprintf(format, args...)))
}

// refusal is an error with its own text. It wraps an error of the client, which decides the exit status.
type refusal struct {
	text string
	like error
}

func refusalf(like *client.Error, format string, args ...any) error {
	return &refusal{fmt.Sprintf(format, args...), like}
}

func (r *refusal) Error() string { return r.text }

func (r *refusal) Unwrap() error { return r.like }
