package web

import (
	"context"
	"strings"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// A directory in place of a glob stands for all files below it.

// directoryHeader says that a glob is the path of a directory. The libraries then continue with
// "/dir/**", which keeps its meaning while the directory is empty.
const directoryHeader = "Doozer-Directory"

// globBelow returns the glob of the files below the directory at the plain path dir. It returns any other
// glob unchanged, and so a path that is too long to have a file below it.
func globBelow(dir store.Glob) store.Glob {
	path, isPlain := dir.Path()
	below, err := store.CompileGlob(strings.TrimSuffix(path, "/") + "/**")
	if !isPlain || err != nil {
		return dir
	}
	return below
}

// kindIn returns the revision of the file whose path is g, store.Dir, or store.Missing. A glob with
// wildcards counts as missing.
func kindIn(v visible.View, g store.Glob) int64 {
	path, isPlain := g.Path()
	if !isPlain {
		return store.Missing
	}
	_, rev := v.Get(path)
	return rev
}

// isOfDirectory reports whether the glob of a watch is the path of a directory. The state before its first
// change decides. If there was nothing at the path, the present state decides for a new watch. A watch
// that continues does not change its meaning then, since it would lack the changes in between.
func (s *Server) isOfDirectory(ctx context.Context, who *rights.Login, spec watchSpec, isNew bool) bool {
	if _, isPlain := spec.glob.Path(); !isPlain {
		return false
	}
	kind := store.Missing
	if then, err := s.cfg.Store.At(spec.after.rev); err == nil {
		kind = kindIn(visible.New(ctx, then, who.User()), spec.glob)
	}
	if kind == store.Missing && isNew {
		kind = kindIn(visible.New(ctx, s.cfg.Store.View(), who.User()), spec.glob)
	}
	return kind == store.Dir || spec.after.isOfDir
}
