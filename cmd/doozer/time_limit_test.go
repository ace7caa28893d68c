package main

import (
	"context"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/proto"
)

// These tests run in virtual time. There a time limit passes only when doozer has nothing left to
// do but wait, so each test knows the step in which it passes.

const virtualAddr = "10.0.0.1:8046"

// outcome is how a run of doozer has ended.
type outcome struct {
	Status int
	Stderr string
	Took   time.Duration // rounded, because round trips take a little time
}

// runInNetwork runs doozer with the timeouts that users get. Its standard input never ends.
func runInNetwork(network *memnet.Network, args ...string) outcome {
	_, o := outputInNetwork(network, args...)
	return o
}

// outputInNetwork is runInNetwork, and also returns the standard output.
func outputInNetwork(network *memnet.Network, args ...string) (string, outcome) {
	return outputAt(context.Background(), func(ctx context.Context, _, addr string) (net.Conn, error) {
		return network.Dial(ctx, addr)
	}, args...)
}

// outputAt is outputInNetwork for a machine with its own resolver in ctx, or its own routes.
func outputAt(
	ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), args ...string,
) (string, outcome) {
	in, silent := io.Pipe()
	defer silent.Close()
	var stdout, stderr testcluster.Output
	inv := subcmd.NewInvocation(in, &stdout, &stderr)
	inv.Life, inv.Dial = ctx, dial

	begun := time.Now()
	status, _ := runArgs(inv, append([]string{"-a", virtualAddr}, args...))
	return stdout.String(), outcome{status, stderr.String(), time.Since(begun).Round(100 * time.Millisecond)}
}

// serveInNetwork returns a new network with a node, whose file /a has revision 1.
func serveInNetwork(t *testing.T) (*memnet.Network, *testnode.Node) {
	network := new(memnet.Network)
	l, err := network.Listen(virtualAddr)
	assert.Equal(t, nil, err)
	n, end, err := testnode.ServeOn(l, "")
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	assert.Equal(t, outcome{}, runInNetwork(network, "touch", "/a"))
	return network, n
}

func inVirtualTime(t *testing.T, test func(t *testing.T)) { inVirtualTimeAfter(t, 0, test) }

// inDatedVirtualTime is inVirtualTime at a date at which changes record their times.
func inDatedVirtualTime(t *testing.T, test func(t *testing.T)) {
	const years = 27 // virtual time begins in 2000: see origin.Earliest
	inVirtualTimeAfter(t, years*365*24*time.Hour, test)
}

func inVirtualTimeAfter(t *testing.T, delay time.Duration, test func(t *testing.T)) {
	// The first use of signals starts goroutines that never end. They must not belong to a bubble.
	unused := make(chan os.Signal, 1)
	signal.Notify(unused, os.Interrupt)
	signal.Stop(unused)
	virtual.RunWithin(t, delay+time.Hour, func(t *testing.T) {
		time.Sleep(delay)
		test(t)
	})
}

// eachInVirtualTime calls test for each command line, in a subtest.
func eachInVirtualTime(t *testing.T, lines []string, test func(t *testing.T, args []string)) {
	for _, line := range lines {
		t.Run(line, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { test(t, strings.Fields(line)) })
		})
	}
}

func TestTimeLimitNamesTheWait(t *testing.T) {
	const future = "revision 2 is in the future (the latest is 1)"
	for line, want := range map[string]string{
		"-t 3 set /m 0": "doozer: the time limit passed: standard input\n",
		"-t 3 watch":    "doozer: the time limit passed: watch /**\n",
		"-t 3 get -r 2 /a": "doozer: " + future + "; waiting for it, and -t limits that\n" +
			"doozer: the time limit passed: " + future + ": get /a\n",
	} {
		eachInVirtualTime(t, []string{line}, func(t *testing.T, args []string) {
			network, _ := serveInNetwork(t)
			assert.Equal(t, outcome{subcmd.ExitLate, want, 3 * time.Second}, runInNetwork(network, args...))
		})
	}
}

// -t replaces the limit for the first report, whether it is shorter or longer.
func TestTimeLimitWithoutBackup(t *testing.T) {
	const want = "doozer: no backup reports to /ctl/backup/none (doozer-backup help run): no such file or directory\n"
	for line, took := range map[string]time.Duration{
		"wait-durable 2 /ctl/backup/none":       10 * time.Second, // as its help says
		"-t 3 wait-durable 2 /ctl/backup/none":  3 * time.Second,
		"-t 60 wait-durable 2 /ctl/backup/none": time.Minute,
	} {
		eachInVirtualTime(t, []string{line}, func(t *testing.T, args []string) {
			network, _ := serveInNetwork(t)
			assert.Equal(t, outcome{int(proto.Response_NOENT), want, took}, runInNetwork(network, args...))
		})
	}
}

// bench deletes its files after the time limit has passed.
func TestTimeLimitOfBench(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t)
		before, _ := c.run("rev")
		out, o := c.run("-t", "30ms", "bench", "-count", "1000000")
		assert.Equal(t, "", out)
		assert.Equal(t, subcmd.ExitLate, o.Status)
		assert.Equal(t, "doozer: the time limit passed\n", o.Stderr)

		out, _ = c.run("-t", "1", "wait", "-r", strings.TrimSpace(before), "/bench*/*")
		assertMatches(t, out, `^/bench-\S+ \d+ set 100$`)

		out, o = c.run("find", "/bench*/**")
		assert.Equal(t, "", out)
		assert.Equal(t, outcome{}, o)
	})
}

func TestTimeLimitWithoutQuorum(t *testing.T) {
	const want = "doozer: no quorum yet; waiting\ndoozer: the time limit passed: no quorum\n"
	lines := []string{"-t 3 lock /l true", "-t 3 elect /e v true", "-t 3 register /e v true", "-t 3 session true"}
	eachInVirtualTime(t, lines, func(t *testing.T, args []string) {
		network, n := serveInNetwork(t)
		n.Alone.Store(true)
		assert.Equal(t, outcome{subcmd.ExitLate, want, 3 * time.Second}, runInNetwork(network, args...))
	})
}

func TestTimeLimitWithoutCluster(t *testing.T) {
	const cause = "no node can be reached: dial tcp: " + virtualAddr + ": connection refused"
	const want = "doozer: " + cause + "; waiting\ndoozer: the time limit passed: " + cause + "\n"
	t.Chdir(t.TempDir())
	assert.Equal(t, nil, os.WriteFile("t.tmpl", []byte(`{{getv "/c/v"}}`), 0o600))
	lines := []string{
		"-t 3 template t.tmpl out", "-t 3 exec /c true", "-t 3 register /r v true",
		"-t 3 session true", "-t 3 lock /l true", "-t 3 elect /e v true",
	}
	eachInVirtualTime(t, lines, func(t *testing.T, args []string) {
		assert.Equal(t, outcome{subcmd.ExitLate, want, 3 * time.Second}, runInNetwork(new(memnet.Network), args...))
	})

	_, err := os.Stat("out")
	assert.Tf(t, os.IsNotExist(err), "template has written its file without a cluster (%v)", err)
}
