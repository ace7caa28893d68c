package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// numbered returns n lines.
func numbered(prefix string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "%s %d\n", prefix, i+1)
	}
	return b.String()
}

// The excerpt names the script that failed, and shows the reason, which is far below the name.
func TestExcerptFailures(t *testing.T) {
	output := numbered("build", 9) + `--- FAIL: TestScripts (0.00s)
    --- FAIL: TestScripts/durable (0.31s)
` + numbered("        log", 30) + `        [stderr]
        doozer: no backup reports
        FAIL: testdata/durable.txtar:3: exit status 22
FAIL
FAIL	github.com/ha/doozer/cmd/doozer	1.2s
`

	assert.Equal(t, `build 5
build 6
build 7
build 8
build 9
--- FAIL: TestScripts (0.00s)
    --- FAIL: TestScripts/durable (0.31s)
        log 1
        log 2
        log 3
        log 4
        log 5
[...]
        log 28
        log 29
        log 30
        [stderr]
        doozer: no backup reports
        FAIL: testdata/durable.txtar:3: exit status 22
FAIL
FAIL	github.com/ha/doozer/cmd/doozer	1.2s
`, excerptFailures(output))
	assert.Equal(t, "lint 5\nlint 6\nlint 7\nlint 8\nlint 9\nlint 10\n", excerptFailures(numbered("lint", 10)))
}

// The last lines say what failed, also when another part ends later. Packages that passed are not
// printed.
func TestFailuresAreLast(t *testing.T) {
	testenv.NeedsTool(t, "make")
	t.Chdir(t.TempDir())
	makefile := `unit:
	@echo "--- FAIL: TestOne (0.00s)"
	@printf 'ok  \tstore\t4.3s\n?   \tproto\t[no test files]\n'
	@false
lint:
	@true
`

	assert.Equal(t, nil, os.WriteFile("Makefile", []byte(makefile), 0o600))
	var out strings.Builder
	assert.T(t, runSuite(t.Context(), &out, nil, []string{"unit", "lint"}) != nil)
	full, last, found := strings.Cut(out.String(), "\nFailures of unit:\n--- FAIL: TestOne (0.00s)\n")
	assert.T(t, found, out.String())
	assert.T(t, strings.Contains(full, "--- FAIL: TestOne"), full)
	assert.T(t, strings.Contains(full, "ok    lint"), full)
	assert.T(t, !strings.Contains(out.String(), "store") && !strings.Contains(out.String(), "proto"), out.String())
	assert.T(t, strings.HasSuffix(last, "\nparts: 1 passed, 1 failed, 0 skipped\n"), last)
}
