package undo

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// Selector selects the changes to undo: the command that includes revision Rev, or, if Rev is 0, the
// changes of Author.
type Selector struct {
	Rev int64

	Author string    // matched like proto.LogFilter.User
	Since  time.Time // only changes from this time on are selected
	From   int64     // a lower bound for the selected revisions, or 0 if unknown
}

// ErrNoMatch says that a Selector selects no change of a root.
var ErrNoMatch = errors.New("no such change")

// MissingLogError says that the node's log lacks some changes. An undo without them could overwrite
// writes that should stay.
type MissingLogError string

func (e MissingLogError) Error() string { return string(e) }

// WithoutSelected returns a goal for each root that reverts the changes which sel selects. All other
// changes stay, so a file that has changed since is skipped: see Plan.Changed. A root without selected
// changes gets no goal. If no root has any, the error is ErrNoMatch. now is the present revision.
func WithoutSelected(
	ctx context.Context, src Source, roots []string, now int64, sel Selector,
) (goals []*Goal, err error) {
	var c Command
	if sel.Rev > 0 {
		if c, err = findCommand(ctx, src, roots, sel.Rev, now); err != nil {
			return nil, err
		}
	}

	for _, root := range roots {
		g := &Goal{Root: root, Now: now}
		if sel.Rev > 0 {
			err = g.takeBackOlderCommand(ctx, src, c)
		} else {
			err = g.takeBackAuthor(ctx, src, sel)
		}
		if err == nil {
			goals = append(goals, g)
		} else if !errors.Is(err, ErrNoMatch) {
			return nil, err
		}
	}
	if len(goals) == 0 {
		return nil, ErrNoMatch
	}
	return goals, nil
}

// findCommand returns the command that has written revision rev. One transaction of a large command may
// lie outside the roots, so it is also sought in the rest of the tree.
func findCommand(ctx context.Context, src Source, roots []string, rev, now int64) (Command, error) {
	for _, root := range append(roots[:len(roots):len(roots)], "/") {
		ev, err := findNewest(ctx, src, root, proto.LogFilter{From: rev, To: min(rev, now)})
		if err != nil {
			return Command{}, err
		}
		if ev.Rev > 0 {
			return CommandOf(ev.Fields, ev.Rev), nil
		}
	}
	return Command{}, ErrNoMatch
}

// takeBackOlderCommand makes g revert the command c, which need not be the last one at g.Root. It first
// searches the log for the newest change that can belong to c.
func (g *Goal) takeBackOlderCommand(ctx context.Context, src Source, c Command) error {
	span := proto.LogFilter{From: c.Rev, To: c.Rev}
	if c.Begun > 0 {
		span.From = c.Begun + 1
	}
	if c.Begun > 0 && !c.isLast {
		span.To = g.Now
		if c.user() != "" || !c.hasTag {
			span.User = origin.UserOrAddr(c.Author)
		}
	}

	newest, err := findNewest(ctx, src, g.Root, span)
	if err != nil || newest.Rev == 0 {
		return cmp.Or(err, ErrNoMatch)
	}
	return g.takeBackCommand(ctx, src, c, newest.Rev)
}

// takeBackCommand makes g revert the command c. c must have no changes of the root after revision upTo.
func (g *Goal) takeBackCommand(ctx context.Context, src Source, c Command, upTo int64) error {
	from := c.Rev
	g.Change, g.mark = c.Rev, NewMark(Undo, "change", c.Rev)
	if c.Begun > 0 {
		from, g.mark = c.Begun+1, NewMark(Undo, "command", c.Begun, c.id)
	}
	g.mark.undoes = c.Rev

	known := c.Rev // the last revision found to belong to c, so its mark is parsed only once
	err := g.takeBack(ctx, src, from, upTo, func(ev Event) bool {
		if ev.Rev != known && !c.Is(CommandOf(ev.Fields, ev.Rev)) {
			return c.hasUnmarked(ev)
		}
		known = ev.Rev
		return true
	})
	if err == nil && g.selected.begin < g.selected.end {
		noun := cmp.Or(map[Kind]string{Copy: "copy", Move: "move"}[c.Kind], c.Kind.String())
		g.remark("%s: taking back the whole %s that began after revision %d", g.selected.named, noun, c.Begun)
	}
	if err == nil && c.Author == "" { // an expiry has no author
		g.remarkAddedTTL(ctx, src)
	}
	return err
}

// takeBackAuthor makes g revert the changes of sel.Author.
func (g *Goal) takeBackAuthor(ctx context.Context, src Source, sel Selector) error {
	var from, upTo int64
	named, paths, revs := g.Root, make(map[string]bool), make(map[int64]bool)
	filter := proto.LogFilter{User: sel.Author, Since: sel.Since, From: sel.From, To: g.Now}
	for e, err := range readLog(ctx, src, g.Root, filter) {
		if err != nil {
			return err
		}
		paths[e.Path], revs[e.Rev] = true, true
		from, upTo = e.Rev, max(upTo, e.Rev)
	}
	if len(paths) == 0 {
		return ErrNoMatch
	}

	var err error
	g.Root, _, err = narrowRoot(ctx, src, g.Root, maps.Keys(paths), g.Now)
	if err == nil {
		err = g.takeBack(ctx, src, from, upTo, func(ev Event) bool { return revs[ev.Rev] })
	}
	if err == nil {
		g.selected.named, g.mark = named, NewMark(Undo, "user", sel.Author, sel.Since.UnixNano())
	}
	return err
}
