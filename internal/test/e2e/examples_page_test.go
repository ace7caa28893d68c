package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
)

// TestProgramsOnExamplesPage runs the whole programs of client/README.md with the commands
// of that page. To compile them can take minutes on a busy machine.
func TestProgramsOnExamplesPage(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	extendLeases(t, n.c)
	dir := t.TempDir()

	assert.Equal(t, strings.TrimSpace(printed.Block(t, examplesPage, "read hello")), runExample(t, dir, n.addr, "w.Next()"))

	out := runExample(t, dir, n.addr, "/locks/import")
	_, rev := get(t, n.c, "/imported")
	assert.Equal(t, fmt.Sprint("imported at ", rev), out)
}

const examplesPage = "client/README.md"

// runExample runs the program that contains marker in dir, and returns its output. The first call
// creates the module.
func runExample(t *testing.T, dir, addr, marker string) string {
	t.Helper()
	root, err := filepath.Abs("../../..")
	assert.Equal(t, nil, err)
	text, err := os.ReadFile(filepath.Join(root, examplesPage))
	assert.Equal(t, nil, err)
	commands := regexp.MustCompile(`    go mod init.*\n(    .*\n)+`).Find(text)
	assert.T(t, commands != nil, "the page has no commands")

	lines := slices.Collect(strings.Lines(string(commands)))
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
		lines = lines[len(lines)-1:]
	}

	program := printed.Block(t, examplesPage, marker)
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o644))
	sums, err := os.ReadFile(filepath.Join(root, "go.sum")) // otherwise Go asks the network for them
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "go.sum"), sums, 0o644))

	var out []byte
	for _, line := range lines {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line, "/path/to/the/clone", root))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOOZER_URI="+addr)
		if out, err = cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s%s", line, out)
		}
	}
	return strings.TrimSpace(string(out))
}
