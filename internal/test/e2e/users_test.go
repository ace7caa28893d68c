package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The commands about users and groups in the manual work as printed, with the output that is
// printed there.
func TestUsersByHand(t *testing.T) {
	t.Parallel()
	for heading, commands := range map[string]int{"Users": 8, "Groups": 5} {
		t.Run(heading, func(t *testing.T) { checkSection(t, heading, commands) })
	}
}

// checkSection runs the commands of a section about security, of which there are this many at
// least.
func checkSection(t *testing.T, heading string, commands int) {
	testenv.NeedsTool(t, "bash")
	env := []string{"DOOZER_RWSECRET=write", "DOOZER_ROSECRET=read"}
	n := startNodeOf(t, "doozerd", env, "a")
	_, section, _ := strings.Cut("\n"+readPage(t, "security.md").section(t, heading), "\n    $ ")
	script, want := "", []string{}
	for _, block := range strings.Split(section, "\n    $ ") {
		command, rest, _ := strings.Cut(block, "\n")
		script += fmt.Sprintf("{ %s\n} >out 2>&1; echo %s; cat out\n", command, quote("$ "+command))
		output := "$ " + command + "\n"
		for line := range strings.Lines(rest) {
			if text, ok := strings.CutPrefix(line, "    "); ok {
				output += text
			} else if strings.TrimSpace(line) != "" {
				break
			}
		}
		want = append(want, output)
	}

	shell := exec.Command("bash", "-c", script)
	shell.Dir = t.TempDir()
	shell.Env = append(shell.Environ(), append(env, "DOOZER_URI="+n.addr)...)
	out, err := shell.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	shown := waitLines.ReplaceAllString(string(out), "")
	for _, output := range want {
		assert.T(t, strings.Contains(shown, output), output, shown)
	}
	assert.T(t, len(want) >= commands)
}
