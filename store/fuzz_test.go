package store

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/worktest"
)

// FuzzApply applies any bytes as a mutation. If they decode, encoding the result must give the same
// bytes.
func FuzzApply(f *testing.F) {
	for _, path := range []string{"/a", "/a/b", "/", "/" + strings.Repeat("x", 200), "/a:b", "/a/ä"} {
		m, _ := EncodeSet(path, []byte("value"), 300)
		f.Add(m)
		m, _ = EncodeDel(path, Clobber)
		f.Add(m)
	}

	for _, fields := range []string{"", "fields"} {
		m, _ := EncodeStep(&Step{Kind: Set, Path: "/a/b", Rev: 2, Fields: []byte(fields), Persistent: true})
		f.Add(m)
		f.Add(bytes.Replace(m, []byte{kindSet | persistent}, []byte{kindDel | persistent}, 1))
	}

	f.Add(EncodeNop())
	f.Add([]byte{formOne, 0, kindDir, 2, '/', 'a'})
	for _, steps := range [][]Step{
		{{Kind: Set, Path: "/a/c", Value: []byte("v")}, {Kind: Del, Path: "/a/b", Rev: Clobber}},
		{{Kind: Check, Path: "/a/b", Rev: 1}, {Kind: Set, Path: "/a"}, {Kind: Set, Path: "/b", Rev: Clobber}},
		{
			{Kind: Del, Path: "/ctl/sess/a"},
			{Kind: Set, Path: "/ctl/gone"},
			{Kind: Set, Path: "/ctl/link/a/b"},
			{Kind: Del, Path: "/a/b", Rev: 1},
		},
		{{Kind: Set, Path: "/a@b"}, {Kind: Del, Path: "/漢", Fields: []byte("fields")}},
		{
			{Kind: Compare, Path: "/a/b", Of: Created, Is: Equal, Rev: 2},
			{Kind: Compare, Path: "/a/b", Of: Value, Is: Less | Not, Value: []byte("x")},
		},
		{
			{Kind: CompareRange, Path: "/a", Of: Rev, Is: Less | Equal, Rev: 2, From: "b"},
			{Kind: DelRange, Path: "/a", Rev: Clobber, To: "c", Fields: []byte("fields")},
		},
		{
			{Kind: Set, Path: "/a/b", Rev: Clobber, Persistent: true},
			{Kind: Set, Path: "/ctl/link/a/b", Fields: []byte("fields"), Persistent: true},
		},
		{
			{Kind: CompareRange, Path: "/", Of: Files, Is: Equal, Rev: 1},
			{Kind: DelRange, Path: "/", Rev: 2, From: "a", To: "ä"},
			{Kind: Set, Path: "/A"},
		},
	} {
		m, err := EncodeTxn(steps)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(m)
		f.Add(requireFormat(m, 1))
		f.Add(requireFormat(m, 300))
	}

	strange, _ := EncodeSet("/漢", nil, Clobber)
	f.Add(bytes.Replace(strange, []byte("漢"), []byte("⚡"), 1)) // no node proposes this name, but all have to apply it
	f.Add([]byte{formNumbered, 1, formNop})
	f.Add([]byte{formNumbered, 0, formOne})
	f.Add([]byte{formOne, 0, kindSet, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 'a'})
	f.Fuzz(func(t *testing.T, m []byte) {
		s, _ := New(Config{})
		on, _ := EncodeSet("/ctl/format", []byte("1"), Clobber)
		s.Apply([]Entry{{1, on}, {2, set("/a/b")}}, 2, nil)
		results := s.Apply([]Entry{{3, m}}, 3, nil)
		assert.Equal(t, 1, len(results))
		checkTree(t, s)
		d := decodeMutation(m)
		o, err := d.op, d.err
		if err != nil {
			assert.Equal(t, err.Error(), results[0].Error())
			text, rev := s.View().Get("/ctl/err")
			assert.T(t, rev == 3 && string(text) == err.Error(), string(text))
			return
		}

		again := EncodeNop()
		if d.steps != nil {
			again, err = EncodeTxn(stepsOf(d.steps))
		} else if o.rec != nil {
			again, err = EncodeStep(&stepsOf([]op{o})[0])
		}
		if d.format > 0 && (errors.As(err, new(*LettersError)) || len(d.steps) > MaxSteps || len(m) > maxMutation) {
			return // only another release proposes this
		}
		assert.Equal(t, nil, err)
		again = requireFormat(again, d.format)
		assert.T(t, bytes.Equal(m, again), m, again)
	})
}

