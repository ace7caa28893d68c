package past

import (
	"cmp"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Area is the files that a read concerns: a path, and the files below it; or those that match a
// glob with wildcards.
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

// isCommon reports whether the area lies in a directory of ctl.Dir other than ctl.Links. Every part
// has all such files: they are few, and a reader asks for sessions one by one.
func (a Area) isCommon() bool {
	below, ok := strings.CutPrefix(a.text, ctl.Dir+"/")
	name, _, _ := strings.Cut(below, "/")
	return ok && !hasWildcard(name) && ctl.Dir+"/"+name != ctl.Links
}

// linked returns the files whose links the area has. It is not ok outside of ctl.Links.
func (a Area) linked() (_ Area, ok bool) {
	text, ok := strings.CutPrefix(a.text, ctl.Links)
	return Area{text}, ok && strings.HasPrefix(text, "/")
}

// selects reports whether another area has only files of this one, or only their links, which say
// how long they live.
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
