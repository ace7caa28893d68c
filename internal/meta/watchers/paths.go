package watchers

import (
	"slices"
	"strings"

	"github.com/ha/doozer/proto"
)

// maxPathBytes limits the paths of one query together, so that it fits into a request.
const maxPathBytes = proto.MaxValue / 2

// Cover returns paths that fit into one query, and contain all the given ones. If these are too many, it replaces
// the deepest ones by their directories, and isExact is false.
func Cover(paths []string) (cover []string, isExact bool) {
	cover = slices.Compact(slices.Sorted(slices.Values(paths)))
	for isExact = true; ; isExact = false {
		size, deepest := 0, 0
		for _, path := range cover {
			size, deepest = size+len(path), max(deepest, strings.Count(path, "/"))
		}
		if len(cover) <= proto.MaxWatchersPaths && size <= maxPathBytes {
			return cover, isExact
		}
		for i, path := range cover {
			if strings.Count(path, "/") == deepest {
				cover[i] = parentOf(path)
			}
		}
		slices.Sort(cover)
		cover = slices.Compact(cover)
	}
}

// CommonPath returns the longest path that is, or contains, each of the paths. There must be at least one.
func CommonPath(paths []string) string {
	common := paths[0]
	for _, path := range paths {
		for common != "/" && path != common && !strings.HasPrefix(path, common+"/") {
			common = parentOf(common)
		}
	}
	return common
}

func parentOf(path string) string { return path[:max(1, strings.LastIndexByte(path, '/'))] }
