package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// maxSkipped is how many writes without an effect are examined in the search for the last change.
// Beyond it, the user has to name a time.
const maxSkipped = 2000

// The errors of a search for the last change that finds none.
var (
	ErrNoFile = errors.New(
		"no such file or directory, and neither the history nor the journal of the node has its deletion")
	ErrNoChange = errors.New(
		"its latest writes have left the values as they were, or concern sessions, and no earlier change was found")
)

// lastChange is the last command that has changed a value or a TTL at a root.
type lastChange struct {
	*Goal           // with the present files
	command Command // zero: the node cannot list it
	latest  int64   // of any change in the root's directory
}

// BeforeLastChange returns the state of each root without its last command, by rule 2. now is the
// present revision, and user is the name of the user as which src reads, if any.
func BeforeLastChange(ctx context.Context, src Source, roots []string, now int64, user string) ([]*Goal, error) {
	lasts, goals := make([]*lastChange, len(roots)), make([]*Goal, len(roots))
	var unfinished []Command
	for i, root := range roots {
		l, err := findLastChange(ctx, src, root, now)
		if err == nil {
			goals[i], err = l.continueUndo(ctx, src, user)
		}
		if err != nil {
			return nil, err
		}
		lasts[i] = l
		if goals[i] != nil && (l.command.undoes > 0 || len(goals[i].compare(nil).Changes) > 0) {
			unfinished = append(unfinished, l.command)
		}
	}

	for i, l := range lasts {
		if goals[i] != nil && slices.ContainsFunc(unfinished, l.command.Is) {
			continue
		}
		var err error
		goals[i] = l.Goal
		l.isLast = true
		if l.command.Rev == 0 {
			err = l.goBeforeUnlisted(ctx, src)
		} else {
			err = l.takeBackCommand(ctx, src, l.command, l.latest)
		}
		if err != nil {
			return nil, err
		}
	}
	return goals, nil
}

// findLastChange reads the present files of a root, and chooses the command.
func findLastChange(ctx context.Context, src Source, root string, now int64) (*lastChange, error) {
	latest, err := src.RevOf(ctx, PathOf(root), now)
	if err == nil && latest <= 0 {
		latest, err = src.LastChange(ctx, PathOf(root))
	} else if err == nil && IsGlob(root) { // a file has the place of its directory
		err = store.ErrNoEnt
	}
	if errors.Is(err, store.ErrNoEnt) {
		return nil, fmt.Errorf("%s: %w", root, ErrNoFile)
	}

	l := &lastChange{Goal: &Goal{Root: root}, latest: latest}
	if err == nil {
		err = l.ReadPresent(ctx, src, max(now, latest))
	}
	if err == nil {
		err = l.chooseCommand(ctx, src)
	}
	return l, err
}

// chooseCommand finds the newest change that has an effect. If the root is a file, its expiry and a
// session's change count too, since the user asks for them.
func (l *lastChange) chooseCommand(ctx context.Context, src Source) error {
	var owned *SessionError
	earlier := make(Tree) // the files before the changes that were skipped
	seen, skipped := 0, 0
	for ev, err := range readEvents(ctx, src, l.Root, 1, l.latest) {
		after, isNamed := l.Is[ev.Path], ev.Path == l.Root
		if seen++; err == nil && !isNamed && (ev.isExpiry() || after.Session != "" && ev.Rev > after.ownedSince) {
			if owned == nil && after.Session != "" {
				owned = &SessionError{ev.Path, after.Session}
			}
			continue
		}

		var before File
		if err == nil {
			before, err = readFile(ctx, src, ev.Path, ev.Rev-1)
		}
		if after.Rev != ev.Rev {
			after = earlier[ev.Path]
		}
		if err == nil && after.Rev != ev.Rev {
			after, err = readFile(ctx, src, ev.Path, ev.Rev)
		}
		if isTooLate := errors.Is(err, store.ErrTooLate); isTooLate && seen > 1 || skipped == maxSkipped {
			break
		} else if isTooLate && ev.Rev == 0 { // see goBeforeUnlisted
			return nil
		} else if err != nil {
			return err
		}

		session := cmp.Or(after.Session, before.Session)
		if hasEffect(ev.Path, after, before) || MarkIn(ev.Fields, ev.Rev).Kind == Move || isNamed && session != "" {
			l.command, err = commandOfEvent(ctx, src, ev)
			return err
		}
		if earlier[ev.Path], skipped = before, skipped+1; owned == nil && session != "" {
			owned = &SessionError{ev.Path, session}
		}
	}
	if owned != nil {
		return fmt.Errorf("the history has only changes of sessions, so name an earlier time: %w", owned)
	}
	return fmt.Errorf("%s: %w", l.Root, ErrNoChange)
}

