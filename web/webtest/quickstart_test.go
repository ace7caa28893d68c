package webtest

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const repository = "../.."

// programPackages returns the packages of the programs that tests run.
func programPackages() []string {
	return []string{"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"}
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSourcesIn(t, repository, programPackages()...) }

// startProgram starts a doozerd, and returns the addresses of the node and of its page.
func startProgram(t *testing.T) (addr, url string) {
	t.Helper()
	p, err := testcluster.Start("doozerd", exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0"))
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	n, err := p.AwaitNode(t.Context())
	assert.Equal(t, nil, err)
	return n.Addr, n.Web
}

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
	addr, url := startProgram(t)
	b := browse(t, url)
	const (
		command = `document.querySelector("#empty code").checkVisibility() && document.querySelector("#empty code").textContent`
		rows    = `[...document.querySelectorAll(".row.file")].map((row) => [...row.children].slice(0, 4).map((el) => el.textContent).join(" "))`
	)
	b.until(state, "connected")
	b.eval(recordFlashes)
	first, ok := b.eval(command).(string)
	assert.T(t, ok, "the page shows no command")
	testenv.TrackFile(t, repository+"/README.md")
	readme, err := os.ReadFile(repository + "/README.md")
	assert.Equal(t, nil, err)
	assert.T(t, strings.Contains(strings.ReplaceAll(string(readme), "./bin/", ""), "    $ "+first+"\n"), first)

	rev := runLine(t, addr, first)
	b.until(rows, []any{"message hello, world 12 B " + rev})
	b.until("flashed", []any{"message"})
	b.until(command, false)
	rev = runLine(t, addr, `doozer put /message "hello again"`)
	b.until(rows, []any{"message hello again 11 B " + rev})
	b.until("flashed", []any{"message", "message"})
}
