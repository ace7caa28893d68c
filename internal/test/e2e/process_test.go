package e2e

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// process is a program that was started. It is killed at the end of its test. If the test failed,
// its log is printed.
type process struct {
	*testcluster.Process
	test *testing.T
}

// start starts a doozerd. The name appears in messages of the test.
func start(t *testing.T, name string, args ...string) *process {
	t.Helper()
	return startProgram(t, "doozerd", nil, name, args...)
}

// startProgram is start for any program, with additional environment variables.
func startProgram(t *testing.T, program string, env []string, name string, args ...string) *process {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), env...)
	return startCommand(t, name, cmd)
}

func startCommand(t *testing.T, name string, cmd *exec.Cmd) *process {
	t.Helper()
	p, err := testcluster.Start(name, cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s (%s) logged:\n%s", name, strings.Join(cmd.Args, " "), p.Stderr.Tail())
		}
		if err := p.Crashed(); err != nil {
			t.Error(err)
		}
	})
	return &process{p, t}
}

// Signal sends a signal, which counts as a fault.
func (p *process) Signal(s syscall.Signal) {
	noteFault(p.test)
	p.Process.Signal(s)
}

// Kill ends the process with SIGKILL, which counts as a fault.
func (p *process) Kill() {
	noteFault(p.test)
	p.Process.Kill()
}

// Stop ends the process with SIGTERM, which counts as a fault.
func (p *process) Stop() {
	noteFault(p.test)
	p.Process.Stop()
}

// logged waits until the log of a process contains a text.
func (p *process) logged(t *testing.T, text string) {
	t.Helper()
	assert.Equal(t, nil, p.Await(timed(t), "it logs "+text, func() bool {
		return strings.Contains(p.Stderr.String(), text)
	}))
}

// status waits until the process has ended, and returns its exit status.
func (p *process) status(t *testing.T, within time.Duration) int {
	t.Helper()
	select {
	case <-p.Ended():
	case <-time.After(within):
		t.Fatalf("%s did not end within %v", p.Name, within)
	}
	return p.Cmd.ProcessState.ExitCode()
}

// cpuTime returns the processor time that the process has used.
func (p *process) cpuTime(t *testing.T) time.Duration {
	t.Helper()
	used, err := testcluster.CPUTime(p.Cmd.Process.Pid)
	needsProc(t, err)
	return used
}

// memory returns the resident memory of the process, in MiB.
func (p *process) memory(t *testing.T) int {
	t.Helper()
	resident, err := testcluster.ResidentMemory(p.Cmd.Process.Pid)
	needsProc(t, err)
	return int(resident >> 20)
}

// needsProc skips the test on systems that do not report what a process uses.
func needsProc(t *testing.T, err error) {
	t.Helper()
	if _, missing := os.Stat("/proc/self/stat"); missing != nil {
		testenv.SkipWithout(t, "/proc")
	}
	assert.Equal(t, nil, err)
}
