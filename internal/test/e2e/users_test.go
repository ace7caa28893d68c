package e2e

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The commands about users, groups and client files in the manual work as printed, with the output
// that is printed there. They leave the printed line in the audit log.
func TestUsersByHand(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "bash")
	cluster, dir := testcluster.ForTest(t, testcluster.Config{Members: 1}), t.TempDir()
	commandWithOutput := regexp.MustCompile(`(?m)^    \$ (.*)\n((?:    [^$\n].*\n)*)`)
	maintenance := readPage(t, "maintenance.md")
	text := readPage(t, "security.md").text +
		maintenance.section(t, "Rotate a user's secret") + maintenance.section(t, "Refresh a client file")
	steps := commandWithOutput.FindAllStringSubmatch(text, -1)
	assert.T(t, len(steps) >= 20, len(steps))

	for _, step := range steps {
		command, want := step[1], strings.ReplaceAll("\n"+step[2], "\n    ", "\n")[1:]
		shell := exec.Command("bash", "-c", command)
		shell.Dir = dir
		shell.Env = append(shell.Environ(), cluster.Admin.Env()...)
		out, err := shell.CombinedOutput()
		shown := waitLines.ReplaceAllString(string(out), "")
		fails := strings.HasPrefix(want, "doozer: ") || strings.HasPrefix(want, "no: ")
		if !regexp.MustCompile("^"+elidedPattern(want)+"$").MatchString(shown) || fails != (err != nil) {
			t.Errorf("$ %s\nthe page has\n%sand the output, with the error %v, is\n%s", command, want, err, shown)
		}
	}

	refusal := regexp.MustCompile(elidedPattern(printed.Block(t, "security.md", "audit=refused")))
	poll.Until(t, "the refusal is in the audit log", func() bool {
		return refusal.MatchString(cluster.Machines[0].Stderr.String())
	})
}

// elidedPattern returns a regular expression for printed output, where "…" is any part of a line.
func elidedPattern(output string) string {
	return strings.ReplaceAll(regexp.QuoteMeta(output), "…", ".+")
}
