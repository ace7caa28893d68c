package manual_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// A step of the runbook that can lose data begins with a warning, and no command of a drill stands
// among the steps.
func TestRunbookWarns(t *testing.T) {
	dangerous := regexp.MustCompile(`(?m)^ {7}.*(\bmv |-delete|>/var/lib|-force-quorum|-follow|false now|doozer undo -at)`)
	ofDrill := regexp.MustCompile(`(?m)^ {4,}.*(\./bin/|\bkill |\brm )`)
	runbook, _, _ := strings.Cut(page(t, "doc/recover.md"), "\n## Drills\n")
	text := runbook + page(t, "doc/recover-rare.md") +
		page(t, "doc/undo.md") + page(t, "doc/durability.md")
	assert.Equal(t, "", ofDrill.FindString(text))

	warned := 0
	for _, step := range regexp.MustCompile(`(?m)^\d+\. `).Split(text, -1) {
		if command := dangerous.FindString(step); command != "" {
			warned++
			assert.T(t, strings.HasPrefix(step, "**Warning: "), command)
		}
	}
	assert.T(t, warned >= 5, warned)
}
