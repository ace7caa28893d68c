package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/platform"
	"github.com/ha/doozer/internal/test/kit/scriptcmd"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/store"
)

// run runs doozer within the test's process, and returns its exit status.
func run(args []string, in io.Reader, stdout, stderr io.Writer) int {
	status, _ := runArgs(newPatientInvocation(in, stdout, stderr), args)
	return status
}

// newPatientInvocation returns a doozer that a stall of the machine does not disturb: each of
// its timeouts is awaitLimit. A script that waits for one of these times to pass names it in the
// variable IMPATIENT, as in "env IMPATIENT=away,quorum", and gets the time that users get.
func newPatientInvocation(in io.Reader, stdout, stderr io.Writer) *subcmd.Invocation {
	inv := subcmd.NewInvocation(in, stdout, stderr)
	p := &inv.Timeouts
	impatient := strings.Split(os.Getenv("IMPATIENT"), ",")
	for name, limit := range map[string]*time.Duration{
		"closing": &p.Closing, "completion": &p.Completion, "node": &p.Node, "silence": &p.Silence,
		"away": &p.Away, "quorum": &p.Quorum, "future": &p.Future, "quorumLimit": &p.QuorumLimit, "hook": &p.Hook,
		"drain": &p.Drain, "retry": &p.Retry,
	} {
		if !slices.Contains(impatient, name) {
			*limit = awaitLimit
		}
	}
	if os.Getenv(steadyNodes) != "" {
		p.Keepalive = awaitLimit
	}
	return inv
}

// steadyNodes is a variable that is set in scripts whose nodes never fail. There a silent node is
// only waiting for the processor, and leaving it would make the outcome of a write unknown.
const steadyNodes = "STEADY_NODES"

// patientMain is the program doozer of the tests.
func patientMain() {
	unsetEmptyVariables()
	runProcess(newPatientInvocation(os.Stdin, os.Stdout, os.Stderr))
}

// The packages of the programs that some tests start.
const (
	aDoozerd = "github.com/ha/doozer/cmd/doozerd"
	aBackup  = "github.com/ha/doozer/cmd/doozer-backup"
)

func TestMain(m *testing.M) {
	tests := testenv.Programs{Tests: signaled{m}, Packages: []string{aDoozerd, aBackup}}
	testscript.Main(testenv.WithoutRaces{Tests: tests}, map[string]func(){
		"doozer": patientMain, child.WatcherName: patientMain, "lateloan": lateLoan,
	})
}

// signaled is the tests, which run with SIGHUP and SIGINT not ignored.
type signaled struct{ *testing.M }

func (s signaled) Run() int {
	heedSignals()
	return s.M.Run()
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSources(t, aDoozerd, aBackup) }

// heedSignals has the programs under test hear SIGHUP and SIGINT: what is started with them
// ignored, as by nohup, leaves them so, and that is inherited.
func heedSignals() {
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig) // it is never read: here the signal stays ignored
		}
	}
}

// aNode is the key of a script's node.
const aNode = "node"

// Each script has a node of its own, that DOOZER_URI names; "alone" has it lose
// its majority. Lines that begin with [tool:fish] need that program. All users can enter
// the directory $PUBLIC, which the scripts share.
func TestScripts(t *testing.T) { runScripts(t, platform.Union()) }

func runScripts(t *testing.T, p platform.Platform) {
	public := testenv.PublicDir(t)
	testscript.Run(t, testscript.Params{
		Files: scriptsIn(t, "testdata"),
		Setup: func(env *testscript.Env) error {
			n, addr, end, err := testnode.Serve()
			if err != nil {
				return err
			}
			env.Defer(end)
			enterPlatform(env, p)
			env.Setenv("PUBLIC", public)
			env.Setenv("DOOZER_URI", addr)
			env.Setenv("ADDR", addr)
			env.Values[aNode] = n
			return errors.Join(reserveAddr(env, "NOBODY"), reserveAddr(env, "NOBODY2"))
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"modes":  scriptcmd.Modes,
			"fails":  fails,
			"passes": passes,
			"ends":   func(ts *testscript.TestScript, _ bool, args []string) { ends(ts, args) },
			"until":  until,
			"alone": func(ts *testscript.TestScript, _ bool, _ []string) {
				ts.Value(aNode).(*testnode.Node).Alone.Store(true)
			},
		},
		Condition: hasTool(t),
	})
}

