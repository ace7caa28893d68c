package glob

import (
	"testing"

	"github.com/bmizerany/assert"
)

// TestMatch has an example for each kind of pattern. The tests of package store compare random ones
// with regular expressions.
func TestMatch(t *testing.T) {
	for _, c := range []struct {
		pattern, path string
		want          bool
	}{
		{"/a", "/a", true}, {"/a", "/a/b", false}, {"/a", "/", false},
		{"/?", "/a", true}, {"/?", "/ab", false}, {"/a?b", "/a/b", false},
		{"/*", "/", true}, {"/*/b", "/a/b", true}, {"/*", "/a/b", false},
		{"/**", "/a/b", true}, {"/**b", "/a/b", true}, {"/a**/c", "/a/b/c", true}, {"/**b", "/a/c", false},
		{"/?", "/ä", true}, {"/??", "/ä", false}, {"/*??", "/ä", false}, {"/*?", "/ä", true}, {"/?b", "/漢b", true},
		{"/?*ö", "/äö", true}, {"/ä?", "/äöü", false}, {"/**?", "/a/漢", true}, {"/?", "/äa", false},
		{"", "", false},
	} {
		p := Compile(c.pattern)
		assert.Equal(t, c.want, p.Match(c.path), c)
	}
	assert.T(t, !new(Pattern).Match("/a"))
}

// TestAutomaton steps over a path in pieces, as a walk through directories does.
func TestAutomaton(t *testing.T) {
	p := Compile("/dir/*-x/**end")
	assert.Equal(t, "/dir/", p.Prefix())
	set := make([]uint64, p.Rest().Words())
	p.Rest().Start(set)
	assert.T(t, p.Rest().Step(set, "a-x"))
	assert.T(t, p.Rest().Step(set, "/"))
	assert.T(t, !p.Rest().Accepts(set))
	assert.T(t, p.Rest().Step(set, "b/the-end"))
	assert.T(t, p.Rest().Accepts(set))
	p.Rest().Start(set)
	assert.T(t, !p.Rest().Step(set, "a/x"))
	literal := Compile("/a")
	assert.Equal(t, (*Automaton)(nil), literal.Rest())
}

func TestTokenize(t *testing.T) {
	assert.Equal(t, "/a/*?", Tokenize("/a/*?"))
	assert.Equal(t, "/\xff?*", Tokenize("/***?*"))
}

func TestBelow(t *testing.T) {
	for _, c := range []struct {
		pattern, dir string
		some, all    bool
	}{
		{"/a/b", "/", true, false},
		{"/a/b", "/a/", true, false},
		{"/a/b", "/a/b/", false, false},
		{"/a/b", "/b/", false, false},
		{"/a/**", "/", true, false},
		{"/a/**", "/a/", true, true},
		{"/a/**", "/a/b/", true, true},
		{"/a/**", "/ab/", false, false},
		{"/a**", "/a/", true, true},
		{"/a**", "/ab/", true, true},
		{"/*", "/", true, false},
		{"/*", "/a/", false, false},
		{"/*/b", "/a/", true, false},
		{"/*/**", "/a/", true, true},
		{"/**/x", "/a/b/", true, false},
		{"/**", "/", true, true},
		{"", "/", false, false},
	} {
		p := Compile(c.pattern)
		some, all := p.Below(c.dir)
		assert.Equal(t, c.some, some, c)
		assert.Equal(t, c.all, all, c)
	}
}
