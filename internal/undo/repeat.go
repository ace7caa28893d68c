package undo

import (
	"context"
	"errors"
	"sync"

	"github.com/ha/doozer/proto"
)

// recentRevs is how many revisions are searched at least for a run of which no file is left, because it
// has only deleted, or others have changed them all. Each command pays for that search.
const recentRevs = 2000

// historyMargin is how many revisions may leave the history before a search has reached them.
const historyMargin = 256

// Resume returns the mark for a run of a command. If the user's last run at the goals' roots has not
// written its last transaction, this one belongs to it, unless another command has done that work
// since. user is "" for a client without one. The goals need their present files.
func (m Mark) Resume(ctx context.Context, src Source, goals []*Goal, user string) (Mark, error) {
	if m.Begun > 0 {
		return m, nil
	}
	var newest Command
	var foundAt *Goal
	firstKept := sync.OnceValue(func() int64 { return src.FirstKept(ctx) })
	for _, g := range goals {
		c, err := m.findLastRun(ctx, src, g, user, firstKept)
		if err != nil {
			return m, err
		}
		if c.Rev > newest.Rev {
			newest, foundAt = c, g
		}
	}
	if newest.Begun == 0 || newest.isLast {
		return m, nil
	}

	// The last transaction may be at another root, and too old for the search there.
	isEnd := func(c Command) bool { return c.isLast && c.Is(newest) }
	for _, g := range goals {
		if g == foundAt {
			continue
		}
		end, err := findChange(ctx, src, g.Root, proto.LogFilter{From: newest.Rev + 1, To: g.Now}, isEnd)
		if err != nil {
			g.UnsureRun = newest.Rev
		}
		if err != nil || end.Rev > 0 {
			return m, ctx.Err()
		}
	}
	m.Begun = newest.Begun
	return m, nil
}

// findLastRun returns the last change of a root that the user's earlier run has made, or that has
// completed its work. A node that cannot search must not stop the command, which then is a new one.
func (m Mark) findLastRun(
	ctx context.Context, src Source, g *Goal, user string, firstKept func() int64,
) (Command, error) {
	isOwn := func(c Command) bool { return m.isRunOf(c.Mark) && (user == "" || c.user() == user) }
	var visible Command
	for _, f := range g.Is {
		if f.Rev > visible.Rev && m.isRunOf(MarkIn(f.Fields, f.Rev)) && isOwn(CommandOf(f.Fields, f.Rev)) {
			visible = CommandOf(f.Fields, f.Rev)
		}
	}
	decides := func(c Command) bool {
		replacesRoot := c.owns > 0 && c.owns-1 <= depthOf(g.Root)
		return isOwn(c) || (c.isLast && (m.isRunOf(c.Mark) || replacesRoot))
	}

	// The last transaction may have only deleted, or others have overwritten its files.
	if visible.Rev > 0 && !visible.isLast {
		c, err := findChange(ctx, src, g.Root, proto.LogFilter{From: visible.Rev, To: g.Now}, decides)
		if err != nil {
			g.UnsureRun = visible.Rev
		}
		return c, ctx.Err()
	}

	known, after := max(visible.Rev, g.Change, g.Rev), g.Now-recentRevs
	if known < after && (g.Deletes || m.Kind == Undo) && firstKept() > 0 {
		after = min(after, g.beforeDeletions(firstKept()))
	}
	recent := proto.LogFilter{From: max(known, after) + 1, To: g.Now}
	examined := 0
	c, _ := findChange(ctx, src, g.Root, recent, func(c Command) bool {
		examined++
		return decides(c) || examined > maxSkipped
	})
	if !decides(c) {
		c = visible
	}
	return c, ctx.Err()
}

// beforeDeletions returns the revision after which to search for a run that has only deleted. That is
// shortly before the newest file, but within the history: the journal would delay each such command.
func (g *Goal) beforeDeletions(firstKept int64) int64 {
	newest := max(g.Change, g.Rev)
	for _, f := range g.Is {
		newest = max(newest, f.Rev)
	}
	if newest < firstKept {
		return firstKept + historyMargin
	}
	return max(newest-recentRevs, firstKept)
}

// FindRun returns the newest change of a root that passes a filter, and that a run of the command has
// made. Its revision is 0 if the log has none.
func (m Mark) FindRun(ctx context.Context, src Source, root string, f proto.LogFilter) (Command, error) {
	return findChange(ctx, src, root, f, func(c Command) bool { return m.isRunOf(c.Mark) })
}

// findChange is FindRun for any wanted change.
func findChange(
	ctx context.Context, src Source, root string, f proto.LogFilter, isWanted func(Command) bool,
) (Command, error) {
	f.Detail = 1
	for e, err := range readLog(ctx, src, root, f) {
		if errors.Is(err, errors.ErrUnsupported) || errors.As(err, new(MissingLogError)) {
			break
		}
		if c := CommandOf(eventOf(e).Fields, e.Rev); err != nil || isWanted(c) {
			return c, err
		}
	}
	return Command{}, nil
}

// isRunOf reports whether two marks are of commands with the same kind and arguments.
func (m Mark) isRunOf(other Mark) bool {
	return other.hasTag && m.Kind == other.Kind && m.id == other.id
}