// scriptsIn returns the scripts that this build runs. The race detector slows down the start of each
// process, so a long script without signals, children or parallel requests begins with "# norace".
func scriptsIn(t *testing.T, dir string) []string {
	paths, err := filepath.Glob(filepath.Join(dir, "*.txtar"))
	assert.Equal(t, nil, err)
	return slices.DeleteFunc(paths, func(path string) bool {
		text, err := os.ReadFile(path)
		assert.Equal(t, nil, err)
		return !testenv.RunsInThisBuild(bytes.HasPrefix(text, []byte("# norace\n")))
	})
}

// hasTool decides the condition [tool:name] of a script. Unlike [exec:name], it names a missing
// program in the summary of the suite.
func hasTool(t *testing.T) func(cond string) (bool, error) {
	return func(cond string) (bool, error) {
		if name, ok := strings.CutPrefix(cond, "tool:"); ok {
			return testenv.HasTool(t, name), nil
		}
		return false, fmt.Errorf("unknown condition %q", cond)
	}
}

// reserveAddr sets a variable of a script to an address that refuses connections.
func reserveAddr(env *testscript.Env, name string) error {
	addrs, err := freeaddr.Reserve("127.0.0.1")
	if err == nil {
		env.Setenv(name, addrs[0])
	}
	return err
}

// fails <status> <command...>: the command ends with that exit status, one
// line of complaints, and nothing on standard output.
func fails(ts *testscript.TestScript, _ bool, args []string) {
	ends(ts, args)
	line := ts.ReadFile("stderr")
	if notice, rest, _ := strings.Cut(line, "\n"); args[0] == "124" && strings.HasSuffix(notice, "i/o timeout; waiting") {
		line = rest // on a busy machine, a limit of milliseconds can end during the dial
	}
	isError := strings.HasPrefix(line, "doozer: ") || slices.Contains(args, "json") && strings.HasPrefix(line, `{"error":"`)
	if !isError || strings.Index(line, "\n") != len(line)-1 {
		ts.Fatalf("standard error is not one line: %q", line)
	}
	if out := ts.ReadFile("stdout"); out != "" {
		ts.Fatalf("standard output: %q", out)
	}
}

// passes <status> <command...>: the command passes that exit status on, with no output and no
// complaints.
func passes(ts *testscript.TestScript, _ bool, args []string) {
	ends(ts, args)
	if said := ts.ReadFile("stdout") + ts.ReadFile("stderr"); said != "" {
		ts.Fatalf("it says %q", said)
	}
}

// ends <status> <command...>: the command ends with that exit status.
func ends(ts *testscript.TestScript, args []string) {
	checkStatus(ts, args[1:], ts.Exec(args[1], args[2:]...), args[0])
}

// checkStatus ends the script unless err, of a command, has that exit status.
func checkStatus(ts *testscript.TestScript, command []string, err error, status string) {
	var exit *exec.ExitError
	if !errors.As(err, &exit) || strconv.Itoa(exit.ExitCode()) != status {
		ts.Fatalf("%v: got %v, want exit status %s", command, err, status)
	}
}

// awaitLimit is how long a test waits for an expected event.
const awaitLimit = time.Minute

// until <regexp> <command...>: runs a command until its output matches.
func until(ts *testscript.TestScript, _ bool, args []string) {
	want := regexp.MustCompile("(?m)" + args[0])
	var out string
	begun := time.Now()
	// Each attempt starts a process, so the pauses grow with the time that has passed.
	for ; time.Since(begun) < awaitLimit; time.Sleep(10*time.Millisecond + time.Since(begun)/8) {
		_ = ts.Exec(args[1], args[2:]...) // its output tells
		if out = ts.ReadFile("stdout"); want.MatchString(out) {
			return
		}
	}
	ts.Fatalf("%v: no match for %q in %q", args[1:], args[0], out)
}

// A change is on standard output as soon as it happened, not when a buffer is
// full, and a reader who leaves ends the watch.
func TestWatchIsPrompt(t *testing.T) {
	addr := testnode.MustServe(t)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	pr, pw := io.Pipe()
	var stderr testcluster.Output
	status := make(chan int, 1)
	go func() {
		status <- run([]string{"-a", addr, "-t", "60", "watch", "-r", "1", "/m"}, nil, pw, &stderr)
	}()
	lines := bufio.NewReader(pr)
	for rev := int64(1); rev < 4; rev++ {
		_, err := c.Set(t.Context(), "/m", client.Clobber, []byte("body"))
		assert.Equal(t, nil, err)
		head, _ := lines.ReadString('\n')
		body, _ := lines.ReadString('\n')
		assert.Equal(t, "/m "+strconv.FormatInt(rev, 10)+" set 4\n", head)
		assert.Equal(t, "body\n", body)
	}
	pr.Close()
	_, err = c.Set(t.Context(), "/m", client.Clobber, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, cli.ExitIO, <-status)
}

