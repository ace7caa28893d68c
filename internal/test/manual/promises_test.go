package manual_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// Each promise, an item of a list in these parts of the manual, is quoted in the comment of the
// test that checks it, after the word "Promise". So nobody deletes the test, or changes the
// promise, alone.
func TestPromisesAreTested(t *testing.T) {
	comments := testComments(t)
	for _, part := range []struct {
		path, from, to string
		least          int
	}{
		{"doc/guarantees.md", "Writes", "Clocks", 30},
		{"doc/design.md", "Renewals in the history", "Clients", 7},
		{"doc/security.md", "Who can do what", "What is not protected", 10},
		{"doc/upgrade-notes.md", "What still holds", "Older programs and files", 1},
		{"doc/durability.md", "What still holds", "Durable writes", 1},
	} {
		_, text, _ := strings.Cut(page(t, part.path), "## "+part.from+"\n")
		text, _, _ = strings.Cut(text, "## "+part.to+"\n")
		promises := regexp.MustCompile(`(?m)^- (.*)$`).FindAllStringSubmatch(text, -1)
		assert.T(t, len(promises) >= part.least, part.path, len(promises))
		for _, p := range promises {
			if promise := regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(p[1],
				"$1"); !strings.Contains(comments, " Promise: "+promise+" ") {
				t.Errorf("%s: no comment of a test quotes the promise: %s", part.path, promise)
			}
		}
	}
}

// testComments returns the comments in front of all tests, in one line.
func testComments(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	ofTest := regexp.MustCompile(`(?m)((?:^//.*\n)+)func (?:Test|Fuzz)`)
	for _, path := range files(t, "_test.go") {
		for _, m := range ofTest.FindAllStringSubmatch(read(t, path), -1) {
			all.WriteString(regexp.MustCompile(`(?m)^//`).ReplaceAllString(m[1], " "))
		}
	}
	return strings.Join(strings.Fields(all.String()), " ") + " "
}
