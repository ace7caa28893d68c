package undo

// This file lets a rerun join an interrupted command (rule 1 in the package comment). Ann imports 600
// files, is interrupted, and repeats the command:
//
//	revision  files     mark
//	11        1 to 512  import 7c1e, begun 10, more follows
//	12                  none: Bob writes another file
//	13        the rest  import 7c1e, begun 10, last
//
// The second run finds that Ann's newest write there has the same id as the run, 7c1e, and says that
// more follows. So it takes over "begun 10", and the undo of 11 or 13 plans all 600 files. If Ann had
// written 12, or if 11 had no tag, as at format 0, the second run would be a command of its own.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// Resume returns the mark for a new run of a command. If the run continues an interrupted one (rule 1 in
// the package comment), the mark gets Mark.Begun of that earlier run, so that both runs are undone
// together. user is "" if the client has not logged in as a user. The goals must hold their present
// files.
//
// If the node cannot search its log, the run counts as a new command, and does not fail: see
// Goal.UnsureRun.
func (m Mark) Resume(ctx context.Context, src Source, goals []*Goal, user string) (Mark, error) {
	var left Command // the newest write of an earlier run among the present files
	for _, g := range goals {
		for _, f := range g.Is {
			if f.Rev > left.Rev && m.isRunOf(MarkIn(f.Fields, f.Rev)) {
				if c := CommandOf(f.Fields, f.Rev); user == "" || c.user() == user {
					left = c
				}
			}
		}
	}

	// A run that has only deleted files leaves no file whose metadata identifies it. Such a run is sought
	// only in the in-memory history, because a search of the journal would delay every command that
	// deletes.
	own := proto.LogFilter{User: cmp.Or(user, origin.UserOrAddr(left.Author)), From: left.Rev}
	if !left.saysMoreFollows() {
		if m.Kind != Undo && !slices.ContainsFunc(goals, func(g *Goal) bool { return g.Deletes }) {
			return m, nil
		}
		own.From = max(left.Rev+1, goals[0].Rev+1, goals[0].Change+1, src.FirstKept(ctx))
	}

	run, err := findAtRoots(ctx, src, goals, own, func(Command) bool { return true })
	if err == nil && m.isRunOf(run.Mark) && run.saysMoreFollows() {
		var end Command // the last transaction of another user's command, which may have done the remaining work
		later := proto.LogFilter{From: run.Rev + 1}
		end, err = findAtRoots(ctx, src, goals, later, func(c Command) bool { return c.isLast })
		isOpen := err == nil && end.Rev == 0
		if isOpen {
			isOpen, err = run.isUnfinished(ctx, src, goals[0].Now)
		}
		if isOpen {
			m.Begun = run.Begun
		}
	}
	if err != nil && left.saysMoreFollows() {
		goals[0].UnsureRun = left.Rev
	}
	return m, ctx.Err()
}

// isUnfinished reports whether the newest transaction of a command says that more follows. For an undo
// it searches the whole tree, because each run can name other paths.
func (c Command) isUnfinished(ctx context.Context, src Source, now int64) (bool, error) {
	if c.Kind != Undo || !c.saysMoreFollows() {
		return c.saysMoreFollows(), nil
	}
	later := proto.LogFilter{User: origin.UserOrAddr(c.Author), From: c.Rev + 1, To: now}
	newest, err := findChange(ctx, src, "/", later, c.Is)
	return err == nil && (newest.Rev == 0 || newest.saysMoreFollows()), err
}

// findAtRoots calls findChange for the root of each goal, up to Goal.Now, and returns the newest result.
func findAtRoots(
	ctx context.Context, src Source, goals []*Goal, f proto.LogFilter, isWanted func(Command) bool,
) (newest Command, _ error) {
	for _, g := range goals {
		f.From, f.To = max(f.From, newest.Rev+1), g.Now
		c, err := findChange(ctx, src, g.Root, f, isWanted)
		if err != nil {
			return Command{}, err
		}
		if c.Rev > 0 {
			newest = c
		}
	}
	return newest, nil
}

// FindRun returns the newest change of a root that passes a filter, and that a run of the command has
// made. Its revision is 0 if the log has none.
func (m Mark) FindRun(ctx context.Context, src Source, root string, f proto.LogFilter) (Command, error) {
	return findChange(ctx, src, root, f, func(c Command) bool { return m.isRunOf(c.Mark) })
}

// findChange returns the command of the newest change at a root that passes both f and isWanted. Its Rev
// is 0 if the log has no such change.
func findChange(
	ctx context.Context, src Source, root string, f proto.LogFilter, isWanted func(Command) bool,
) (Command, error) {
	f.Detail = 1
	for e, err := range readLog(ctx, src, root, f) {
		if errors.As(err, new(MissingLogError)) {
			break
		}
		if c := CommandOf(eventOf(e).Fields, e.Rev); err != nil || isWanted(c) {
			return c, err
		}
	}
	return Command{}, nil
}
