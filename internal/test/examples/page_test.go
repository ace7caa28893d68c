package examples

import (
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// step is a command on a page, and its expected output.
type step struct{ command, shows string }

// steps returns the commands of a page, in order. They are the lines of indented blocks that begin
// with "$ ". Their output follows them.
func steps(page string) (all []step) {
	open := false // the next lines are output
	for line := range strings.SplitSeq(page, "\n") {
		text, indented := strings.CutPrefix(line, "    ")
		command, typed := strings.CutPrefix(text, "$ ")
		switch {
		case indented && typed:
			all = append(all, step{command: command})
			open = true
		case open && (indented || line == ""):
			all[len(all)-1].shows += strings.TrimRight(text, " ") + "\n"
		default:
			open = false
		}
	}
	return all
}

// quotes returns the blocks of code in a language on a page.
func quotes(page, language string) (all []string) {
	for i, block := range strings.Split(page, "```") {
		if code, ok := strings.CutPrefix(block, language+"\n"); ok && i%2 == 1 {
			all = append(all, code)
		}
	}
	return all
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	return string(text)
}

// unindented returns text without the indentation of its lines.
func unindented(text string) string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, strings.TrimLeft(line, "\t "))
	}
	return strings.Join(lines, "\n")
}
