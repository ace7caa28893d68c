package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/origin"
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

// BeforeLastChange returns the state of a root before its last change. Writes of the same value,
// and files of sessions, are no changes. All writes of one import or undo are one. now is the
// present revision, and user is the name of the user as which src reads, if any.
func BeforeLastChange(ctx context.Context, src Source, root string, now int64, user string) (*Goal, error) {
	g := &Goal{Root: root}
	last, err := src.RevOf(ctx, PathOf(root), now)
	if err == nil && last <= 0 {
		last, err = src.LastChange(ctx, PathOf(root))
	} else if err == nil && IsGlob(root) { // a file has the place of its directory
		err = store.ErrNoEnt
	}
	if errors.Is(err, store.ErrNoEnt) {
		return nil, fmt.Errorf("%s: %w", root, ErrNoFile)
	}
	if err == nil {
		err = g.ReadPresent(ctx, src, max(now, last))
	}
	if err == nil {
		err = g.GoBackTo(ctx, src, last-1)
	}
	if err != nil {
		return nil, err
	}
	if g.IsFile() {
		return g, g.goBeforeFileChange(ctx, src, user)
	}

	ev, err := g.findLastEvent(ctx, src, last)
	if err != nil {
		return nil, err
	}
	m := MarkIn(ev.Fields, ev.Rev)
	if m.Begun > 0 {
		err = g.takeWholeCommand(ctx, src, m, ev, user)
	} else {
		err = g.GoBackTo(ctx, src, ev.Rev-1)
	}
	if err != nil || m.IsUndo {
		return g, err
	}

	// One action of a person can be several changes: an import that was repeated, or a script.
	if earlier := newestMark(g.Was); earlier.isMove && m.isMove {
		g.remark("the change before that is a move, which stays. To take back both, name their sources and targets "+
			"after doozer undo -r %d", earlier.Begun)
	} else if earlier.Begun > 0 && !earlier.IsUndo && !earlier.isMove {
		g.remark("the change before that is an import, which stays. To take back both: doozer undo -r %d %s",
			earlier.Begun, Quote(root))
	} else if n, before := writtenJustBefore(g.Is, ev); n > 0 && m.Begun == 0 {
		g.remark("%s had written %s just before. To take back all: doozer undo -r %d %s",
			origin.Of(ev.Fields).Author, plural(n, "other file"), before, Quote(root))
	}
	return g, nil
}

// goBeforeFileChange sets the goal for a root that is a file, or was. If the command that has
// created the file has deleted a directory to make room, the directory comes back.
func (g *Goal) goBeforeFileChange(ctx context.Context, src Source, user string) error {
	f := g.Is[g.Root]
	m := MarkIn(f.Fields, f.Rev)
	if m.Begun > 0 && len(g.Was) == 0 {
		rev, err := src.RevOf(ctx, g.Root, m.Begun)
		if err != nil && !errors.Is(err, store.ErrTooLate) {
			return err
		}
		if rev == store.Dir {
			return g.takeWholeCommand(ctx, src, m, Event{g.Root, f.Rev, f.Fields}, user)
		}
	}
	return g.skipSameValues(ctx, src)
}