// touch takes no other write back, however many there are.
func TestTouchUndoesNothing(t *testing.T) {
	addr := testnode.MustServe(t)
	ctx := t.Context()
	c, err := client.Dial(ctx, addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	touched := make(chan int, 1)
	go func() {
		for range 50 {
			if status := run([]string{"-a", addr, "touch", "/n"}, nil, io.Discard, io.Discard); status != 0 {
				touched <- status
				return
			}
		}
		touched <- 0
	}()
	for i := range 500 {
		add(t, ctx, c)
		v, _, err := c.Get(ctx, "/n")
		assert.Equal(t, nil, err)
		assert.Equal(t, i+1, len(v))
	}
	assert.Equal(t, 0, <-touched)
}

// add appends a byte to /n by compare-and-set.
func add(t *testing.T, ctx context.Context, c *client.Client) {
	for {
		v, rev, err := c.Get(ctx, "/n")
		assert.Equal(t, nil, err)
		_, err = c.Set(ctx, "/n", rev, append(v, 'x'))
		if err == nil {
			return
		}
		assert.T(t, errors.Is(err, client.ErrRevMismatch), err)
	}
}

// deldir -f deletes a directory that cannot be read, because it has filled the disks.
func TestDeldirWithoutRead(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	defer end()
	assert.Equal(t, 0, run([]string{"-a", addr, "put", ctl.Format, "1"}, nil, io.Discard, t.Output()))
	testnode.Write(t, addr, "/big/a")
	n.Stall.Store(true)

	var stderr bytes.Buffer
	assert.Equal(t, 0, run([]string{"-a", addr, "deldir", "-f", "/big"}, nil, io.Discard, &stderr), stderr.String())
	assert.Equal(t, "doozer: deleting the files below /big, which cannot be counted now\n"+
		"doozer: to take this back: doozer undo -change 3 /big\n", stderr.String())
	_, rev := n.Store.View().Get("/big/a")
	assert.Equal(t, store.Missing, rev)
}

// An age counts from the cluster's time. By the clock of this machine, it is before the history.
func TestAgeCountsFromCluster(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	defer end()
	assert.Equal(t, 0, run([]string{"-a", addr, "put", ctl.Format, "1"}, nil, io.Discard, t.Output()))
	testnode.Write(t, addr, "/a")

	get := []string{"-a", addr, "get", "-at", "30m", "/a"}
	assert.NotEqual(t, 0, run(get, nil, io.Discard, t.Output()))
	n.Ahead.Store(int64(time.Hour))
	assert.Equal(t, 0, run(get, nil, io.Discard, t.Output()))
}

// serveSessions is MustServe for commands that hold a session. Its lease outlasts a stall of the
// machine. The file /up has revision 1.
func serveSessions(t *testing.T) (addr string) {
	addr = testnode.MustServe(t)
	testnode.Write(t, addr, "/up")
	if status := run([]string{"-a", addr, "put", ctl.Lease, "1m"}, nil, io.Discard, t.Output()); status != 0 {
		t.Fatal("the lease was not set: exit status", status)
	}
	status := run([]string{"-a", addr, "put", ctl.Format, "1"}, nil, io.Discard, t.Output()) // for lock-delays
	if status != 0 {
		t.Fatal("the format was not set: exit status", status)
	}
	return addr
}

// The first transactions of a command at format 0 get no author and no tag, and raise the format. The
// undo must still cover them.
func TestUndoOfImportThatRaisesFormat(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	defer end()
	testnode.Write(t, addr, "/d/before")
	var dump strings.Builder
	for i := range client.MostSteps + 1 {
		fmt.Fprintf(&dump, `{"path":"/d/%d","value":"x"}`+"\n", i)
	}
	assert.Equal(t, 0, n.Store.View().Format())
	in := strings.NewReader(dump.String())
	assert.Equal(t, 0, run([]string{"-a", addr, "import", "-", "/"}, in, io.Discard, t.Output()))
	assert.Equal(t, 0, run([]string{"-a", addr, "undo", "-f", "/d"}, nil, io.Discard, t.Output()))

	var left strings.Builder
	assert.Equal(t, 0, run([]string{"-a", addr, "find", "/d/*"}, nil, &left, t.Output()))
	assert.Equal(t, "/d/before\n", left.String())
}
