package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// TestProgramOnExamplesPage runs the first program of doc/examples/README.md with the commands
// below it. To compile it can take minutes on a busy machine.
func TestProgramOnExamplesPage(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	extendLeases(t, n.c)
	root, err := filepath.Abs("../../..")
	assert.Equal(t, nil, err)
	text, err := os.ReadFile(filepath.Join(root, "doc", "examples", "README.md"))
	assert.Equal(t, nil, err)
	found := regexp.MustCompile("(?s)## A lock in 30 lines\n.*?```go\n(.*?)```.*?((?:\n    [^\n]*)+)").
		FindStringSubmatch(string(text))
	if found == nil {
		t.Fatal("the page has no program")
	}

	dir := t.TempDir()
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "main.go"), []byte(found[1]), 0o644))
	sums, err := os.ReadFile(filepath.Join(root, "go.sum")) // otherwise Go asks the network for them
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "go.sum"), sums, 0o644))
	out := ""
	for line := range strings.Lines(strings.TrimPrefix(found[2], "\n")) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line, "/path/to/the/clone", root))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOOZER_URI="+n.addr)
		all, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s%s", line, all)
		}
		out = string(all)
	}
	_, rev := get(t, n.c, "/imported")
	assert.T(t, rev > 0 && regexp.MustCompile(`^imported at \d+\n$`).MatchString(out), rev, out)
}
