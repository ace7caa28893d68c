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
		"no change to undo was found: the latest changes are expiries, writes by sessions, or writes of equal values")
)

// lastChange is the last command that has changed a value or a TTL at a root.
type lastChange struct {
	*Goal           // the root and its present files
	command Command // the zero value if the node cannot list the change
	latest  int64   // the revision of the latest change at or below PathOf(Root)
}

// BeforeLastChange returns a goal for each path or glob in roots. The goal undoes the last command
// there, as rule 2 in the package comment defines it. now is the present revision, and user is the name
// of the user as which src reads, if any.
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

// goBeforeUnlisted sets the goal to the state just before l.latest. It is for a node that cannot list
// that change, because its log begins later or has a gap. If the node still has the earlier state, a single
// revision can be undone, but not a command of several transactions.
func (l *lastChange) goBeforeUnlisted(ctx context.Context, src Source) error {
	if err := l.GoBackTo(ctx, src, l.latest-1); err != nil {
		return err
	}
	for _, f := range l.Is {
		if begun := MarkIn(f.Fields, f.Rev).Begun; f.Rev == l.latest && begun > 0 {
			return MissingLogError(fmt.Sprintf("the node cannot list the last command at %s, "+
				"which began after revision %d (-r goes back there)", l.Root, begun))
		}
	}
	return nil
}

