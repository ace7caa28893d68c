package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// enterRepository makes a new repository with these files the working directory.
func enterRepository(t *testing.T, files map[string]string) {
	t.Helper()
	const settings = "client/typescript/tsconfig.json"
	text, err := os.ReadFile("../../../" + settings)
	assert.Equal(t, nil, err)
	files[settings] = string(text)

	t.Chdir(t.TempDir())
	assert.Equal(t, nil, exec.Command("git", "init", "-q").Run())
	for path, text := range files {
		assert.Equal(t, nil, os.MkdirAll(filepath.Dir(path), 0o700))
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
	}
}

const (
	untypedPython = "def twice(n):\n    return 2 * n\n"
	untypedScript = "export function twice(n) {\n  return 2 * n;\n}\n"
	badShell      = "#!/bin/sh\nrm $1\n"
)

func needsCheckers(t *testing.T) {
	t.Helper()
	for _, c := range checkers() {
		if missing := c.findMissing(); missing != "" {
			testenv.SkipWithout(t, missing)
		}
	}
}

func TestEachCheckerFindsAFault(t *testing.T) {
	testenv.SkipIfShort(t)
	needsCheckers(t)
	faults := map[string]string{
		"tests/unused.py":    "import os\n",
		"untyped.py":         untypedPython,
		"tests/debugger.mjs": "debugger;\n",
		"untyped.js":         untypedScript,
		"no-ending":          badShell,

		".github/workflows/no-jobs.yml": "on: push\n",
	}
	enterRepository(t, faults)

	var out strings.Builder
	err := lintRepository(t.Context(), &out, "")
	assert.NotEqual(t, nil, err)
	for _, c := range checkers() {
		assert.Tf(t, strings.Contains(err.Error(), c.program+":"), "%s has found nothing: %v", c.program, err)
	}
	for _, path := range []string{"unused.py", "untyped.py", "debugger.mjs", "untyped.js", "no-ending", "no-jobs.yml"} {
		assert.Tf(t, strings.Contains(out.String(), path), "the findings do not name %s:\n%s", path, &out)
	}
}

// Exempt files pass, also if new ones import them, and tests need no types.
func TestGoodAndExemptFilesPass(t *testing.T) {
	testenv.SkipIfShort(t)
	needsCheckers(t)
	enterRepository(t, map[string]string{
		"old.py": "import os\n" + untypedPython, "old.js": "debugger;\n" + untypedScript, "old.sh": badShell,
		"tests/a.py": untypedPython, "tests/a.mjs": untypedScript,
		"new.py": "import old\n\nprint(old.twice(2))\n",
		"new.ts": "import { twice } from \"./old.js\";\n\nconsole.log(twice(process.pid));\n",
		"new.sh": "#!/bin/sh\nrm \"$1\"\n",
	})

	var out strings.Builder
	err := lintRepository(t.Context(), &out, "# a comment\nold.py\nold.js\nold.sh\n")
	assert.Equal(t, nil, err, out.String())
}

func TestExemptFileMustExist(t *testing.T) {
	enterRepository(t, map[string]string{})
	err := lintRepository(t.Context(), os.Stdout, "moved.py\n")
	assert.Tf(t, err != nil && strings.Contains(err.Error(), "moved.py"), "got %v, want an error about moved.py", err)
}

func TestMissingCheckerIsNamed(t *testing.T) {
	enterRepository(t, map[string]string{"new.sh": badShell, "new.js": untypedScript})
	git, err := exec.LookPath("git")
	assert.Equal(t, nil, err)
	programs, skipped := t.TempDir(), filepath.Join(t.TempDir(), "skipped")
	assert.Equal(t, nil, os.Symlink(git, filepath.Join(programs, "git")))
	assert.Equal(t, nil, os.Symlink(git, filepath.Join(programs, "tsc"))) // without types next to it
	t.Setenv("PATH", programs)
	t.Setenv(testenv.SkippedTests, skipped)

	t.Setenv(testenv.NoSkip, "")
	assert.Equal(t, nil, lintRepository(t.Context(), new(strings.Builder), ""))
	text, err := os.ReadFile(skipped)
	assert.Equal(t, nil, err)
	assert.Equal(t, "biome\tmake lint\ntsc with @types/node\tmake lint\nshellcheck\tmake lint\n", string(text))

	t.Setenv(testenv.NoSkip, "1")
	assert.NotEqual(t, nil, lintRepository(t.Context(), new(strings.Builder), ""))
}
