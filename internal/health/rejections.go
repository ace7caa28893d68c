package health

import (
	"maps"
	"slices"

	"github.com/ha/doozer/internal/meta/watchers"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// rejectedFiles reports the mirrors whose checks reject their files. The fault is not in the nodes, so it is no
// obstacle for a script.
func (f Facts) rejectedFiles() Finding {
	var rejections []proto.Rejection
	if f.OtherRejections != nil {
		rejections = f.OtherRejections()
	}
	for _, n := range f.nodes() {
		rejections = append(rejections, n.Rejections...)
	}
	if len(rejections) == 0 {
		return Finding{}
	}

	globs, roots := map[string]bool{}, []string(nil)
	for _, r := range rejections {
		if roots = append(roots, rootOf(r)); r.Glob != "" {
			globs[r.Glob] = true
		}
	}
	files := "their files"
	if len(globs) > 0 {
		files = list(slices.Collect(maps.Keys(globs)), ", ")
	}
	return Finding{AtRisk, causeRejected, "programs reject " + files + ", so they ignore changes, and may fail to restart",
		"Run doozer watchers " + watchers.CommonPath(roots) + " for the errors, and correct or undo the change"}
}

// rootOf returns a file or directory that has all files of a rejection.
func rootOf(r proto.Rejection) string {
	g, err := store.CompileGlob(r.Glob)
	if err != nil { // The glob is hidden.
		return "/"
	}
	if path, isPath := g.Path(); isPath {
		return path
	}
	return g.Dir()
}
