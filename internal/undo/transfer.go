package undo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Transfer is a copy or a move of a file or a directory. A directory merges with an existing one.
type Transfer struct {
	From      string // a valid path
	To        string // the target as typed; Plan replaces it by the result of TargetOf
	Move      bool
	Overwrite bool // replace target files that have other values
	Expose    bool // the caller accepts a rights.Exposure
}

// The reasons to refuse a Transfer, besides the errors of package store, *AmbiguousError and
// *SessionError.
var (
	ErrOverlap = errors.New("one path contains the other")
	ErrCtl     = errors.New("the cluster keeps " + ctl.Dir + " for itself")
)

// AmbiguousError says that the target for a directory ends with a slash. That could mean Into, a new
// entry within the target, or As, the target itself.
type AmbiguousError struct{ Into, As string }

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("the target %s/ is ambiguous for a directory: write %s for the directory itself, or %[1]s for its files",
		e.As, e.Into)
}

// TargetOf returns the new path of a file or directory that is copied or moved. For a file, a final
// slash in the target means "into that directory". For a directory it is an *AmbiguousError, because cp
// and rsync disagree. The target "/" cannot be typed without its slash, so it receives the directory's
// files.
func TargetOf(from, to string, isFile bool) (string, error) {
	dir, hasSlash := strings.CutSuffix(to, "/")
	switch {
	case hasSlash && isFile:
		return to + path.Base(from), nil
	case !hasSlash, to == "/":
		return to, nil
	case from == "/": // "/" has no base name, so copying it into dir and as dir are the same
		return dir, nil
	}
	return "", &AmbiguousError{Into: to + path.Base(from), As: dir}
}

// Rebase replaces the prefix from in the path file by to: /a/x, /a and /b give /b/x.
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

// Plan returns the writes of the transfer at revision now, and the present files of the paths it writes.
// The writes of a move have their MovesFrom. The files of sessions in a directory stay where they are,
// and Plan.Sessions has their paths. The caller checks Plan.Blocked, Plan.Conflicts, and the user's
// permission to write.
func (t *Transfer) Plan(ctx context.Context, src Source, now int64) (Plan, []*Goal, error) {
	if err := t.resolveTarget(ctx, src, now); err != nil {
		return Plan{}, nil, err
	}
	from, err := ReadTree(ctx, src, t.From, now)
	if err != nil {
		return Plan{}, nil, err
	}
	target := &Goal{Root: t.To}
	if err := target.ReadPresent(ctx, src, now); err != nil {
		return Plan{}, nil, err
	}
	p, err := t.planMerge(from, target.Is)
	if t.Move {
		return p, []*Goal{target, {Root: t.From, Is: from, Now: now}}, err
	}
	return p, []*Goal{target}, err
}

// resolveTarget replaces t.To, the target as typed, by the target's path. It also makes the checks that
// need no list of files.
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
	return CheckParents(ctx, src, t.To, now)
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

// planMerge returns the transfer's plan, given the present files of its source and its target.
func (t *Transfer) planMerge(from, to Tree) (p Plan, err error) {
	if owner := from[t.From].Session; owner != "" && t.Move {
		return p, &SessionError{t.From, owner}
	}

	m := Merge{Root: t.To, Files: make(Tree, len(from)), Overwrite: t.Overwrite, rewrites: t.Move}
	var sessions []string
	for path, f := range from {
		target := Rebase(path, t.From, t.To)
		if f.Session != "" && path != t.From { // a session's file is copied only if the user has named it
			sessions = append(sessions, path)
			continue
		}
		if err := checkWritable(target); err != nil {
			return p, err
		}
		m.Files[target] = File{Value: f.Value, Rev: Unwritten, Lifetime: f.Lifetime}
	}

	if p, err = m.Plan(to); err != nil {
		return p, err
	}
	slices.Sort(sessions)
	p.Sessions = sessions
	for i := range p.Changes {
		if t.Move {
			path := Rebase(p.Changes[i].Path, t.To, t.From)
			p.Changes[i].MovesFrom = &Change{Path: path, Is: from[path]}
		}
	}
	return p, nil
}

// Pairs yields the old and the new path of each of a plan's changes. Call Plan first.
func (t *Transfer) Pairs(changes []Change) iter.Seq2[string, string] {
	return func(yield func(from, to string) bool) {
		for _, c := range changes {
			if !yield(Rebase(c.Path, t.To, t.From), c.Path) {
				return
			}
		}
	}
}

// Mark returns the mark for the transfer's writes. Call Plan first.
func (t *Transfer) Mark() Mark {
	if !t.Move {
		return NewMark(Copy, t.From, t.To)
	}
	m := NewMark(Move, t.From, t.To)
	m.moves, m.roots = toWrittenFiles, moveRoots{t.From, t.To}.depths()
	return m
}
