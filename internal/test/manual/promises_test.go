package manual_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// promiseName matches the name that follows a promise in a page.
var promiseName = regexp.MustCompile(` <!-- promise: ([a-z0-9-]+) -->`)

// Each promise of the manual has a name, which the comment of its test repeats. So neither the test
// nor the promise can be deleted alone.
func TestPromisesAreTested(t *testing.T) {
	tested := testedPromises(t)
	promised := map[string]string{}
	for _, path := range files(t, ".md") {
		text, page := read(t, path), fromRoot(path)
		for _, bullet := range unnamedPromises(text, page == "doc/guarantees.md") {
			t.Errorf("%s: end this promise with <!-- promise: some-name -->: %s", page, bullet)
		}
		for _, m := range promiseName.FindAllStringSubmatch(text, -1) {
			name := m[1]
			if promised[name] != "" {
				t.Errorf("%s: a promise in %s is already named %s: choose another name", page, promised[name], name)
			}
			if tested[name] == "" {
				t.Errorf(`%s: a promise has no test: add the line "// Promise: %s" above the test that checks it`,
					page, name)
			}
			promised[name] = page
		}
	}

	for name, file := range tested {
		if promised[name] == "" {
			t.Errorf("%s: no page has <!-- promise: %s -->: correct the name, or add it to doc/guarantees.md",
				file, name)
		}
	}
}

// testedPromises maps the name of each promise in the comment of a test to the file of that test.
func testedPromises(t *testing.T) map[string]string {
	t.Helper()
	tested := map[string]string{}
	for _, path := range files(t, "_test.go") {
		var names []string // in the comment above the current line
		for line := range strings.Lines(read(t, path)) {
			if name, ok := strings.CutPrefix(line, "// Promise: "); ok {
				names = append(names, strings.TrimSpace(name))
			}
			if strings.HasPrefix(line, "func Test") || strings.HasPrefix(line, "func Fuzz") {
				for _, name := range names {
					tested[name] = fromRoot(path)
				}
			}
			if !strings.HasPrefix(line, "//") {
				names = nil
			}
		}
	}
	return tested
}

// unnamedPromises returns the bullets of a page that need a name and have none. A bullet needs one
// in a section with a named promise and in its subsections, or with wholePage, anywhere.
func unnamedPromises(page string, wholePage bool) (bullets []string) {
	within, outerLevel := false, 0
	for section := range strings.SplitSeq(page, "\n#") {
		level := len(section) - len(strings.TrimLeft(section, "#"))
		if !within || level <= outerLevel {
			within, outerLevel = promiseName.MatchString(section), level
		}
		for line := range strings.SplitSeq(section, "\n") {
			if (within || wholePage) && strings.HasPrefix(line, "- ") && !promiseName.MatchString(line) {
				bullets = append(bullets, line)
			}
		}
	}
	return bullets
}

func TestUnnamedPromises(t *testing.T) {
	const page = "# Title\n- a\n## Promises\n- b\n- c <!-- promise: c -->\n### More\n- d\n## Advice\n- e\n"
	assert.Equal(t, []string{"- b", "- d"}, unnamedPromises(page, false))
	assert.Equal(t, []string{"- a", "- b", "- d", "- e"}, unnamedPromises(page, true))
}