// skipSameValues goes back until a file had another value or lifetime.
func (g *Goal) skipSameValues(ctx context.Context, src Source) error {
	for skipped := 0; g.Is[g.Root].Session == "" && g.Is[g.Root].Equals(g.Was[g.Root]); skipped++ {
		err := g.GoBackTo(ctx, src, g.Was[g.Root].Rev-1)
		if errors.Is(err, store.ErrTooLate) || skipped == maxSkipped {
			return fmt.Errorf("%s: %w", g.Root, ErrNoChange)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findLastEvent returns the latest change of the root's files that has made a difference. g has the
// state before last, which is the latest revision of any change in the root's directory.
func (g *Goal) findLastEvent(ctx context.Context, src Source, last int64) (Event, error) {
	p, glob, selects := g.compare(), globBelow(PathOf(g.Root)), Selector(g.Root)
	if p.differs() {
		for path, f := range g.Is {
			if f.Rev == last {
				return Event{path, last, f.Fields}, nil
			}
		}
		for ev, err := range g.readEvents(ctx, src, glob, last, last) {
			if selects(ev.Path) || err != nil && !errors.Is(err, store.ErrTooLate) {
				return ev, err
			}
		}
		return Event{Rev: last}, nil // the fields of the deletion are unknown
	}

	skipped := 0
	for ev, err := range g.readEvents(ctx, src, glob, 1, last) {
		var before Tree
		if err == nil {
			if ev.Rev == last || !selects(ev.Path) || g.Is[ev.Path].Session != "" {
				continue
			}
			before, err = ReadTree(ctx, src, ev.Path, ev.Rev-1)
		}
		if errors.Is(err, store.ErrTooLate) || skipped == maxSkipped {
			break
		}
		effect := Compare(Tree{ev.Path: g.Is[ev.Path]}, Tree{ev.Path: before[ev.Path]})
		if err != nil || effect.differs() {
			return ev, err
		}
		skipped++
	}

	if len(p.Sessions) > 0 {
		return Event{}, fmt.Errorf("the history has only changes of sessions, so name an earlier time: %w",
			g.refuseSession(p.Sessions[0]))
	}
	return Event{}, fmt.Errorf("%s: %w", g.Root, ErrNoChange)
}

// takeWholeCommand sets the goal for a last change that has a mark. An undo that was interrupted is
// continued. Otherwise all writes of the command are taken back. The writes of other clients in
// that time stay.
func (g *Goal) takeWholeCommand(ctx context.Context, src Source, m Mark, last Event, user string) (err error) {
	scope, what, author := "/", "import", origin.Of(last.Fields).Author
	if m.IsUndo {
		scope, what = cutToDepth(last.Path, m.depth), "undo"
	} else if m.isMove {
		what = "move"
	}
	deletes := m.IsUndo || m.isMove || !g.Is[last.Path].Exists() // an import deletes last, except to make room
	isReplaced := inTheWay(g.Is, func(f File) bool { return MarkIn(f.Fields, f.Rev).Begun == m.Begun })
	var deletions map[string]Event
	g.wants = func(c Change) bool {
		ev, isKnown := deletions[c.Path]
		switch {
		case !Contains(scope, c.Path):
			return false
		case c.Is.Exists():
			ev = Event{c.Path, c.Is.Rev, c.Is.Fields}
		case !isKnown:
			return deletes || isReplaced(c.Path)
		case m.IsUndo && origin.Of(ev.Fields).Author == author: // nodes of 1.0 drop the notes of deletions
			return true
		}
		return ev.Rev <= m.Begun || ev.Rev >= last.Rev || MarkIn(ev.Fields, ev.Rev).Begun == m.Begun
	}

	// With other rights, the rest of a user's undo would include files that it was never going to
	// write. The author is the node's word, whereas any client can write a mark.
	at := strings.LastIndexByte(author, '@')
	if m.goal > 0 && (at < 0 || author[:at] == user) {
		if err := g.GoBackTo(ctx, src, m.goal); err != nil {
			return err
		}
		if len(g.compare().Changes) > 0 {
			g.remark("%s: continuing an undo to revision %d, which was not completed", g.Root, m.goal)
			g.Begun = m.Begun
			return nil
		}
	}

	g.remark("%s: taking back the whole %s that began after revision %d", g.Root, what, m.Begun)
	if err := g.GoBackTo(ctx, src, m.Begun); err != nil {
		return err
	}
	deletions, err = g.findDeletions(g.readEvents(ctx, src, g.historyGlob(), g.Rev+1, last.Rev))
	return err
}

// newestMark returns the mark of the newest file of a tree.
func newestMark(t Tree) Mark {
	var newest File
	for _, f := range t {
		if f.Rev > newest.Rev && f.Session == "" {
			newest = f
		}
	}
	return MarkIn(newest.Fields, newest.Rev)
}

// longestPause is the longest time between two writes that a person takes for one action.
const longestPause = 5 * time.Second

// writtenJustBefore returns how many files the author of a change had written before it without a
// pause, as a script does, and the revision before the first of them.
func writtenJustBefore(t Tree, last Event) (n int, before int64) {
	from := origin.Of(last.Fields)
	var earlier []File
	for _, f := range t {
		if o := origin.Of(f.Fields); f.Rev < last.Rev && f.Session == "" && o.Author != "" && o.Author == from.Author {
			earlier = append(earlier, f)
		}
	}
	slices.SortFunc(earlier, func(a, b File) int { return cmp.Compare(b.Rev, a.Rev) })

	for _, f := range earlier {
		written := origin.Of(f.Fields).Time
		if from.Time.Sub(written) > longestPause {
			break
		}
		n, before, from.Time = n+1, f.Rev-1, written
	}
	return n, before
}
