package main

import (
	"go/parser"
	"go/token"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/planted"
)

// The text that a planted bug replaces occurs once in the code, and the result is Go. An unrelated
// failure does not count for it.
func TestBugsApply(t *testing.T) {
	root, err := planted.ModuleRoot(t.Context())
	assert.Equal(t, nil, err)
	bugs, err := chooseBugs(nil)
	assert.Equal(t, nil, err)

	for _, bug := range bugs {
		expected, err := expectedFailure(&bug)
		assert.Equal(t, nil, err, bug.Name)
		assert.T(t, !expected.MatchString("seed 1: reading the last revision at d: too late"), bug.Name)

		files, err := bug.Apply(root)
		if err != nil || len(files) == 0 {
			t.Errorf("%s changes no file: %v", bug.Name, err)
		}
		for path, text := range files {
			_, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
			assert.Equal(t, nil, err, bug.Name)
		}
	}
}

func TestChooseBugs(t *testing.T) {
	bugs, err := chooseBugs([]string{"HasOnDisk"})
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(bugs))
	_, err = chooseBugs([]string{"no such bug"})
	assert.NotEqual(t, nil, err)
}

func TestFindingIn(t *testing.T) {
	for output, want := range map[string]string{
		"PASS\n":                                 "",
		"seed 9: one\n two\n layout: {}\n steps": "seed 9: one\n two",
		"--- FAIL: T/seed=9\n    random_test.go:50: seed 9: a token fell\n    layout: {}\n": "seed 9: a token fell",
		"panic: next moved down\n\ngoroutine 1":                                             "panic: next moved down",
	} {
		assert.Equal(t, want, findingIn(output))
	}
}
