package undo

import (
	"iter"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A root names the files of a goal. It is the path of a file or a directory, or a glob.

// IsGlob reports whether a root has wildcards.
func IsGlob(root string) bool { return strings.ContainsAny(root, "*?") }

// PathOf returns a root that is a path, or else the directory that has all matches of the glob.
func PathOf(root string) string {
	wildcard := strings.IndexAny(root, "*?")
	if wildcard < 0 {
		return root
	}
	return root[:max(1, strings.LastIndexByte(root[:wildcard], '/'))]
}

// MatcherOf returns a function that reports whether the file at a path belongs to a valid root. Only
// a root within ctl.Dir selects files of the cluster itself.
func MatcherOf(root string) func(path string) bool {
	matches := func(path string) bool { return Contains(root, path) }
	if IsGlob(root) {
		glob, _ := store.CompileGlob(root) // an invalid glob matches nothing
		matches = glob.Match
	}
	return func(path string) bool { return matches(path) && ctl.Contains(root) == ctl.Contains(path) }
}

// Overlap reports whether two roots may have files in common. For a glob, only the text before the first
// wildcard counts.
func Overlap(a, b string) bool {
	prefix := func(root string) string {
		if IsGlob(root) {
			return root[:strings.IndexAny(root, "*?")]
		}
		return strings.TrimSuffix(root, "/") + "/"
	}
	return ctl.Contains(a) == ctl.Contains(b) &&
		(strings.HasPrefix(prefix(a), prefix(b)) || strings.HasPrefix(prefix(b), prefix(a)))
}

// Quote returns a root as a word for a shell.
func Quote(root string) string {
	if IsGlob(root) {
		return "'" + root + "'"
	}
	return root
}

func globBelow(dir string) string { return strings.TrimSuffix(dir, "/") + "/**" }

// Contains reports whether a path is root, or lies below it.
func Contains(root, path string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == '/' || root == "/")
}

// dirsAbove yields the directories that contain a path, except "/": /a/b and then /a for /a/b/c.
func dirsAbove(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for end := strings.LastIndexByte(path, '/'); end > 0 && yield(path[:end]); {
			end = strings.LastIndexByte(path[:end], '/')
		}
	}
}

// anyDirAbove reports whether one of the directories that contain a path passes a test.
func anyDirAbove(path string, test func(dir string) bool) bool {
	for dir := range dirsAbove(path) {
		if test(dir) {
			return true
		}
	}
	return false
}

// dirSet has the directories that contain some files.
type dirSet map[string]bool

func (dirs dirSet) addAbove(path string) {
	for dir := range dirsAbove(path) {
		if dirs[dir] {
			return // the higher directories are in the set already
		}
		dirs[dir] = true
	}
}

// depthOf returns the number of components in a path: 2 for /a/b.
func depthOf(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }

// cutToDepth returns the first depth components of a path: /a for /a/b and 1.
func cutToDepth(path string, depth int) string {
	for i := range len(path) {
		if path[i] != '/' {
			continue
		}
		if depth == 0 {
			return path[:max(i, 1)]
		}
		depth--
	}
	return path
}
