package main

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// orphans is a command that leaves processes without a parent, and waits until all that have ended
// are reaped.
const orphans = `for i in 1 2 3; do (setsid sleep 0.01 &); done; sleep 0.05
while grep -l "^State:.Z" /proc/[0-9]*/status >zombies 2>/dev/null && grep -l "^PPid:.$PPID$" $(cat zombies) 2>/dev/null; do sleep 0.02; done >seen
echo clean; exit 5`

// As process 1 of a container doozer reaps every process that loses its parent, and still gets the
// exit status of its own command.
func TestReapsAsProcess1(t *testing.T) {
	testenv.NeedsTool(t, "setsid")
	testReaps(t, 5, inContainer(t), "doozer", "lock", "/l", "sh", "-c", orphans)
}

// Process 1 cannot end by a signal, so it ends with the status that a shell would show.
func TestSignalToProcess1(t *testing.T) {
	testReaps(t, 143, inContainer(t), "doozer", "lock", "/l", "sh", "-c", "echo clean; kill $PPID; exec sleep 600")
}

// inContainer returns the command line that runs a command as process 1.
func inContainer(t *testing.T) []string {
	testenv.NeedsTool(t, "unshare")
	unshare := []string{"unshare", "--user", "--map-root-user", "--pid", "--fork", "--mount-proc"}
	if out, err := exec.Command(unshare[0], append(unshare[1:], "true")...).CombinedOutput(); err != nil {
		t.Logf("%v: %s", err, out)
		testenv.SkipWithout(t, "the right to make namespaces")
	}
	return unshare
}

// A shell that replaces itself by doozer leaves its children to it.
func TestReapsInherited(t *testing.T) {
	testenv.NeedsTool(t, "setsid")
	testReaps(t, 5, nil, "sh", "-c", `sleep 0.05 & sleep 0.05 & exec doozer lock /l sh -c "$0"`, orphans)
}

// testReaps runs a command that prints "clean", and ends with a status.
func testReaps(t *testing.T, status int, prefix []string, args ...string) {
	args = slices.Concat(prefix, args)
	ctx, cancel := context.WithTimeout(t.Context(), awaitLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), awaitLimit
	cmd.Env = append(os.Environ(), "DOOZER_URI="+serveSessions(t))
	out, _ := cmd.CombinedOutput() // ProcessState tells
	assert.Equal(t, "clean\n", string(out))
	assert.Equal(t, status, cmd.ProcessState.ExitCode())
}
