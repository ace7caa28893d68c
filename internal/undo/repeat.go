package undo

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/proto"
)

// recentRevs is how many revisions are searched for a run of which no file is left, because it has only
// deleted, or others have changed them all. Each command pays for that search.
const recentRevs = 2000

// lastChangeTime limits the search for the revision with which those end. It takes that long only far
// back in the journal, where an unfinished run is unlikely.
const lastChangeTime = time.Second

// Resume returns the mark for a run of a command. If the user's last run at the goals' roots has not
// written its last transaction, this one belongs to it, unless another command has done that work
// since. user is "" for a client without one. The goals need their present files.
func (m Mark) Resume(ctx context.Context, src Source, goals []*Goal, user string) (Mark, error) {
	if m.Begun > 0 {
		return m, nil
	}
	var newest Command
	for _, g := range goals {
		c, err := m.findLastRun(ctx, src, g, user, lastChangeTime/time.Duration(len(goals)))
		if err != nil {
			return m, err
		}
		if c.Rev > newest.Rev {
			newest = c
		}
	}
	if !newest.isLast {
		m.Begun = newest.Begun
	}
	return m, nil
}

// findLastRun returns the last change of a root that the user's earlier run has made, or that has
// completed its work. A node that cannot search must not stop the command, which then is a new one.
// patience is the root's share of lastChangeTime.
func (m Mark) findLastRun(
	ctx context.Context, src Source, g *Goal, user string, patience time.Duration,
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
		c, _ := findChange(ctx, src, g.Root, proto.LogFilter{From: visible.Rev, To: g.Now}, decides)
		return c, ctx.Err()
	}

	upTo := g.Now
	if g.Deletes || m.Kind == Undo { // then the root is not new, which would take a search of the whole journal
		brief, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		if last, err := src.LastChange(brief, PathOf(g.Root)); err == nil {
			upTo = min(last, g.Now)
		}
	}
	recent := proto.LogFilter{From: max(visible.Rev, g.Change, g.Rev, upTo-recentRevs, 0) + 1, To: upTo}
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
