package overlap

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

func TestExamples(t *testing.T) {
	paths, complete := Examples([]string{"/shop/**", "/shop/*", "/**/key"})
	assert.T(t, complete)
	assert.Equal(t, []string{"/x/key", "/shop/x", "/shop/x/x", "/shop/key", "/shop/x/key"}, paths)
}

// matchesOf returns which globs match a path, as the store sees it, or "" if none does.
func matchesOf(globs []store.Glob, path string) (key string) {
	for i, g := range globs {
		if g.Match(path) {
			key += fmt.Sprint(i)
		}
	}
	return key
}

// Each combination that a random path has also has an example, and none has two.
func TestExamplesAgreeWithStore(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	random := func(parts ...string) (text string) {
		for range 1 + r.IntN(3) {
			text += "/"
			for range 1 + r.IntN(2) {
				text += parts[r.IntN(len(parts))]
			}
		}
		return text
	}
	for range 30 {
		var texts []string
		var globs []store.Glob
		for range 3 {
			text := random("a", "x", "é", "?", "*", "**")
			texts, globs = append(texts, text), append(globs, store.MustCompileGlob(text))
		}

		paths, complete := Examples(texts)
		assert.T(t, complete, texts)
		found := map[string]bool{"": true}
		for _, path := range paths {
			assert.T(t, store.CheckPath(path) == nil && !found[matchesOf(globs, path)], texts, path)
			found[matchesOf(globs, path)] = true
		}
		for range 200 {
			path := random("a", "x", "é", "b")
			assert.T(t, found[matchesOf(globs, path)], texts, path)
		}
	}
}

func TestTooManyCombinations(t *testing.T) {
	testenv.SkipIfRace(t)
	paths, complete := Examples([]string{"/**a" + strings.Repeat("?", 40), "/b"})
	assert.T(t, !complete)
	assert.Equal(t, []string{"/b"}, paths)
}
