package clients

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A walk of a directory without a wildcard finds nothing, and says why.
func TestWalkWarnsOfDirectory(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	usePython(t)
	const globs = `["/ctl", "/ctl/name", "/ctl/*", "/none"]`
	dir, url := webtest.BundleTypeScript(t), webtest.StartLoneNode(t).Web
	for _, program := range [][]string{
		{"python3", "-c", "import doozer, sys\nfor g in " + globs + ": doozer.Client(sys.argv[1], timeout=300).walk(g)"},
		{"node", "--input-type=module", "-e", `import { Client } from "doozer-client";
			for (const g of ` + globs + `) await new Client(process.argv[1], { timeout: 300_000 }).walk(g);`},
	} {
		cmd := exec.CommandContext(t.Context(), program[0], append(program[1:], url)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		said := string(out)
		assert.Equal(t, nil, err, said)
		assert.T(t, strings.Count(said, "is a directory") == 1 && strings.Contains(said, "/ctl/**"), program[0], said)
	}
}
