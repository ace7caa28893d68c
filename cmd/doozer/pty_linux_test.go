package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// startOnTerminal starts a command as the leader of a session on a new terminal. It returns the
// side at which a person would sit.
func startOnTerminal(t *testing.T, cmd *exec.Cmd) *os.File {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { person.Close() })
	assert.Equal(t, nil, unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	assert.Equal(t, nil, err)
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	assert.Equal(t, nil, err)
	defer tty.Close()

	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	assert.Equal(t, nil, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	return person
}

// answerOnTerminal runs a command that asks one question. It calls asked with the output up to the
// question mark, and then types the answer.
func answerOnTerminal(
	t *testing.T,
	cmd *exec.Cmd,
	asked func(question string),
	answer string,
) (rest string, status int) {
	t.Helper()
	person := startOnTerminal(t, cmd)
	out := bufio.NewReader(person)
	question, err := out.ReadString('?')
	assert.Equal(t, nil, err)
	asked(question)
	_, err = person.WriteString(answer)
	assert.Equal(t, nil, err)
	said, _ := io.ReadAll(out) // ends with an error when the terminal has no process
	_ = cmd.Wait()             // its status tells
	return string(said), cmd.ProcessState.ExitCode()
}

// A value with control characters does not steer the terminal that it is printed on; a pipe gets it
// as it is.
func TestTerminalIsNotSteered(t *testing.T) {
	addr := testnode.MustServe(t)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), "/a", client.Missing, []byte("\x1b[2Jgone\ttwo\nlines"))
	assert.Equal(t, nil, err)
	cmd := exec.Command("sh", "-c", "doozer get /a; doozer wait -r 1 /a; doozer get /a | cat -v")
	cmd.Env = append(os.Environ(), "DOOZER_URI="+addr, "NO_COLOR=1")
	terminal := &running{cmd, bufio.NewScanner(startOnTerminal(t, cmd))}
	said, _ := terminal.end()
	const escaped = "18\n\\x1b[2Jgone\ttwo\nlines\n"
	assert.Equal(t, "1 "+escaped+"/a 1 set "+escaped+"1 18\n^[[2Jgone\ttwo\nlines\n", said)
}

// Ctrl-C on a terminal ends a script that runs doozer, and reaches the command of doozer once.
func TestCtrlC(t *testing.T) {
	addr := serveSessions(t)
	for name, c := range map[string]struct {
		script, want string
		ends         bool // the script, by SIGINT
	}{
		"watch": {`doozer watch -r 1 /up; echo went on`, "doozer: interrupted\n", true},
		"template": {
			`echo x >t; doozer template -reload 'echo up; sleep 600' t out; echo went on`,
			"doozer: interrupted\n",
			true,
		},
		"command": {`doozer lock /l sh -c 'echo up; exec sleep 600'; echo went on`, "", true},
		"exec":    {`doozer exec -empty /none sh -c 'echo up; exec sleep 600'; echo went on`, "", true},
		"nested":  {`doozer lock /m doozer session sh -c 'echo up; exec sleep 600'; echo went on`, "", true},
		"handled": {
			`doozer lock /n sh -c 'trap "echo once; exit 3" INT; echo up; while :; do sleep 0.02; done'; echo status $?`,
			"once\nstatus 3\n",
			false,
		},
		"goes on": {
			`doozer lock /o sh -c 'trap "n=x\$n" INT; echo up; until test "$n"; do sleep 0.02; done; sleep 0.1; echo $n'`,
			"x\n",
			false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.NeedsTool(t, "bash")
			cmd := exec.Command("bash", "-c", c.script)
			cmd.Dir = t.TempDir()
			cmd.Env = append(os.Environ(), "DOOZER_URI="+addr)
			person := startOnTerminal(t, cmd)
			script := &running{cmd, bufio.NewScanner(person)}
			script.until(t, "up")
			_, err := person.Write([]byte{3})
			assert.Equal(t, nil, err)
			rest, status := script.end()
			assert.Equal(t, c.want, rest)
			assert.Equal(t, c.ends, status.Signaled() && status.Signal() == syscall.SIGINT)
		})
	}
}

// On a terminal, deldir asks before it deletes anything, and deletes only the files that it has
// counted.
func TestDeldirAsks(t *testing.T) {
	addr := testnode.MustServe(t)
	// a cluster does that itself
	assert.Equal(t, 0, run([]string{"-a", addr, "put", ctl.Format, "1"}, nil, io.Discard, io.Discard))
	testnode.Write(t, addr, "/d/a")
	testnode.Write(t, addr, "/d/b/c")
	follower, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer follower.Close()
	_, err = follower.Mirror(t.Context(), "/d/b/*")
	assert.Equal(t, nil, err)
	for _, c := range []struct {
		answer  string
		changes bool // another client writes a file before the answer
		status  int
		said    string
		left    int
	}{
		{"\n", false, 1, "doozer: nothing was deleted", 2},
		{"no\n", false, 1, "doozer: nothing was deleted", 2},
		{"y\n", true, 5, "doozer: /d has changed since the question: nothing was deleted", 3},
		{"y\n", false, 0, "", 0},
	} {
		cmd := exec.Command("doozer", "deldir", "/d")
		cmd.Env = append(os.Environ(), "DOOZER_URI="+addr)
		rest, status := answerOnTerminal(t, cmd, func(question string) {
			assert.T(t, strings.HasSuffix(question, " files below /d?"), question)
			assert.T(t, strings.Contains(question, "1 program follows the files"), question)
			if c.changes {
				testnode.Write(t, addr, "/d/new")
			}
		}, c.answer)
		assert.Equal(t, c.status, status, rest)
		assert.T(t, strings.Contains(rest, c.said), rest)
		assert.Equal(t, c.left, countFiles(t, addr, "/d/**"))
	}
}

