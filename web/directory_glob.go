package web

import (
	"strings"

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

// isOfDirectory reports whether the glob of a new watch is the path of a directory. The state before its
// first change decides, or the present state if there was nothing at the path. The watch's positions record
// the answer: a watch that changed its meaning when it continues would lack the changes in between.
func (rq *request) isOfDirectory(spec watchSpec) bool {
	if _, isPlain := spec.glob.Path(); !isPlain {
		return false
	}
	kind := store.Missing
	if then, err := rq.cfg.Store.At(spec.after.rev); err == nil {
		kind = kindIn(rq.visible(then), spec.glob)
	}
	if kind == store.Missing {
		kind = kindIn(rq.visible(rq.cfg.Store.View()), spec.glob)
	}
	return kind == store.Dir
}
