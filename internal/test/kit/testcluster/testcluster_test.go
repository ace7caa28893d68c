package testcluster

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/text/secretenv"
)

// programPackages returns the packages of the programs that the tests start.
func programPackages() []string {
	return []string{"github.com/ha/doozer/cmd/doozerd", "github.com/ha/doozer/cmd/doozer-backup"}
}

func TestMain(m *testing.M) { os.Exit(testenv.Programs{Tests: m, Packages: programPackages()}.Run()) }

func TestTrackPrograms(t *testing.T) { testenv.TrackSources(t, programPackages()...) }

func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// start starts a command that is killed at the end of the test.
func start(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start("it", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	return p
}

// startNode starts a doozerd with a secret.
func startNode(t *testing.T, flags ...string) (*Node, error) {
	cmd := exec.Command("doozerd", append([]string{"-w", "false"}, flags...)...)
	cmd.Env = append(cmd.Environ(), secretenv.RWVariable+"=old", secretenv.RWVariable+"=secret")
	return start(t, cmd).AwaitNode(limited(t))
}

// Three nodes become members. One of them is killed, and a new one takes its address and its slot.
func TestStartMembers(t *testing.T) {
	ctx := limited(t)
	nodes, err := StartMembers(ctx, 3, func(_ int, flags ...string) (*Node, error) {
		return startNode(t, append(flags, "-l", "127.0.0.1:0", "-timeout", "1")...)
	})
	assert.Equal(t, nil, err)
	c, err := nodes[0].Dial(ctx)
	assert.Equal(t, nil, err)
	defer c.Close()
	slot, err := SlotOf(ctx, c, nodes[2].ID)
	assert.Equal(t, nil, err)
	assert.T(t, slot != "")
	assert.Equal(t, nil, FreeSlot(ctx, c, "nobody"))
	assert.Equal(t, nil, AwaitMembers(ctx, c, nodes...))

	nodes[2].Kill()
	assert.Equal(t, nil, FreeSlot(ctx, c, nodes[2].ID))
	again, err := startNode(t, "-l", nodes[2].Addr, "-a", nodes[0].Addr)
	assert.Equal(t, nil, err)
	assert.Equal(t, nodes[2].Addr, again.Addr)
	assert.Equal(t, nil, AwaitMembers(ctx, c, again))
	now, err := SlotOf(ctx, c, again.ID)
	assert.Equal(t, nil, err)
	assert.Equal(t, slot, now)
	old, err := SlotOf(ctx, c, nodes[2].ID)
	assert.Equal(t, nil, err)
	assert.Equal(t, "", old)

	_, err = client.Config{Secret: "old"}.Dial(ctx, again.Addr)
	assert.NotEqual(t, nil, err)
}

// A doozerd that ends before it serves is an error, which quotes its log.
func TestAwaitNodeThatFails(t *testing.T) {
	_, err := startNode(t, "-l", "nonsense")
	assert.T(t, err != nil && strings.Contains(err.Error(), "it ended before it serves: exit status 2: doozerd: "), err)
}

func TestSignals(t *testing.T) {
	p := start(t, exec.Command("sh", "-c", `trap "echo asked >&2; exit 3" TERM; echo up; while :; do sleep 0.01; done`))
	assert.Equal(t, nil, p.Await(limited(t), "it is up", func() bool { return p.Stdout.String() == "up\n" }))
	assert.T(t, p.Alive())
	p.Stop()
	assert.T(t, !p.Alive())
	assert.Equal(t, 3, p.Cmd.ProcessState.ExitCode())
	assert.Equal(t, "asked\n", p.Stderr.String())
	p.Signal(syscall.SIGTERM) // this reaches no process
	p.Stop()

	p = start(t, exec.Command("sleep", "600"))
	short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	err := p.Await(short, "it is done", func() bool { return false })
	assert.Equal(t, "it: waiting until it is done: context deadline exceeded: ", err.Error())
	assert.T(t, p.Alive())
	p.Kill()
	assert.T(t, !p.Alive())
	<-p.Ended()
	assert.Equal(t, "signal: killed", p.Cmd.ProcessState.String())
}

// TestAwaitAfterEnd awaits a condition that becomes true as the process ends, and one that does
// not.
func TestAwaitAfterEnd(t *testing.T) {
	p := start(t, exec.Command("true"))
	<-p.Ended()
	calls := 0
	assert.Equal(t, nil, p.Await(limited(t), "it is done", func() bool { calls++; return calls == 2 }))
	err := p.Await(limited(t), "it says more", func() bool { return false })
	assert.Equal(t, "it ended before it says more: exit status 0: ", err.Error())
}

// A process has ended even if a child of it keeps its output open.
func TestChildOutlives(t *testing.T) {
	p := start(t, exec.Command("sh", "-c", "sleep 600 & echo $!; exit 3"))
	select {
	case <-p.Ended():
	case <-time.After(time.Minute):
		t.Error("it waits for its child")
	}
	child, err := strconv.Atoi(strings.TrimSpace(p.Stdout.String()))
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, syscall.Kill(child, syscall.SIGKILL))
	assert.Equal(t, 3, p.Cmd.ProcessState.ExitCode())
}

func TestOutput(t *testing.T) {
	var text, log strings.Builder
	cmd := exec.Command("sh", "-c", `echo one; echo "panic: two" >&2`)
	cmd.Stdout, cmd.Stderr = &text, &Output{Copy: &log}
	p := start(t, cmd)
	<-p.Ended()
	assert.Equal(t, "", p.Stdout.String())
	assert.Equal(t, "panic: two\n", p.Stderr.String())
	assert.Equal(t, "one\n", text.String())
	assert.Equal(t, "panic: two\n", log.String())
	assert.NotEqual(t, nil, p.Crashed())

	p = start(t, exec.Command("sh", "-c", "echo all is well >&2"))
	<-p.Ended()
	assert.Equal(t, nil, p.Crashed())
	_, err := p.Stderr.Write([]byte(strings.Repeat("x", 10_000)))
	assert.Equal(t, nil, err)
	assert.Equal(t, 6003, len(p.Stderr.Tail()))
}

// A process that works all the time stands still when Signal returns.
func TestSignalAwaitsStop(t *testing.T) {
	p := start(t, exec.Command("sh", "-c", "while :; do :; done"))
	for range 20 {
		p.Signal(syscall.SIGSTOP)
		assert.T(t, standsStill(p.Cmd.Process.Pid))
		p.Signal(syscall.SIGCONT)
	}
}