// A session that takes a lock while end-sessions asks is no longer unused.
func TestEndSessionsKeepsNewLock(t *testing.T) {
	addr := testnode.MustServe(t)
	doozer := func(args ...string) {
		assert.Equal(t, 0, run(append([]string{"-a", addr}, args...), nil, io.Discard, io.Discard), args)
	}
	doozer("put", ctl.Format, "1")
	doozer("put", ctl.Sessions+"/idle", "1 idle")
	doozer("put", ctl.Sessions+"/worker", "1 worker")

	cmd := exec.Command("doozer", "end-sessions", "-unused", "127.0.0.1")
	cmd.Env = append(os.Environ(), "DOOZER_URI="+addr)
	rest, status := answerOnTerminal(t, cmd, func(string) { doozer("put", ctl.Links+"/leader", "worker") }, "y\n")
	assert.T(t, status == 0 && strings.Contains(rest, "worker stays, because it has got the file /leader"), status, rest)
	assert.T(t, strings.Contains(rest, "ended 1 session of"), rest)
	assert.Equal(t, []int{1, 0}, []int{countFiles(t, addr, ctl.Sessions+"/worker"), countFiles(t, addr, ctl.Sessions+"/idle")})
}

func countFiles(t *testing.T, addr, glob string) int {
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	page, err := c.Search(t.Context(), client.Search{Glob: glob, Count: true, NoFiles: true})
	assert.Equal(t, nil, err)
	return page.Count
}

// On a terminal the cluster's own files are left out unless a glob or path names them. In a pipe
// they are not.
func TestTerminalHidesCtl(t *testing.T) {
	addr := testnode.MustServe(t)
	for _, path := range []string{"/a", ctl.Dir + "/x", "/z"} { // revisions 1 to 3
		testnode.Write(t, addr, path)
	}

	const left = "doozer: left out 1 file of the cluster itself, below /ctl ("
	for script, want := range map[string]string{
		"doozer find":       "/a\n/z\n" + left + "doozer find '/**' prints all)\n",
		"doozer find '/**'": "/a\n/ctl/x\n/z\n",
		"doozer find | cat": "/a\n/ctl/x\n/z\n",
		"doozer find -r 1":  "/a\n",
		"doozer walk":       "/a 1 0\n\n/z 3 0\n\n" + left + "doozer walk '/**' prints all)\n",
		"doozer walk | cat": "/a 1 0\n\n/ctl/x 2 0\n\n/z 3 0\n\n",
		"doozer tree": "/\n├── a\n└── z\n\n0 directories, 2 files\n" + left +
			"doozer tree / prints all)\n",
		"doozer tree /":               "/\n├── a\n├── ctl\n│   └── x\n└── z\n\n1 directory, 3 files\n",
		"doozer watch -r 1":           "doozer: leaving out the changes of the cluster itself, below /ctl (doozer watch '/**' prints all)\n/a 1 set 0\n\n/z 3 set 0\n",
		"doozer watch -r 1 '/**'":     "/a 1 set 0\n\n/ctl/x 2 set 0\n\n/z 3 set 0\n",
		"doozer watch -r 1 | head -5": "/a 1 set 0\n\n/ctl/x 2 set 0\n\n/z 3 set 0\n",
	} {
		if !strings.Contains(script, "watch") { // which does not end
			script, want = script+"; echo end", want+"end\n"
		}
		cmd := exec.Command("sh", "-c", script)
		cmd.Env = append(os.Environ(), "DOOZER_URI="+addr, "NO_COLOR=1")
		out := bufio.NewReader(startOnTerminal(t, cmd))
		got := ""
		for len(got) < len(want) {
			line, err := out.ReadString('\n')
			got += strings.ReplaceAll(line, "\r\n", "\n")
			if err != nil {
				break
			}
		}
		assert.Equal(t, want, got, script)
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
}

// A person gets the titles of the columns, once. A script gets only the commands.
func TestTerminalNamesColumnsOfCommands(t *testing.T) {
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1})
	for script, want := range map[string]string{
		"doozer log -commands -limit 2 /a":         `^REV +TIME +AUTHOR +KIND FILES REASON\r\n(\d+ .* set 1\r\n){2}$`,
		"doozer log -commands -limit 2 /a | cat":   `^(\d+ .* set 1\r\n){2}$`,
		"doozer log -commands -limit 2 -o json /a": `^(\{.*\}\r\n){2}$`,
	} {
		cmd := exec.Command("sh", "-ec", "doozer put /a 1 >/dev/null; doozer put /a 2 >/dev/null; "+script)
		cmd.Env = append(os.Environ(), cluster.Admin.Env()...)
		said, _ := io.ReadAll(startOnTerminal(t, cmd)) // ends with an error when the terminal has no process
		assert.Equal(t, nil, cmd.Wait(), string(said))
		assert.T(t, regexp.MustCompile(want).Match(said), script, string(said))
	}
}

// A log gets only the paths of an import, but a person sees the values.
func TestTerminalShowsValuesOfImport(t *testing.T) {
	source := t.TempDir()
	assert.Equal(t, nil, os.WriteFile(source+"/key", []byte("hunter2\n"), 0o600))
	cmd := exec.Command("doozer", "-a", testnode.MustServe(t), "import", "-delete", source, "/keys")
	said, _ := io.ReadAll(startOnTerminal(t, cmd)) // ends with an error when the terminal has no process
	assert.Equal(t, nil, cmd.Wait(), string(said))
	assert.T(t, strings.Contains(string(said), "+hunter2"), string(said))
}
