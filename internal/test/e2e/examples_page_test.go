package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
)

// TestProgramsOnExamplesPage runs the whole programs of doc/examples/README.md with the commands
// of that page. To compile them can take minutes on a busy machine.
func TestProgramsOnExamplesPage(t *testing.T) {
	t.Parallel()
	n := startNode(t, "A")
	extendLeases(t, n.c)

	assert.Equal(t, strings.TrimSpace(printed.Block(t, examplesPage, "read hello")), runExample(t, n.addr, "w.Next()"))

	out := runExample(t, n.addr, "/locks/import")
	_, rev := get(t, n.c, "/imported")
	assert.Equal(t, fmt.Sprint("imported at ", rev), out)
}

const examplesPage = "examples/README.md"

// runExample runs the program that contains marker in a new module, and returns its output.
func runExample(t *testing.T, addr, marker string) string {
	t.Helper()
	root, err := filepath.Abs("../../..")
	assert.Equal(t, nil, err)
	text, err := os.ReadFile(filepath.Join(root, "doc", examplesPage))
	assert.Equal(t, nil, err)
	commands := regexp.MustCompile(`    go mod init.*\n(    .*\n)+`).Find(text)
	assert.T(t, commands != nil, "the page has no commands")

	dir := t.TempDir()
	program := printed.Block(t, examplesPage, marker)
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o644))
	sums, err := os.ReadFile(filepath.Join(root, "go.sum")) // otherwise Go asks the network for them
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "go.sum"), sums, 0o644))

	var out []byte
	for line := range strings.Lines(string(commands)) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line, "/path/to/the/clone", root))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOOZER_URI="+addr)
		if out, err = cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s%s", line, out)
		}
	}
	return strings.TrimSpace(string(out))
}