// continueUndo returns the goal of the command, if that is an unfinished undo of the user, and otherwise
// nil. With other rights, the rest of a user's undo would include files that it was never going to
// write. The author is the node's word, whereas any client can write a mark.
func (l *lastChange) continueUndo(ctx context.Context, src Source, user string) (*Goal, error) {
	c := l.command
	if c.Kind != Undo || c.undoes+c.goal == 0 || (c.user() != "" && c.user() != user) {
		return nil, nil
	}
	if isUnfinished, err := c.isUnfinished(ctx, src, l.Now); !isUnfinished {
		return nil, err
	}

	// The rest is only at the paths that the undo was given, whose depths its notes have.
	g := &Goal{Root: l.Root, Is: l.Is, Now: l.Now, spared: make(map[string]bool)}
	for ev, err := range readEvents(ctx, src, g.Root, c.Begun+1, l.latest) {
		if err != nil {
			return nil, err
		}
		if own := CommandOf(ev.Fields, ev.Rev); !c.Is(own) {
			g.spared[ev.Path] = c.undoes == 0 && (g.spared[ev.Path] || ev.Rev < c.Rev && !c.hasUnmarked(ev))
		} else if scope := cutToDepth(ev.Path, own.depth); !slices.Contains(g.scopes, scope) {
			g.scopes = append(g.scopes, scope)
		}
	}
	if slices.ContainsFunc(g.scopes, func(scope string) bool { return Contains(scope, PathOf(g.Root)) }) {
		g.scopes = nil
	}

	if c.undoes == 0 {
		g.remark("%s: continuing an undo to revision %d, which was not completed", g.Root, c.goal)
		return g, g.GoBackTo(ctx, src, c.goal)
	}
	undone, err := findCommand(ctx, src, []string{g.Root}, c.undoes, g.Now)
	if err == nil {
		err = g.takeBackCommand(ctx, src, undone, l.latest)
	}
	g.Remarks = nil
	g.remark("%s: continuing the undo of the change %d, which was not completed", g.Root, c.undoes)
	return g, err
}

// FindUndoneImport returns the changes that take back the last command at a root up to revision since, if
// that is an import, and its files are all as before it. g has the root's present files.
func FindUndoneImport(ctx context.Context, src Source, g *Goal, since int64) []Change {
	newest, err := findNewest(ctx, src, g.Root, proto.LogFilter{To: since})
	if err != nil {
		return nil
	}
	l := &lastChange{Goal: &Goal{Root: g.Root}, latest: newest.Rev}
	if err := l.ReadPresent(ctx, src, since); err != nil {
		return nil
	}
	if err := l.chooseCommand(ctx, src); err != nil || l.command.Kind != Import {
		return nil
	}
	if err := l.takeBackCommand(ctx, src, l.command, l.latest); err != nil {
		return nil
	}
	back := l.compare(nil).Changes
	back = slices.DeleteFunc(back, func(c Change) bool { return c.streak.hasLapsed && !g.Is[c.Path].Exists() })
	if slices.ContainsFunc(back, func(c Change) bool { return !g.Is[c.Path].Equals(c.Want) }) {
		return nil
	}
	return back
}
