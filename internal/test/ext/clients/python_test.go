package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const (
	pythonTests = clients + "/python/tests/"
	onLoop      = pythonTests + "on_loop.py" // runs a check of the client for threads with that for asyncio
	onUvloop    = pythonTests + "on_uvloop.py"
	onGevent    = pythonTests + "on_gevent.py"

	debianPython = "/usr/bin/python3" // it has Debian's packages
)

// pythonStacks returns the scripts that run a check as servers run the client, by their modules.
func pythonStacks() map[string]string {
	return map[string]string{"uvloop": onUvloop, "gevent": onGevent}
}

// usePythonModule begins a test that needs a module in debianPython.
func usePythonModule(t *testing.T, module string) {
	t.Helper()
	usePython(t)
	if exec.CommandContext(t.Context(), debianPython, "-c", "import "+module).Run() != nil {
		testenv.SkipWithout(t, "python3-"+module)
	}
}

// checkInDebianPython runs a check that needs a module.
func checkInDebianPython(t *testing.T, module string, args ...string) {
	t.Helper()
	usePythonModule(t, module)
	ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, debianPython, args...)
	cmd.WaitDelay = time.Second // a forked process keeps the pipe open
	out, err := cmd.CombinedOutput()
	assert.T(t, err == nil && strings.HasSuffix(string(out), "all is well\n"), err, string(out))
}

// strictPython returns a command that runs Python with all warnings, such as for open sockets.
func strictPython(args ...string) []string {
	return append([]string{"python3", "-X", "dev", "-W", "error"}, args...)
}

// checkPython runs a check with more variables in its environment.
func checkPython(t *testing.T, env []string, args ...string) {
	t.Helper()
	command := strictPython(args...)
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = slices.Concat(os.Environ(), []string{
		"PYTHONPATH=" + os.Getenv("PYTHONPATH") + ":" + absolute(t, pythonTests+"seeded"),
		fmt.Sprint("TEST_SEED=", modeltest.Rand(t).Uint64()),
	}, env)
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.Equal(t, "all is well\n", withoutSlowCallbacks(out))
}

// inBothPythonClients runs a test for threads and for asyncio. runner is the beginning of Python's
// arguments.
func inBothPythonClients(t *testing.T, test func(t *testing.T, runner []string)) {
	t.Helper()
	for name, runner := range map[string][]string{"threads": nil, "asyncio": {onLoop}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			usePython(t)
			test(t, runner)
		})
	}
}

// The first program of the README prints what the README says.
func TestPythonFirstProgram(t *testing.T) {
	t.Parallel()
	usePython(t)
	found := regexp.MustCompile("(?s)```python\n(.*?)```.*?\\$ python3 first.py\n +(.*?\n)").
		FindStringSubmatch(webtest.ReadFile(t, clients+"/python/README.md"))
	assert.T(t, found != nil, "the README has no first program")

	command := strictPython("-c", strings.ReplaceAll(found[1], "http://localhost:8080", webtest.StartLoneNode(t).Web))
	out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).Output()
	assert.Equal(t, nil, err)
	assert.Equal(t, found[2], string(out))
}

func TestAsyncioCases(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkCases(t, strictPython(onLoop, pythonTests+"cases.py")...)
}

// The client conforms under uvloop, and in a forked worker under gevent. TestClientsUnderFaults and
// TestWatchesShareStream run there too, with TLS.
func TestPythonInServers(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	own := map[string]string{"uvloop": "descriptors.py", "gevent": "forks.py"}
	for module, runner := range pythonStacks() {
		t.Run(module, func(t *testing.T) {
			t.Parallel()
			checkInDebianPython(t, module, runner, pythonTests+own[module], webtest.StartLoneNode(t).Web)
			checkCases(t, debianPython, runner, pythonTests+"cases.py")
		})
	}
}

// The newest Python deprecates or removes calls that the library may use. "make tools" installs it.
func TestNewestPython(t *testing.T) {
	t.Parallel()
	usePython(t)
	const newest = "python-newest"
	testenv.NeedsTool(t, newest)
	strict := append([]string{newest}, strictPython()[1:]...)
	checkCases(t, append(strict, pythonTests+"cases.py")...)
	for _, script := range []string{"doubt.py", "releases.py", "leading.py", "slips.py", "cancellation.py"} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			checkProgram(t, slices.Concat(strict, []string{pythonTests + script, webtest.StartLoneNode(t).Web})...)
		})
	}
}

func TestAsyncioFailover(t *testing.T) {
	t.Parallel()
	usePython(t)
	nodes, urls := startThreeNodes(t)
	killOne(t, exec.CommandContext(t.Context(), "python3", onLoop, pythonTests+"failover.py", urls), nodes[1])
}

func TestAsyncioCancellation(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, pythonTests+"cancellation.py", webtest.StartLoneNode(t).Web)
}

func TestPythonInterruptedCalls(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, pythonTests+"interrupts.py", webtest.StartLoneNode(t).Web)
}

// The example of an election passes the lead on when it is interrupted, long before its session
// would end.
func TestAsyncioLeader(t *testing.T) {
	t.Parallel()
	usePython(t)
	n := webtest.StartLoneNode(t)
	c, err := n.Dial(t.Context())
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), "/ctl/lease", -1, []byte("1h"))
	assert.Equal(t, nil, err)

	stand := func(name string) *testcluster.Process {
		p, err := testcluster.Start(name, exec.Command("python3", clients+"/python/examples/asyncio_leader.py", n.Web, name))
		assert.Equal(t, nil, err)
		t.Cleanup(p.Kill)
		return p
	}
	awaitLead := func(p *testcluster.Process) {
		t.Helper()
		leads := func() bool { return strings.Contains(p.Stdout.String(), "this machine leads") }
		assert.Equal(t, nil, p.Await(t.Context(), "it leads", leads))
	}

	first := stand("first")
	awaitLead(first)
	second := stand("second")
	assert.Equal(t, nil, first.Cmd.Process.Signal(os.Interrupt))
	awaitLead(second)
	third := stand("third")
	assert.Equal(t, nil, second.Cmd.Process.Signal(syscall.SIGTERM))
	awaitLead(third)
}

func TestPythonInFleet(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"fleet_cases.py")...)
	})
}

func TestPythonSessionInDoubt(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"doubt.py", webtest.StartLoneNode(t).Web)...)
	})
}

func TestPythonConnections(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"connections.py")...)
	})
}

func TestPythonLateCalls(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"late.py")...)
	})
}

func TestPythonAsUser(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		env := []string{"DOOZER_RWSECRET=secret-of-the-cluster", "DOOZER_ROSECRET=secret-for-reads-only"}
		n := webtest.StartLoneNode(t, env...)
		checkPython(t, append(env, "DOOZER_URI="+n.Addr), append(runner, pythonTests+"users.py", n.Web)...)
	})
}
