package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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

// lastChange is the last command at a root that has an effect.
type lastChange struct {
	*Goal   // with the present files
	command Command
	path    string // of a file that it has changed; "": the node knows only its revision
	latest  int64  // of any change in the root's directory
}

// BeforeLastChange returns the state of each root without its last command. Writes of the same value,
// files of sessions and expiries are no commands. If that command is an undo that the user has not
// finished, the goals finish it. now is the present revision, and user is the name of the user as
// which src reads, if any.
func BeforeLastChange(ctx context.Context, src Source, roots []string, now int64, user string) ([]*Goal, error) {
	lasts, goals := make([]*lastChange, len(roots)), make([]*Goal, len(roots))
	var unfinished []Command
	for i, root := range roots {
		l, err := findLastChange(ctx, src, root, now)
		if err == nil {
			goals[i], err = l.planRest(ctx, src, user)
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
		goals[i] = l.Goal
		if err := l.takeBackAll(ctx, src); err != nil {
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
	if err != nil {
		return nil, err
	}
	ev, err := l.findEffective(ctx, src)
	if err == nil {
		l.path = ev.Path
		l.command, err = commandOfEvent(ctx, src, ev)
	}
	return l, err
}

// findEffective returns the latest change of the root without which a file would be different now.
// Of a root that is a file, an expiry and a session's change count too, since the user asks for them.
func (l *lastChange) findEffective(ctx context.Context, src Source) (Event, error) {
	expired, sessions := make(map[string]bool), make(map[string]string)
	seen, skipped := 0, 0
	var expiry Event // the latest one
	for ev, err := range readEvents(ctx, src, l.Root, 1, l.latest) {
		is, isNamed := l.Is[ev.Path], ev.Path == l.Root
		var before Tree
		seen++
		switch {
		case errors.Is(err, store.ErrTooLate) && seen == 1:
			return Event{Rev: l.latest}, nil
		case err != nil:
		case is.Session != "" && !isNamed:
			sessions[ev.Path] = is.Session
			continue
		case ev.isExpiry() && !isNamed:
			expired[ev.Path] = !is.Exists()
			if expiry.Rev == 0 {
				expiry = ev
			}
			continue
		default:
			before, err = ReadTree(ctx, src, ev.Path, ev.Rev-1)
		}
		if (errors.Is(err, store.ErrTooLate) && seen > 1) || skipped == maxSkipped {
			break
		}

		was := before[ev.Path]
		if err != nil || isNamed && (is.Session != "" || was.Session != "") {
			return ev, err
		}
		isMoved := !ev.Del && !expired[ev.Path] && MarkIn(ev.Fields, ev.Rev).Kind == Move // it may be the only copy now
		if isMoved || (hasEffect(ev.Path, is, was) && !(expired[ev.Path] && was.Lifetime > 0)) {
			return ev, nil
		}
		skipped++
		if was.Session != "" {
			sessions[ev.Path] = was.Session
		}
	}

	if len(sessions) == 0 && expiry.Rev > 0 {
		before, _ := ReadTree(ctx, src, expiry.Path, expiry.Rev-1) // it only chooses the error
		if owner := before[expiry.Path].Session; owner != "" {
			sessions[expiry.Path] = owner
		}
	}
	if len(sessions) > 0 {
		path := slices.Min(slices.Collect(maps.Keys(sessions)))
		return Event{}, fmt.Errorf("the history has only changes of sessions, so name an earlier time: %w",
			&SessionError{path, sessions[path]})
	}
	return Event{}, &NoChangeError{l.Root}
}

// NoChangeError is ErrNoChange for a root.
type NoChangeError struct{ Root string }

func (e *NoChangeError) Error() string { return e.Root + ": " + ErrNoChange.Error() }

// Unwrap returns ErrNoChange.
func (e *NoChangeError) Unwrap() error { return ErrNoChange }

// takeBackAll sets the goal without the command.
func (l *lastChange) takeBackAll(ctx context.Context, src Source) error {
	if l.path == "" {
		return l.goBeforeUnlisted(ctx, src)
	}
	return l.takeBackCommand(ctx, src, l.command, &selection{upTo: l.latest, isLast: true, effective: l.command.Rev})
}

// planRest returns the goal of the command, if that is an undo of the user which may be unfinished,
// and otherwise nil. With other rights, the rest of a user's undo would include files that it was
// never going to write. The author is the node's word, whereas any client can write a mark.
func (l *lastChange) planRest(ctx context.Context, src Source, user string) (g *Goal, err error) {
	c := l.command
	if c.Kind != Undo || c.Begun == 0 || c.isLast || (c.user() != "" && c.user() != user) {
		return nil, nil
	}
	g = &Goal{Root: l.Root, Is: l.Is, Now: l.Now}
	others := make(map[string]bool) // the files that other commands have changed during the undo

	switch {
	case c.undoes > 0:
		if err = l.takeBackRest(ctx, src, g); errors.Is(err, ErrNoMistake) {
			return nil, nil
		}
		g.Remarks = nil
		g.remark("%s: continuing the undo of the change %d, which was not completed", g.Root, c.undoes)
	case c.goal > 0:
		for ev, failure := range readEvents(ctx, src, g.Root, c.Begun+1, l.latest) {
			if failure != nil {
				return nil, failure
			}
			if ev.Rev < c.Rev && !c.Is(CommandOf(ev.Fields, ev.Rev)) && !c.hasUnmarked(ev) {
				others[ev.Path] = true
			}
		}
		err = g.GoBackTo(ctx, src, c.goal)
		g.remark("%s: continuing an undo to revision %d, which was not completed", g.Root, c.goal)
	default:
		return nil, nil
	}

	scope := cutToDepth(l.path, c.depth)
	g.wants = func(change Change) bool { return Contains(scope, change.Path) && !others[change.Path] }
	g.mark.Begun = c.Begun
	return g, err
}

// takeBackRest sets a goal without the command that the last one has begun to take back. The error is
// ErrNoMistake if its last transaction was written after all, outside the root.
func (l *lastChange) takeBackRest(ctx context.Context, src Source, g *Goal) error {
	c := l.command
	later, err := c.FindRun(ctx, src, "/", proto.LogFilter{User: c.user(), From: c.Rev + 1, To: g.Now})
	if err != nil || later.isLast {
		return cmp.Or(err, ErrNoMistake)
	}
	undone, err := findCommand(ctx, src, []string{g.Root}, c.undoes, g.Now)
	if err != nil {
		return err
	}
	return g.takeBackCommand(ctx, src, undone, &selection{upTo: l.latest, isLast: true, effective: c.Rev})
}
