package manual_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// testNames returns the names of all tests in the repository.
func testNames(t *testing.T) map[string]bool {
	t.Helper()
	tests := map[string]bool{}
	defined := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for _, path := range files(t, "_test.go") {
		for _, m := range defined.FindAllStringSubmatch(read(t, path), -1) {
			tests[m[1]] = true
		}
	}
	return tests
}

// TestDocsNameTests checks that each test exists that a page, or a comment of the packages with
// proofs, names.
func TestDocsNameTests(t *testing.T) {
	tests := testNames(t)
	check := func(path string, named *regexp.Regexp) {
		for _, m := range named.FindAllStringSubmatch(read(t, path), -1) {
			if !tests[m[1]] {
				t.Errorf("%s names %s, and there is no such test", fromRoot(path), m[1])
			}
		}
	}

	for _, path := range append(files(t, ".md"), root+"/consensus/sim/mutants/found.txt") {
		check(path, regexp.MustCompile("`(Test\\w+)`"))
	}
	for _, path := range files(t, ".go") {
		if regexp.MustCompile(`/(consensus|peer|journal)/`).MatchString(path) && !strings.Contains(path, "/mutants/") &&
			!strings.HasSuffix(path, "_test.go") {
			check(path, regexp.MustCompile(`(?m)^//.*\b(Test[A-Z]\w+)`))
		}
	}
}

// TestDocsNameFiles checks that each Go file that a page names exists, and so does each function
// that is named after it, as in `slots.go`, `named`.
func TestDocsNameFiles(t *testing.T) {
	sources := files(t, ".go")
	named := regexp.MustCompile("`([\\w/-]+\\.go)`((?:, `[a-z]\\w*`)*)")
	count := 0
	for _, page := range files(t, ".md") {
		for _, m := range named.FindAllStringSubmatch(read(t, page), -1) {
			count++
			text := ""
			for _, path := range sources {
				if strings.HasSuffix(path, "/"+m[1]) {
					text += read(t, path)
				}
			}
			if text == "" {
				t.Errorf("%s names %s, and there is no such file", fromRoot(page), m[1])
			}
			for _, name := range strings.FieldsFunc(m[2], func(r rune) bool { return strings.ContainsRune(", `", r) }) {
				if !regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + name + `\(`).MatchString(text) {
					t.Errorf("%s names %s in %s, and there is no such function",
						fromRoot(page), name, m[1])
				}
			}
		}
	}
	assert.T(t, count > 20, count)
}
