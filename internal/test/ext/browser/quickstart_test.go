package browser

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// runLine runs a line of shell commands, and returns what it prints.
func runLine(t *testing.T, addr, line string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Env = append(cmd.Environ(), "DOOZER_URI="+addr)
	out, err := cmd.Output()
	assert.Equal(t, nil, err, line)
	return strings.TrimSpace(string(out))
}

// The page of an empty node shows the first command of README. Each change that README makes
// flashes.
func TestQuickStartInPage(t *testing.T) {
	t.Parallel()
	n := webtest.StartLoneNode(t)
	b := browse(t, n.Web)
	const (
		command = `document.querySelector("#empty code").checkVisibility() && document.querySelector("#empty code").textContent`
		rows    = `[...document.querySelectorAll(".row.file")].map((row) => [...row.querySelectorAll(".name, .value, .size, .rev")].map((el) => el.textContent).join(" "))`
	)
	b.until(state, "connected")
	b.eval(recordFlashes)
	first, ok := b.eval(command).(string)
	assert.T(t, ok, "the page shows no command")
	testenv.TrackFile(t, webtest.Repository+"/README.md")
	readme, err := os.ReadFile(webtest.Repository + "/README.md")
	assert.Equal(t, nil, err)
	assert.T(t, strings.Contains(strings.ReplaceAll(string(readme), "./bin/", ""), "    $ "+first+"\n"), first)

	rev := runLine(t, n.Addr, first)
	b.until(rows, []any{"message hello, world 12 B " + rev})
	b.until("flashed", []any{"message"})
	b.until(command, false)
	rev = runLine(t, n.Addr, `doozer put /message "hello again"`)
	b.until(rows, []any{"message hello again 11 B " + rev})
	b.until("flashed", []any{"message", "message"})
}
