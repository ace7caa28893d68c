package undo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Merge says how the files of a source get into the tree. Every import, copy, move and diff, including a
// dry run, gets its plan from Merge.Plan.
type Merge struct {
	Root  string // the path of the target
	Files Tree   // the source's files, by their target paths at or below Root

	Delete    bool // delete the files that the source lacks
	Overwrite bool // replace files that differ
	Keep      bool // leave files that differ as they are
	Sessions  SessionRule

	// Excludes, if not nil, selects the present files that Delete spares. Files has none of their paths.
	Excludes func(path string) bool

	rewrites bool // also write the files that are equal already, as a move does
}

// Plan returns the changes for a target whose present files are in is. If a present file is in the way
// of a new file, the error is store.ErrNotDir or store.ErrIsDir.
func (m *Merge) Plan(is Tree) (Plan, error) {
	var paths []string
	if m.Delete {
		spared := m.excludedFiles(is)
		paths = slices.DeleteFunc(allPaths(is, m.Files), func(path string) bool { return spared[path].Exists() })
		if len(spared) > 0 {
			if err := checkRoom(allPaths(m.Files, nil), spared); err != nil {
				return Plan{}, fmt.Errorf("an excluded file is in the way: %w", err)
			}
		}
	} else {
		paths = allPaths(m.Files, nil)
		if err := checkRoom(paths, is); err != nil {
			return Plan{}, err
		}
	}

	var kept []string
	paths = slices.DeleteFunc(paths, func(path string) bool {
		old := is[path]
		if !old.Exists() {
			return false
		}
		switch f := m.Files[path]; {
		case !f.Exists():
			return false
		// If the source's file belongs to a session, the target is neither written nor deleted.
		case m.Sessions == LeaveSessions && f.Session != "":
			return true
		// equal values are no conflict, even if the TTLs differ
		case m.Sessions == CopySessions && !m.Overwrite && bytes.Equal(old.Value, f.Value):
			return true
		case m.Keep && !old.Equals(f):
			kept = append(kept, path)
		}
		return m.Keep
	})

	p := compare(nil, paths, is, m.Files, m.Sessions)
	p.Kept = kept
	for _, c := range p.Changes {
		if c.Is.Exists() && c.Want.Exists() && !m.Overwrite {
			p.Conflicts = append(p.Conflicts, c.Path)
		}
	}
	if m.rewrites && len(p.Changes) < len(paths) {
		p.Changes = p.Changes[:0]
		for _, path := range paths {
			if is[path].Session == "" {
				p.Changes = append(p.Changes, Change{Path: path, Is: is[path], Want: m.Files[path]})
			}
		}
	}
	for i := range p.Changes {
		p.Changes[i].depth = depthOf(m.Root)
	}
	return p, nil
}

// excludedFiles returns the files of t that m.Excludes selects.
func (m *Merge) excludedFiles(t Tree) Tree {
	excluded := make(Tree)
	for path, f := range t {
		if m.Excludes != nil && m.Excludes(path) {
			excluded[path] = f
		}
	}
	return excluded
}

// checkRoom returns an error if one of the paths cannot be a file in t, because the path is a directory
// or lies below a file.
func checkRoom(paths []string, t Tree) error {
	isTaken := inTheWay(t, File.Exists)
	for _, path := range paths {
		if t[path].Exists() || !isTaken(path) {
			continue
		}
		for dir := range dirsAbove(path) {
			if t[dir].Exists() {
				return fmt.Errorf("%s: %s: %w", path, dir, store.ErrNotDir)
			}
		}
		return fmt.Errorf("%s: %w", path, store.ErrIsDir)
	}
	return nil
}

// CheckParents returns store.ErrNotDir if a file is in the place of a directory above a path, at
// revision now.
func CheckParents(ctx context.Context, src Source, path string, now int64) error {
	for dir := range dirsAbove(path) {
		switch rev, err := src.RevOf(ctx, dir, now); {
		case rev > 0:
			return fmt.Errorf("%s: %w", dir, store.ErrNotDir)
		// If the user may not read dir, the first write will reveal whether it is a file.
		case rev == store.Dir, errors.Is(err, rights.ErrDenied):
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}
