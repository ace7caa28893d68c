//go:build unix

package child

import (
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
)

// While exec ends one run of its command to start the next, SIGHUP does not end the service, and
// SIGINT does.
func TestSignalsBetweenRuns(t *testing.T) {
	g := &signals{end: func(error) {}}
	assert.Equal(t, nil, g.startGiven(exec.Command("true"), (*exec.Cmd).Run))
	assert.Equal(t, false, g.endsDoozer(syscall.SIGINT))
	g.askedToEnd()
	assert.Equal(t, true, g.endsDoozer(syscall.SIGINT))
	assert.Equal(t, true, g.endsDoozer(syscall.SIGQUIT))
	assert.Equal(t, false, g.endsDoozer(syscall.SIGHUP))
	g.commandEnded()
	assert.Equal(t, false, g.endsDoozer(syscall.SIGHUP))
	assert.Equal(t, true, g.endsDoozer(syscall.SIGTERM))
}

// The error tells how a command has ended, or why it has not started.
func TestRunErrors(t *testing.T) {
	r := NewRunner()
	ctx, stop := r.HandleSignals(t.Context(), true)
	defer stop()
	shell := func(script string) *exec.Cmd { return exec.CommandContext(ctx, "sh", "-c", script) }

	assert.Equal(t, nil, r.Run(ctx, shell("exit 0")))
	assert.Equal(t, "sh -c exit 3: exit status 3", fmt.Sprint(r.Run(ctx, shell("exit 3"))))
	killed := EndedError{Status: 137, Signal: syscall.SIGKILL, IsGiven: true, name: "sh -c kill -9 $$"}
	assert.Equal(t, killed, r.RunGiven(ctx, shell("kill -9 $$")))
	assert.Equal(t, "", killed.Error())

	for name, notFound := range map[string]bool{"no-such-command": true, "./none": true, "./child.go": false} {
		err := r.Run(ctx, exec.CommandContext(ctx, name))
		unstarted, ok := errors.AsType[StartError](err)
		assert.Tf(t, ok, "%s: the error is %v, want a StartError", name, err)
		assert.Equal(t, notFound, unstarted.IsNotFound(), name)
	}
}
