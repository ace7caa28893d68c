package examples

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// patience is how long a test waits for the expected output.
const patience = 2 * time.Minute

// loop makes bash read command lines, and print a zero byte after each. At the end of its input,
// also after the test was killed, it kills all processes that the commands started. Bash cannot wait for
// the jobs of earlier lines, which the loop has disowned, so the function wait polls for them.
const loop = `trap 'kill -9 0' EXIT
wait() {
	builtin wait "$@" 2>/dev/null
	local status=$? pid
	for pid; do while kill -0 "$pid" 2>/dev/null; do sleep 0.1; done; done
	return $status
}
while IFS= read -r line <&3; do
	eval "$line" </dev/null 2>&1 3<&-
	printf '\0'
	disown -a
done`

// shell runs the commands of a page. It replaces 127.0.0.1 by a loopback address of its own, so
// that parallel tests can use the same ports.
type shell struct {
	t    *testing.T
	dir  string
	host string
	cmd  *exec.Cmd
	in   *os.File
	out  *bufio.Reader
	revs numbers

	alsoAwaited []string // the commands of a page that read files which background processes write
	lease       string   // the session lease that do still has to set, after awaitNodes
}

func newShell(t *testing.T) *shell {
	t.Helper()
	if runtime.GOOS != "linux" {
		testenv.SkipWithout(t, "Linux, which has a loopback address for each test")
	}

	testenv.NeedsTool(t, "bash", "curl")
	s := &shell{t: t, dir: t.TempDir(), host: host(), revs: make(numbers)}
	program, err := exec.LookPath("doozerd")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Symlink(filepath.Dir(program), filepath.Join(s.dir, "bin")))
	lines, in, err := os.Pipe()
	assert.Equal(t, nil, err)
	s.in = in
	s.cmd = exec.Command("bash", "-c", loop)
	s.cmd.Dir, s.cmd.Env, s.cmd.ExtraFiles = s.dir, environ(), []*os.File{lines}
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := s.cmd.StdoutPipe()
	assert.Equal(t, nil, err)
	s.out = bufio.NewReader(out)
	assert.Equal(t, nil, s.cmd.Start())
	lines.Close()
	t.Cleanup(s.end)
	return s
}

// environ returns the environment without the variables of Doozer.
func environ() []string {
	return slices.DeleteFunc(os.Environ(), func(s string) bool { return strings.HasPrefix(s, "DOOZER") })
}

func host() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), rand.IntN(250), 1+rand.IntN(250))
}

// end kills all processes that were started. If the test failed, it prints their logs.
func (s *shell) end() {
	s.killAll()
	s.in.Close()
	_ = s.cmd.Wait() // an error: the shell was killed
	if !s.t.Failed() {
		return
	}
	logs, _ := filepath.Glob(filepath.Join(s.dir, "*.log"))
	for _, path := range logs {
		text, err := os.ReadFile(path)
		s.t.Logf("%s: %v\n%s", filepath.Base(path), err, text)
	}
}

func (s *shell) killAll() { _ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) }

// here returns text of a page with the address of this shell.
func (s *shell) here(text string) string { return strings.ReplaceAll(text, "127.0.0.1", s.host) }

// run types a line, and returns its output.
func (s *shell) run(line string) string {
	s.t.Helper()
	late := time.AfterFunc(patience, s.killAll)
	defer late.Stop()
	_, err := io.WriteString(s.in, line+"\n")
	assert.Equal(s.t, nil, err)
	shown, err := s.out.ReadString(0)
	if err != nil {
		s.t.Fatalf("%q does not end within %v: %v\n%s", line, patience, err, shown)
	}
	return strings.TrimSuffix(shown, "\x00")
}