func stepsOf(ops []op) (steps []Step) {
	for _, o := range ops {
		s, _ := o.toStep()
		steps = append(steps, s)
	}
	return steps
}

var (
	pathRegexp   = regexp.MustCompile(`^(/|(/[A-Za-z0-9._-]+)+)$`) // of paths that every format allows
	newRegexp    = regexp.MustCompile(`^(/|(/[A-Za-z0-9._:@%+,-]+)+)$`)
	globRegexp   = regexp.MustCompile(`^(/|(/[A-Za-z0-9._:@%+,?*-]+)+)$`)
	storedRegexp = regexp.MustCompile(`^(/|(/[A-Za-z0-9._:@%+,\x{80}-\x{10ffff}-]+)+)$`)
)

// FuzzPath compares the checks of paths with regular expressions. TestLetters is about paths beyond
// ASCII.
func FuzzPath(f *testing.F) {
	for _, s := range []string{
		"", "/", "a", "/a", "/a/", "//", "/a//b", "/a_b/c-d.E9", "/ü", "/a b", "/a\n", "/a:b@c%+,", "/a~", "/\xff",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		short := len(s) <= MaxPath && strings.Count(s, "/") <= MaxNames
		matches := func(r *regexp.Regexp) bool { return r.MatchString(s) && !strings.HasSuffix(s, "\n") }
		assert.Equal(t, matches(pathRegexp), IsPlainPath(s))
		assert.Equal(t, short && utf8.ValidString(s) && matches(storedRegexp), CheckStoredPath(s) == nil)
		_, err := CompileGlob(s)
		if strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) {
			assert.T(t, CheckPath(s) != nil || CheckStoredPath(s) == nil && err == nil, s)
			return
		}
		assert.Equal(t, short && matches(newRegexp), CheckPath(s) == nil)
		assert.Equal(t, len(s) <= MaxPath && matches(globRegexp), err == nil)
	})
}

func FuzzGlob(f *testing.F) {
	for _, glob := range append(modelGlobs, "/***", "/*?*/b**", "/a", "/") {
		f.Add(glob, "/a/b")
		f.Add(glob, "/a-b/ab/b")
		f.Add(glob, "/漢/äb")
	}

	f.Add("/"+strings.Repeat("*a?", 60)+"**/b", "/"+strings.Repeat("aab", 70)+"/c/b")
	f.Fuzz(func(t *testing.T, glob, path string) {
		g, err := CompileGlob(glob)
		if err != nil || CheckPath(path) != nil {
			return
		}
		want := toRegexp(glob).MatchString(path)
		steps := worktest.Measure(func() {
			if g.Match(path) != want {
				t.Fatalf("%q matches %q: %v, want %v", glob, path, !want, want)
			}
		})
		_, most := g.pattern.MatchWithin(path, 0)
		assert.T(t, steps.All <= most && most <= (len(glob)/64+1)*len(path), steps, most)
	})
}

// TestGlobRandom matches short globs of a small alphabet, which covers most cases, and long ones
// whose states take more than one word.
func TestGlobRandom(t *testing.T) {
	testenv.SkipIfRace(t)
	r := rand.New(rand.NewPCG(3, 3))
	random := func(alphabet string, n int) string {
		s, letters := "/", []rune(alphabet)
		for range n {
			s += string(letters[r.IntN(len(letters))])
		}
		return s
	}

	matched := 0
	for i := range 40_000 {
		n := 1 + r.IntN(7)
		if i%10 == 0 {
			n = 1 + r.IntN(150)
		}
		glob, path := random("abä/*?*", n), random("abäö/", r.IntN(n)+1)
		g, err := CompileGlob(glob)
		if err != nil || CheckPath(path) != nil {
			continue
		}
		want := toRegexp(glob).MatchString(path)
		if g.Match(path) != want {
			t.Fatalf("%q matches %q: %v, want %v", glob, path, !want, want)
		}
		if want {
			matched++
		}
	}
	assert.T(t, matched > 1000, matched)
}
