// This file has the code for the history and the nodes of older releases.

package undo

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/store"
)

// commandOfEvent returns the command that has made a change. The log of an old node lacks the mark, so
// the mark is then sought in the history, and in the written file.
func commandOfEvent(ctx context.Context, src Source, ev Event) (Command, error) {
	if !ev.isBare {
		return CommandOf(ev.Fields, ev.Rev), nil
	}
	for whole, err := range src.History(ctx, ev.Path, ev.Rev, ev.Rev) {
		if !errors.Is(err, store.ErrTooLate) {
			return CommandOf(whole.Fields, ev.Rev), err
		}
	}
	t, err := src.Files(ctx, ev.Path, ev.Rev)
	if f := t[ev.Path]; f.Exists() {
		ev.Fields = f.Fields
	}
	return CommandOf(ev.Fields, ev.Rev), err
}

// hasUnmarked reports whether a change belongs to a command although an old node shows no mark for it.
// Nodes of release 1.0.0 drop the notes of deletions, and the log of the first releases has no notes at
// all. Such a change counts if it has the command's author, and lies within the command's revisions.
func (c Command) hasUnmarked(ev Event) bool {
	if c.Begun == 0 || ev.Rev <= c.Begun || ev.Rev >= c.Rev {
		return false
	}
	mayLackNote := ev.isBare || (ev.Del && c.Kind == Undo && !c.hasTag && origin.Note(ev.Fields) == nil)
	return mayLackNote && origin.Of(ev.Fields).Author == c.Author
}

// goBeforeUnlisted sets the goal to the state just before l.latest. It is for an old node that cannot
// list that change, because it has no log and its history is too short. Its journal still has the old
// states, so a single revision can be undone, but not a command of several transactions.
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

// inferRoots derives the two roots of a move from the paths in its transaction, if the mark lacks them.
// It returns nil if the paths do not pair up. A move keeps the order of its files, so the first source
// belongs to the first target.
func (t *movingTxn) inferRoots() *moveRoots {
	targets := slices.Sorted(slices.Values(t.written))
	sources := without(slices.Clone(t.all), targets)
	if t.Kind != Move || len(sources) == 0 || len(sources) != len(targets) {
		return nil
	}
	r := &moveRoots{sources[0], targets[0]}
	for path.Base(r.from) == path.Base(r.to) && CheckApart(path.Dir(r.from), path.Dir(r.to)) == nil {
		r.from, r.to = path.Dir(r.from), path.Dir(r.to)
	}
	if !slices.EqualFunc(sources, targets, func(from, to string) bool { return Rebase(from, r.from, r.to) == to }) {
		return nil
	}
	return r
}
