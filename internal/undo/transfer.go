package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Transfer is a copy or a move of a file or a directory. A directory merges with an existing one.
type Transfer struct {
	From      string // a valid path
	To        string // as TargetOf takes it; Plan replaces it by the result
	Move      bool
	Overwrite bool // replace other values
}

// The reasons to refuse a Transfer, besides the errors of package store, *AmbiguousError and
// *SessionError.
var (
	ErrOverlap = errors.New("one contains the other")
	ErrExists  = errors.New("there already with another value")
	ErrCtl     = errors.New("the cluster keeps " + ctl.Dir + " for itself")
)

// AmbiguousError says that the target of a directory ends with a slash. It has both meanings.
type AmbiguousError struct{ Into, As string }

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("the target %s/ is ambiguous for a directory: write %s for the directory itself, or %[1]s for its files",
		e.As, e.Into)
}

// TargetOf returns the new path of a file or directory. For a file, a final slash means "into". For
// a directory it is an *AmbiguousError, because cp and rsync disagree. The root has no other
// spelling, and gets the files of a directory.
func TargetOf(from, to string, isFile bool) (string, error) {
	dir, hasSlash := strings.CutSuffix(to, "/")
	switch {
	case hasSlash && isFile:
		return to + path.Base(from), nil
	case !hasSlash, to == "/":
		return to, nil
	case from == "/": // it has no name, so both meanings agree
		return dir, nil
	}
	return "", &AmbiguousError{Into: to + path.Base(from), As: dir}
}

// Rebase returns the path that a file at or below from has at or below to.
func Rebase(file, from, to string) string {
	return strings.TrimSuffix(to, "/") + strings.TrimPrefix(file, strings.TrimSuffix(from, "/"))
}

// CheckApart returns ErrOverlap if one of two paths is at or below the other.
func CheckApart(from, to string) error {
	if Contains(from, to) || Contains(to, from) {
		return fmt.Errorf("%s and %s overlap: %w", from, to, ErrOverlap)
	}
	return nil
}

// Plan returns the writes of the transfer at revision now. Those of a move have their Original. The
// files of sessions in a directory stay where they are, and Plan.Sessions has their paths. The caller
// checks Plan.Blocked, and the user's right to write.
func (t *Transfer) Plan(ctx context.Context, src Source, now int64) (Plan, error) {
	if err := t.resolveTarget(ctx, src, now); err != nil {
		return Plan{}, err
	}
	from, err := ReadTree(ctx, src, t.From, now)
	if err != nil {
		return Plan{}, err
	}
	to, err := ReadTree(ctx, src, t.To, now)
	if err != nil {
		return Plan{}, err
	}
	return t.compare(from, to)
}

// resolveTarget sets To to a path, and makes the checks that need no list of files.
func (t *Transfer) resolveTarget(ctx context.Context, src Source, now int64) error {
	rev, err := src.RevOf(ctx, t.From, now)
	if err != nil {
		return err
	}
	if rev == store.Missing {
		return fmt.Errorf("%s: %w", t.From, store.ErrNoEnt)
	}
	if t.To, err = TargetOf(t.From, t.To, rev > 0); err != nil {
		return err
	}
	err = checkWritable(t.To)
	if t.Move {
		err = cmp.Or(err, checkWritable(t.From), CheckApart(t.From, t.To))
	}
	if err != nil {
		return err
	}

	for dir := range DirsAbove(t.To) {
		switch rev, err := src.RevOf(ctx, dir, now); {
		case rev > 0:
			return fmt.Errorf("%s: %w", dir, store.ErrNotDir)
		case rev == store.Dir, errors.Is(err, rights.ErrDenied): // the first write finds a hidden file
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}

// checkWritable returns an error for a path that no transfer may change.
func checkWritable(path string) error {
	err := store.CheckPath(path)
	if ctl.Contains(path) {
		err = ErrCtl
	}
	if err != nil {
		return fmt.Errorf("%.100s: %w", path, err)
	}
	return nil
}

// compare is Plan for the files of the source and of the target.
func (t *Transfer) compare(from, to Tree) (p Plan, err error) {
	if owner := from[t.From].Session; owner != "" && t.Move {
		return p, &SessionError{t.From, owner}
	}
	isTaken, m := inTheWay(to, File.Exists), Mark{isMove: t.Move, depth: depthOf(t.To)}

	for _, path := range slices.Sorted(maps.Keys(from)) {
		f, target := from[path], Rebase(path, t.From, t.To)
		if f.Session != "" && path != t.From { // the copy of one value, such as an address, is to stay
			p.Sessions = append(p.Sessions, path)
			continue
		}
		c := Change{Path: target, Is: to[target], Was: File{Value: f.Value, Rev: Unwritten, Lifetime: f.Lifetime}, mark: m}
		if t.Move {
			c.Original = &Change{Path: path, Is: f}
		}

		switch err := checkWritable(target); {
		case err != nil:
			return Plan{}, err
		case !c.Is.Exists() && isTaken(target):
			return Plan{}, obstacleError(to, target)
		case c.Is.Session != "":
			p.Blocked = append(p.Blocked, target)
		case c.Is.Exists() && !c.Is.Equals(c.Was) && !t.Overwrite:
			return Plan{}, fmt.Errorf("%s is %w", target, ErrExists)
		case t.Move, !c.Is.Equals(c.Was):
			p.Changes = append(p.Changes, c)
		}
	}
	return p, nil
}

// obstacleError says why a tree has no room for a new file.
func obstacleError(t Tree, path string) error {
	for dir := range DirsAbove(path) {
		if t[dir].Exists() {
			return fmt.Errorf("%s: %w", dir, store.ErrNotDir)
		}
	}
	return fmt.Errorf("%s: %w", path, store.ErrIsDir)
}

// FindHalfMove returns the deletion of a moved file, if the goals have one and restore no file.
// They would then delete its only copy.
func FindHalfMove(goals []*Goal) (deletion Change, found bool) {
	for _, g := range goals {
		for _, c := range g.compare().Changes {
			if !c.Is.Exists() {
				return Change{}, false
			}
			if !c.Was.Exists() && MarkIn(c.Is.Fields, c.Is.Rev).isMove {
				deletion, found = c, true
			}
		}
	}
	return deletion, found
}
