package store

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/ha/doozer/store/internal/glob"
)

// Glob is a compiled pattern of paths. "?" matches one character of a name, "*" any number of
// characters of one name, and "**" any number of characters, "/" included. "/**" matches every
// file. A Glob is immutable. The zero Glob matches nothing.
type Glob struct{ pattern glob.Pattern }

// CompileGlob compiles a pattern of at most MaxPath bytes. Its error wraps ErrBadPath.
//
// The result has a bit for each pair of a position and a distinct byte of the pattern: at most 150 kB. So
// a watch with the most costly glob takes about nine times the memory of an ordinary one.
func CompileGlob(pattern string) (Glob, error) {
	if len(pattern) > MaxPath {
		return Glob{}, fmt.Errorf("%w: a glob of %d bytes, at most %d", ErrBadPath, len(pattern), MaxPath)
	}
	if pattern != "/" && !wellFormed(pattern, isGlobByte) || !utf8.ValidString(pattern) {
		return Glob{}, &PathError{Path: pattern, Why: whyMalformed(pattern, isGlobByte)}
	}
	if err := checkNormalForm(pattern); err != nil {
		return Glob{}, err
	}
	return compileGlob(pattern), nil
}

// MustCompileGlob is CompileGlob for a pattern that is a constant. It panics if the pattern is
// wrong.
func MustCompileGlob(pattern string) Glob {
	g, err := CompileGlob(pattern)
	if err != nil {
		panic(err)
	}
	return g
}

// compileGlob compiles a pattern without checks.
func compileGlob(pattern string) Glob { return Glob{glob.Compile(pattern)} }

func isGlobByte(c byte) bool { return c == '?' || c == '*' || isNameByte(c) }

// String returns the pattern.
func (g Glob) String() string { return g.pattern.String() }

// Match reports whether the glob matches the whole path.
func (g Glob) Match(path string) bool { return g.pattern.Match(path) }

// Below reports whether the glob matches some of the paths below a directory, and whether it
// matches all of them. If it cannot tell, some is true and all is false.
func (g Glob) Below(dir string) (some, all bool) { return g.pattern.Below(dirPrefix(dir)) }

// In reports whether the glob matches some of the paths in a range, and whether it matches all of them.
// If it cannot tell, some is true and all is false.
func (g Glob) In(r Range) (some, all bool) {
	start := r.commonStart()
	some, all = g.pattern.Below(dirPrefix(r.Dir) + start)
	// Pattern.Below covers only longer paths, so check the file whose name equals start separately.
	isFirst := start != "" && r.hasName(start) && g.Match(dirPrefix(r.Dir)+start)
	return some || isFirst, all
}

// DirectlyIn reports whether the glob matches some, and whether it matches all, of the range's files
// that are directly in r.Dir. If it cannot tell, some is true and all is false.
func (g Glob) DirectlyIn(r Range) (some, all bool) {
	dir := dirPrefix(r.Dir)
	start, isInDir := strings.CutPrefix(g.pattern.Prefix(), dir)
	overlaps := r.hasName(start) || g.hasWildcard() && strings.HasPrefix(r.From, start)
	if isInDir && (!overlaps || strings.Contains(start, "/")) {
		return false, false
	}
	some, all = g.In(r)
	return some, all || strings.HasSuffix(g.String(), "*") && g.Match(dir+r.commonStart())
}

// Dir returns the directory that contains all matches: the names before the one with the first
// wildcard.
func (g Glob) Dir() string {
	if !g.hasWildcard() {
		return parentDir(g.String())
	}
	return parentDir(g.pattern.Prefix())
}

// Path returns the only path that the glob can match. ok is false if the glob has wildcards.
func (g Glob) Path() (path string, ok bool) { return g.String(), !g.hasWildcard() }

// AndBelow returns the glob that matches the path g and all paths below it. It returns a glob with wildcards
// unchanged. The result is for watches and logs, in which a path can be a file at one revision and a
// directory at another. A search of one revision needs g itself, or OnlyBelow.
func (g Glob) AndBelow() Glob {
	switch path, isPlain := g.Path(); {
	case !isPlain || path == "":
		return g
	case path == "/":
		return g.OnlyBelow()
	default:
		return Glob{glob.CompileTree(path)}
	}
}

// OnlyBelow returns the glob of all paths below g, which must be a path without wildcards.
func (g Glob) OnlyBelow() Glob { return compileGlob(dirPrefix(g.String()) + "**") }

// Root returns the glob from which AndBelow has made g. ok is false for other globs.
func (g Glob) Root() (root Glob, ok bool) {
	if !g.pattern.IsTree() {
		return Glob{}, false
	}
	return compileGlob(g.String()), true
}

// hasWildcard reports whether the glob can match more than one path.
func (g Glob) hasWildcard() bool { return g.pattern.Rest() != nil }

// tokens returns the pattern in a normal form, in which each run of two or more stars is a single token.
func (g Glob) tokens() string { return g.pattern.Tokens() }
