package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A part that passes takes one line. One that fails shows its output, and the other parts continue.
func TestRunParts(t *testing.T) {
	var out strings.Builder
	s := &suite{out: &out, command: func(ctx context.Context, part string, _ int) *exec.Cmd {
		return exec.CommandContext(ctx, "sh", "-c", part)
	}}
	s.runParts(t.Context(), []string{"echo quiet", "echo loud; exit 3", "true"})
	assert.Equal(t, 1, s.failed)
	for _, line := range []string{
		`ok +echo quiet +\d+ s +\d+ s of CPU\n`,
		`FAIL +echo loud; exit 3 +\d+ s +exit status 3\nloud\n`,
		`ok +true +\d+ s +\d+ s of CPU\n`,
	} {
		assert.T(t, regexp.MustCompile(line).MatchString(out.String()), out.String())
	}
	assert.Equal(t, 4, strings.Count(out.String(), "\n"), out.String())
}

// The parts of a stage run together, and the next stage waits for them. A failure is printed at once:
// here another part waits for that.
func TestStages(t *testing.T) {
	testenv.NeedsTool(t, "make")
	t.Chdir(t.TempDir())
	makefile := `waiting:
	@until grep -q 'FAIL  failing' output; do sleep 0.01; done
failing:
	@false
alone:
	@grep -q 'ok    waiting' output
`
	assert.Equal(t, nil, os.WriteFile("Makefile", []byte(makefile), 0o600))
	out, err := os.Create("output")
	assert.Equal(t, nil, err)
	defer out.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	assert.NotEqual(t, nil, runSuite(ctx, out, nil, []string{"waiting failing", "alone"}))
	text, err := os.ReadFile("output")
	assert.Equal(t, nil, err)
	assert.T(t, strings.HasSuffix(string(text), "parts: 2 passed, 1 failed, 0 skipped\n"), string(text))
}

// Later stages do not wait for one in the background, but the suite does, and counts its failures.
func TestBackgroundStage(t *testing.T) {
	testenv.NeedsTool(t, "make")
	t.Chdir(t.TempDir())
	makefile := `waiting:
	@until [ -e done ]; do sleep 0.01; done
failing:
	@false
later:
	@touch done
`
	assert.Equal(t, nil, os.WriteFile("Makefile", []byte(makefile), 0o600))

	var out strings.Builder
	assert.NotEqual(t, nil, runSuite(t.Context(), &out, nil, []string{"waiting failing &", "later"}))
	assert.T(t, strings.HasSuffix(out.String(), "parts: 2 passed, 1 failed, 0 skipped\n"), out.String())
}

// A part whose program is missing is skipped, and named at the end. If nothing may be skipped, it
// fails.
func TestPartWithoutItsProgram(t *testing.T) {
	skipped := filepath.Join(t.TempDir(), "skipped")
	for noSkip, want := range map[string]string{"": "skip  exit 3\n", "1": "FAIL  exit 3"} {
		t.Setenv(testenv.NoSkip, noSkip)
		var out strings.Builder
		s := &suite{
			out:          &out,
			skippedTests: skipped,
			needs:        map[string]string{"exit 3": "no-such-compiler -m64", "true": "no-such-shell,sh"},
			command: func(ctx context.Context, part string, _ int) *exec.Cmd {
				return exec.CommandContext(ctx, "sh", "-c", part)
			},
		}
		s.runParts(t.Context(), []string{"exit 3", "true"})
		assert.T(t, strings.Contains(out.String(), want), out.String())
		assert.T(t, strings.Contains(out.String(), "ok    true"), out.String())
		assert.Equal(t, 1, s.skipped+s.failed)
	}
	record, err := os.ReadFile(skipped)
	assert.Equal(t, nil, err)
	assert.Equal(t, "no-such-compiler\tmake exit 3\n", string(record))
}

func TestReportSkipped(t *testing.T) {
	var out strings.Builder
	assert.Equal(t, nil, reportSkipped(&out, strings.NewReader("")))
	assert.Equal(t, "", out.String())
	assert.Equal(t, nil, reportSkipped(&out,
		strings.NewReader("rpm\tTestRPM\nfish\tTestShells\nfish\tTestScripts\nfish\tTestShells\n")))
	assert.Equal(t, `
Skipped, because this machine lacks
  fish: TestScripts, TestShells
  rpm: TestRPM
To run them too, install the tools as root: make tools
`, out.String())
}
