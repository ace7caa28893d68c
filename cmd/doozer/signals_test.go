//go:build unix

package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/testnode"
)

// running is a doozer process, with its output and that of its command.
type running struct {
	*exec.Cmd
	lines *bufio.Scanner
}

// startDoozer starts doozer against a node.
func startDoozer(t *testing.T, addr string, args ...string) *running {
	t.Helper()
	r, w, err := os.Pipe()
	assert.Equal(t, nil, err)
	t.Cleanup(func() { r.Close() })
	cmd := exec.Command("doozer", args...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "DOOZER_URI="+addr)
	cmd.Stdout, cmd.Stderr = w, w
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no terminal
	assert.Equal(t, nil, cmd.Start())
	w.Close()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	return &running{cmd, bufio.NewScanner(r)}
}

// until reads lines until one has some text in it, which is returned.
func (r *running) until(t *testing.T, text string) string {
	t.Helper()
	for r.lines.Scan() {
		if strings.Contains(r.lines.Text(), text) {
			return r.lines.Text()
		}
	}
	t.Fatalf("the output ends without %q", text)
	return ""
}

// end waits for the end, and returns what was printed since, and how it ended.
func (r *running) end() (rest string, status syscall.WaitStatus) {
	for r.lines.Scan() {
		rest += strings.ReplaceAll(r.lines.Text(), "^C", "") + "\n" // a terminal echoes that
	}
	_ = r.Wait() // the status tells
	return strings.TrimLeft(rest, "\n"), r.ProcessState.Sys().(syscall.WaitStatus)
}

// trapping is a command that says which signals it gets, and ends at SIGTERM.
const trapping = `for s in HUP INT QUIT USR1 USR2 WINCH ALRM; do trap "echo got $s." $s; done
trap 'echo got TERM.; exit 7' TERM; echo up
while :; do sleep 0.01; done`

// The command that doozer runs gets the signals that doozer gets, each once.
func TestSignalsReachCommand(t *testing.T) {
	addr := serveSessions(t)
	testnode.Write(t, addr, "/config/a")
	for _, verb := range []string{
		"register /s/a x",
		"lock /l",
		"elect /e x",
		"session",
		"exec /config",
		"exec -once /config",
	} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			d := startDoozer(t, addr, append(strings.Fields(verb), "sh", "-c", trapping)...)
			d.until(t, "up")
			for name, sig := range map[string]syscall.Signal{
				"HUP": syscall.SIGHUP, "INT": syscall.SIGINT, "QUIT": syscall.SIGQUIT, "USR1": syscall.SIGUSR1,
				"USR2": syscall.SIGUSR2, "WINCH": syscall.SIGWINCH, "ALRM": syscall.SIGALRM,
			} {
				assert.Equal(t, nil, d.Process.Signal(sig))
				assert.Equal(t, "got "+name+".", d.until(t, "got"))
			}
			assert.Equal(t, nil, d.Process.Signal(syscall.SIGTERM))
			assert.Equal(t, "got TERM.", d.until(t, "got"))
			_, status := d.end()
			assert.Equal(t, 7, status.ExitStatus())
		})
	}
}

// Doozer ends by the signal that ended it, or its command, after it has given up what it held.
func TestEndsByTheSameSignal(t *testing.T) {
	addr := serveSessions(t)
	template := t.TempDir() + "/t"
	assert.Equal(t, nil, os.WriteFile(template, []byte("x"), 0o600))
	for name, args := range map[string][]string{
		"watch":    {"watch", "-r", "1", "/up"},
		"exec":     {"watch", "-r", "1", "/up", "-exec", "sh", "-c", "echo up; exec sleep 600"},
		"template": {"template", "-reload", "echo up", template, "out"},
		"leader":   {"leader", "-follow", "/e"},
		"lock":     {"lock", "/l", "sh", "-c", "echo up; exec sleep 600"},
		"register": {"register", "/s/$signal", "x", "sh", "-c", "echo up; exec sleep 600"},
	} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
			t.Run(name+" "+sig.String(), func(t *testing.T) {
				t.Parallel()
				args := slices.Clone(args)
				// A registration would replace that of a parallel test at the same path.
				args[1] = strings.Replace(args[1], "$signal", sig.String(), 1)
				d := startDoozer(t, addr, args...)
				first := "up"
				if name == "leader" {
					first = "0"
				}
				d.until(t, first)
				assert.Equal(t, nil, d.Process.Signal(sig))
				_, status := d.end()
				assert.Equal(t, sig, status.Signal())
			})
		}
	}

	t.Run("free", func(t *testing.T) {
		d := startDoozer(t, addr, "lock", "/free", "sh", "-c", "echo up; exec sleep 600")
		d.until(t, "up")
		assert.Equal(t, nil, d.Process.Signal(syscall.SIGINT))
		_, status := d.end()
		assert.Equal(t, syscall.SIGINT, status.Signal())
		assert.Equal(t, 0, run([]string{"-a", addr, "lock", "-n", "/free", "true"}, nil, io.Discard, io.Discard))
	})
}

func TestFollowedLeadersAreLines(t *testing.T) {
	addr := serveSessions(t)
	follower := startDoozer(t, addr, "-t", "60", "leader", "-follow", "-o", "raw", "/db")
	for value, line := range map[string]string{"a:1": "a:1", "b 2\n": "b 2", "c\nd": `"c\nd"`} {
		assert.Equal(t, "", follower.until(t, ""))
		leader := startDoozer(t, addr, "elect", "/db", value, "sh", "-c", "echo up; exec sleep 600")
		leader.until(t, "up")
		assert.Equal(t, line, follower.until(t, ""))
		assert.Equal(t, nil, leader.Process.Signal(syscall.SIGTERM))
		leader.end()
	}
}
