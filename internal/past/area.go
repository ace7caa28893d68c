package past

import (
	"cmp"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Area is the set of files that a read covers: either a path and all files below it, or the files that
// match a glob with wildcards.
type Area struct{ text string }

// AreaOf returns the area of a path or a glob.
func AreaOf(path string) Area {
	if dir, ok := strings.CutSuffix(path, "/**"); ok && !hasWildcard(dir) {
		path = dir
	}
	return Area{cmp.Or(path, "/")}
}

func hasWildcard(path string) bool { return strings.ContainsAny(path, "*?") }

// String returns the path or the glob.
func (a Area) String() string { return a.text }

// Contains reports whether all files of another area are known to be in this one.
func (a Area) Contains(other Area) bool {
	return a == other || !hasWildcard(a.text) && strings.HasPrefix(other.text, strings.TrimSuffix(a.text, "/")+"/")
}

// isCommon reports whether the area lies in a directory of ctl.Dir other than ctl.Links. If a past state
// is read in parts, every Part includes all such files, because they are few, and a reader looks up
// sessions one by one.
func (a Area) isCommon() bool {
	below, ok := strings.CutPrefix(a.text, ctl.Dir+"/")
	name, _, _ := strings.Cut(below, "/")
	return ok && !hasWildcard(name) && ctl.Dir+"/"+name != ctl.Links
}

// linked maps an area inside ctl.Links to the area of the files that those links describe. ok is false
// for an area outside ctl.Links.
func (a Area) linked() (_ Area, ok bool) {
	text, ok := strings.CutPrefix(a.text, ctl.Links)
	return Area{text}, ok && strings.HasPrefix(text, "/")
}

// selects reports whether other contains only files of a, or only the links of such files. A link holds
// a file's session or TTL.
func (a Area) selects(other Area) bool {
	linked, ok := other.linked()
	return a.Contains(other) || ok && a.Contains(linked)
}

// matcher returns a function that reports whether a path is that of a file of the area, or of its
// link.
func (a Area) matcher() (func(path string) bool, error) {
	if !hasWildcard(a.text) {
		return func(path string) bool { return a.selects(Area{path}) }, nil
	}
	g, err := store.CompileGlob(a.text)
	return func(path string) bool {
		linked, ok := Area{path}.linked()
		return g.Match(path) || ok && g.Match(linked.text)
	}, err
}
