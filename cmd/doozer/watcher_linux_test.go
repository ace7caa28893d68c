package main

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// stubborn has a second process, which the kernel does not kill with doozer. It first waits for
// SIGCONT, which doozer passes on only after it has told the watcher of the command.
const stubborn = `trap '' TERM HUP; trap 'known=1' CONT
until test "$known"; do kill -CONT $PPID; sleep 0.02; done
(echo up; sleep 60; echo survived) & wait`

// No process of a command survives SIGKILL to doozer's process group.
func TestKilledWrapperEndsCommand(t *testing.T) {
	addr := serveSessions(t)
	testnode.Write(t, addr, "/config/a")
	template := t.TempDir() + "/t"
	assert.Equal(t, nil, os.WriteFile(template, []byte("x"), 0o600))
	kill := func(t *testing.T, d *running) {
		d.until(t, "up")
		assert.Equal(t, nil, syscall.Kill(-d.Process.Pid, syscall.SIGKILL))
		rest, _ := d.end()
		assert.Equal(t, "", rest)
	}

	for _, line := range []string{
		"lock /l sh -c", "elect /e x sh -c", "register /s/a x sh -c", "session sh -c", "exec /config sh -c",
		"watch -r 1 /config/a -exec sh -c", "template -mode 600 " + template + " out -reload",
	} {
		args := append(strings.Fields(line), stubborn)
		t.Run(args[0], func(t *testing.T) { kill(t, startDoozer(t, addr, args...)) })
	}

	t.Run("another group", func(t *testing.T) {
		testenv.NeedsTool(t, "setsid")
		script := strings.NewReplacer("(", "(setsid sh -c '", ")", "' & wait)").Replace(stubborn)
		kill(t, startDoozer(t, addr, "session", "sh", "-c", script))
	})

	t.Run("nested", func(t *testing.T) {
		kill(t, startDoozer(t, addr, "session", "doozer", "session", "sh", "-c", stubborn))
	})

	t.Run("terminal", func(t *testing.T) {
		r, w, err := os.Pipe() // the terminal hangs up with doozer
		assert.Equal(t, nil, err)
		defer r.Close()
		cmd := exec.Command("sh", "-c", `exec doozer -a "$0" lock /t sh -c "$1" >&3`, addr, stubborn)
		cmd.ExtraFiles = []*os.File{w}
		startOnTerminal(t, cmd)
		w.Close()
		kill(t, &running{cmd, bufio.NewScanner(r)})
	})
}
