package followers

import (
	"context"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file decides which followers a user sees, and which of their messages.

// WritablePaths returns the paths at or below which a user may write something.
func WritablePaths(v store.View, u *rights.User, paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		ok, _ := u.May(rights.Write, path)
		return !ok && (isFile(v, path) || !u.WritesBelow(path))
	})
}

// Visible returns the rows that follow something at or below the paths that the user may write. It removes the
// message of a row unless the user may read its whole glob, since a message can contain values. It reuses the slice.
// If ctx ends, rows may be missing.
func Visible(ctx context.Context, v store.View, u *rights.User, paths []string, rows []*proto.Watcher) []*proto.Watcher {
	if u.IsAdmin() {
		return rows
	}
	v = v.EndingIf(func() bool { return ctx.Err() != nil })
	type access struct{ row, message bool }
	known := map[watchKey]access{}
	return slices.DeleteFunc(rows, func(w *proto.Watcher) bool {
		key := watchKey{w.Glob, w.OneFile}
		shows, isKnown := known[key]
		if !isKnown {
			if g, err := store.CompileGlob(w.Glob); err == nil && ctx.Err() == nil {
				m := matchesOf(v, g, w.OneFile)
				shows.row = m.haveWritable(v, u, paths)
				shows.message = m.areReadable(u)
			}
			known[key] = shows
		}
		if !shows.message {
			w.Message = ""
		}
		return !shows.row
	})
}

// matches are the paths that a watch follows.
type matches struct {
	path string     // the path of a glob without wildcards, or ""
	glob store.Glob // all other paths; the zero Glob if there can be none
}

func matchesOf(v store.View, g store.Glob, oneFile bool) matches {
	path, isPath := g.Path()
	switch {
	case !isPath:
		return matches{glob: g}
	case oneFile || isFile(v, path):
		return matches{path: path}
	}
	return matches{path, g.OnlyBelow()}
}

func (m matches) hasGlob() bool { return m.glob != store.Glob{} }

// areReadable reports whether the user may read all the paths.
func (m matches) areReadable(u *rights.User) bool {
	if !m.hasGlob() {
		ok, _ := u.May(rights.Read, m.path)
		return ok
	}
	return u.AmongMatches(rights.Read, m.glob, "/") == rights.Everywhere
}

// haveWritable reports whether the user may write one of the paths at or below a target. If the rules do not decide
// that, the existing files do, in one walk for all targets.
func (m matches) haveWritable(v store.View, u *rights.User, targets []string) (found bool) {
	mayWrite := func(path string) bool {
		ok, _ := u.May(rights.Write, path)
		return ok
	}
	var undecided []string
	for _, target := range targets {
		if m.path != "" && isAtOrBelow(m.path, target) && mayWrite(m.path) || m.glob.Match(target) && mayWrite(target) {
			return true
		}
		if !m.hasGlob() || isFile(v, target) {
			continue
		}
		switch u.AmongMatches(rights.Write, m.glob, target) {
		case rights.Everywhere:
			return true
		case rights.Somewhere:
			undecided = append(undecided, target)
		}
	}
	if undecided != nil {
		v.Walk(m.glob, func(path string, _ []byte, _ int64) bool {
			found = mayWrite(path) && slices.ContainsFunc(undecided, func(dir string) bool { return isAtOrBelow(path, dir) })
			return !found
		})
	}
	return found
}

func isAtOrBelow(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}