// findLastChange reads the present files at root, and finds the last command that has changed a value or
// a TTL there, or has moved a file there. Rule 2 in the package comment has the exceptions.
func findLastChange(ctx context.Context, src Source, root string, now int64) (*lastChange, error) {
	latest, err := src.RevOf(ctx, PathOf(root), now)
	if err == nil && latest <= 0 {
		latest, err = src.LastChange(ctx, PathOf(root))
	} else if err == nil && IsGlob(root) { // the glob's directory is a file, so nothing matches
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

// chooseCommand sets l.command to the last command that has had an effect at l.Root. It searches the
// changes of the root from the newest one backwards. For "undo /a":
//
//	revision  change                      result
//	14        /a/switch expires           ignored, without a read
//	13        /a/port is set to 81 again  skipped, because it has no effect
//	12        /a/port goes from 80 to 81  chosen
//
// "undo /a/switch" would choose 14, because the user has named that very file.
func (l *lastChange) chooseCommand(ctx context.Context, src Source) error {
	search := commandSearch{Goal: l.Goal, src: src, earlier: make(Tree)}
	seen, skipped := 0, 0
	for ev, err := range readEvents(ctx, src, l.Root, 1, l.latest) {
		seen++
		if err == nil && search.ignores(ev) {
			search.noteSession(ev.Path, l.Is[ev.Path].Session)
			continue
		}

		var before, after File
		if err == nil {
			before, after, err = search.readStates(ctx, ev)
		}
		isTooLate := errors.Is(err, store.ErrTooLate)
		switch {
		case isTooLate && seen > 1, skipped == maxSkipped:
			return search.notFoundError()
		case isTooLate && ev.Rev == 0: // the node cannot list any change: see goBeforeUnlisted
			return nil
		case err != nil:
			return err
		case search.chooses(ev, before, after):
			l.command = CommandOf(ev.Fields, ev.Rev)
			return nil
		}

		skipped++
		search.earlier[ev.Path] = before
		search.noteSession(ev.Path, cmp.Or(after.Session, before.Session))
	}
	return search.notFoundError()
}

// commandSearch holds the state of one call of chooseCommand.
type commandSearch struct {
	*Goal
	src Source
	// earlier has, for each file with changes that the search has skipped as having no effect, the state
	// before the oldest of them.
	earlier Tree
	owned   *SessionError // the first file of a session that the search has passed
}

// ignores reports whether a change is an expiry, or a write to a file that already belonged to its
// present session. A change of the very file that the user has named is never ignored.
func (s *commandSearch) ignores(ev Event) bool {
	if ev.Path == s.Root {
		return false
	}
	present := s.Is[ev.Path]
	return ev.isExpiry() || present.Session != "" && ev.Rev > present.ownedSince
}

// readStates returns the states of a file just before and just after a change.
func (s *commandSearch) readStates(ctx context.Context, ev Event) (before, after File, err error) {
	before, err = readFile(ctx, s.src, ev.Path, ev.Rev-1)
	if err != nil {
		return File{}, File{}, err
	}
	for _, known := range []Tree{s.Is, s.earlier} {
		if known[ev.Path].Rev == ev.Rev {
			return before, known[ev.Path], nil
		}
	}
	after, err = readFile(ctx, s.src, ev.Path, ev.Rev)
	return before, after, err
}

// chooses reports whether a change ends the search, so that its command is the one to undo.
func (s *commandSearch) chooses(ev Event, before, after File) bool {
	isMove := MarkIn(ev.Fields, ev.Rev).Kind == Move
	isNamedSessionFile := ev.Path == s.Root && (before.Session != "" || after.Session != "")
	return hasEffect(ev.Path, after, before) || isMove || isNamedSessionFile
}

// noteSession remembers the first file that belongs to a session, so that notFoundError can name it.
func (s *commandSearch) noteSession(path, session string) {
	if s.owned == nil && session != "" {
		s.owned = &SessionError{path, session}
	}
}

// notFoundError explains why the search has found no command.
func (s *commandSearch) notFoundError() error {
	if s.owned != nil {
		return fmt.Errorf("the latest changes concern only files of sessions, so name a time to go back to: %w", s.owned)
	}
	return fmt.Errorf("%s: %w", s.Root, ErrNoChange)
}

// continueUndo returns the goal that finishes l.command, if that command is an unfinished undo of the
// same user. Otherwise it returns nil. Ann runs "undo -r 5 /app/db", which is interrupted:
//
//	revision  changes                 mark
//	11        some files in /app/db   undo to 5, begun 10, depth 2, more follows
//	12        Bob sets /app/db/x      none
//	13        more files in /app/db   as for 11
//
// Her "undo /app" then does not revert 11 and 13, but brings the remaining files to revision 5. It
// keeps to /app/db, because of the depth 2, and spares /app/db/x.
func (l *lastChange) continueUndo(ctx context.Context, src Source, user string) (*Goal, error) {
	c := l.command
	if !c.mayBeContinuedBy(user) {
		return nil, nil
	}
	if isUnfinished, err := c.isUnfinished(ctx, src, l.Now); !isUnfinished {
		return nil, err
	}
	g := &Goal{Root: l.Root, Is: l.Is, Now: l.Now}
	if err := g.limitToScopeOf(ctx, src, c, l.latest); err != nil {
		return nil, err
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

// mayBeContinuedBy reports whether user may continue the command c: c must be an undo that has recorded
// what it reverts, and must not be another user's. A user with other permissions could change files that
// the original undo was never going to write. The check uses the author, which the node records, because
// any client can forge a Mark.
func (c Command) mayBeContinuedBy(user string) bool {
	hasGoal := c.undoes > 0 || c.goal > 0
	return c.Kind == Undo && hasGoal && (c.user() == "" || c.user() == user)
}

// limitToScopeOf sets g.scopes to the path arguments of the unfinished undo c, whose depths are in its
// marks. If c is a rollback, g.spared gets the files that other commands have changed while c ran.
func (g *Goal) limitToScopeOf(ctx context.Context, src Source, c Command, upTo int64) error {
	g.spared = make(map[string]bool)
	isRollback := c.undoes == 0
	for ev, err := range readEvents(ctx, src, g.Root, c.Begun+1, upTo) {
		if err != nil {
			return err
		}
		writer := CommandOf(ev.Fields, ev.Rev)
		switch {
		case c.Is(writer):
			scope := cutToDepth(ev.Path, writer.depth)
			if !slices.Contains(g.scopes, scope) {
				g.scopes = append(g.scopes, scope)
			}
		case isRollback && ev.Rev < c.Rev && !c.hasUnmarked(ev):
			g.spared[ev.Path] = true
		}
	}
	if slices.ContainsFunc(g.scopes, func(scope string) bool { return Contains(scope, PathOf(g.Root)) }) {
		g.scopes = nil
	}
	return nil
}

// FindUndoneImport checks whether the last command at g.Root up to revision since is an import that has
// been undone: all its files are now as they were before it. If so, it returns the changes of that undo,
// and otherwise nil. g.Is must hold the present files.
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
