package clients

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// inAllHTTPClients returns the commands that run a program of the clients' tests, by language.
func inAllHTTPClients(t *testing.T, name string) map[string][]string {
	t.Helper()
	usePython(t)
	return map[string][]string{
		"threads":    {"python3", pythonTests + name + ".py"},
		"asyncio":    {"python3", onLoop, pythonTests + name + ".py"},
		"typescript": {"node", webtest.BundleTypeScript(t, "tests/"+name+".mjs", "tests/fake_node.mjs") + "/" + name + ".mjs"},
	}
}

func TestWatchesShareStream(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	commands, cluster := inAllHTTPClients(t, "sharing"), newFaultCluster(t, time.Hour, 1)
	for module, runner := range pythonStacks() {
		commands[module] = []string{debianPython, runner, pythonTests + "sharing.py"}
	}
	for language, command := range commands {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			if command[0] == debianPython {
				usePythonModule(t, language)
			}
			ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
			defer cancel()
			dir := "/trials/" + language
			user, err := cluster.AddUser(ctx, language, "write "+dir+"/**", "read /lent/**")
			assert.Equal(t, nil, err)
			args := append(command[1:], user.File, cluster.Admin.File, dir, rights.FilePath(language))
			out, err := exec.CommandContext(ctx, command[0], args...).CombinedOutput()
			assert.T(t, err == nil && withoutSlowCallbacks(out) == "all is well\n", err, string(out))
		})
	}

	for name, program := range map[string][]string{
		"patched_worker": {"gevent", pythonTests + "patched_worker.py"},
		"forks":          {"gevent", onGevent, pythonTests + "forks.py"},
		"descriptors":    {"uvloop", onUvloop, pythonTests + "descriptors.py"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkInDebianPython(t, program[0], append(program[1:], cluster.User.File)...)
		})
	}
}

// countedProgram has a registration, a lock, three mirrors and five watches. Its connections pass
// relays that count them.
type countedProgram struct {
	*testcluster.Process
	open, handshakes atomic.Int64
}

// relayTo returns the URL of a relay to a node.
func (p *countedProgram) relayTo(t *testing.T, addr string) string {
	count := func(client, node net.Conn) (net.Conn, net.Conn, error) {
		return client, &countedConn{Conn: node, program: p}, nil
	}
	return "https://" + relay.ForTest(t, relay.Config{Target: addr, Wrap: count}).Addr()
}

// countedConn counts a connection from the node's first byte on, which is part of a handshake.
type countedConn struct {
	net.Conn
	program *countedProgram
	first   sync.Once
	isOpen  atomic.Bool
}

func (c *countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.first.Do(func() {
			c.program.handshakes.Add(1)
			c.program.open.Add(1)
			c.isOpen.Store(true)
		})
	}
	if err != nil {
		c.Close()
	}
	return n, err
}

func (c *countedConn) Close() error {
	if c.isOpen.Swap(false) {
		c.program.open.Add(-1)
	}
	return c.Conn.Close()
}

// costTrial runs a countedProgram in each language. All begin at node 0, and move on in order.
type costTrial struct {
	trial
	programs map[string]*countedProgram
}

func (tr *costTrial) startPrograms(commands map[string][]string) {
	for language, command := range commands {
		p := new(countedProgram)
		f, err := clientfile.Read(tr.User.File)
		assert.Equal(tr.t, nil, err)
		f.URLs = nil
		for _, m := range tr.Machines {
			f.URLs = append(f.URLs, p.relayTo(tr.t, m.HTTP))
		}
		file := filepath.Join(tr.t.TempDir(), "client")
		assert.Equal(tr.t, nil, os.WriteFile(file, []byte(f.Text()), 0o600))
		p.Process, err = testcluster.Start(language, exec.Command(command[0], append(command[1:], file, language)...))
		assert.Equal(tr.t, nil, err)
		tr.t.Cleanup(p.Kill)
		tr.programs[language] = p
	}
}

// awaitLine waits until all programs have printed a line.
func (tr *costTrial) awaitLine(line string) (err error) {
	for _, p := range tr.programs {
		hasLine := func() bool { return strings.Contains(p.Stdout.String(), line+"\n") }
		err = errors.Join(err, p.Await(tr.ctx, "it prints "+line, hasLine))
	}
	return err
}

// awaitWork waits until each watch and mirror has a new change, and each session was renewed.
func (tr *costTrial) awaitWork(value string) error {
	if err := errors.Join(tr.set("/trials/value", value), tr.awaitLine(value)); err != nil {
		return err
	}
	written, err := tr.file("/trials/value")
	return errors.Join(err, tr.await(func() error {
		sessions, err := tr.files(ctl.Sessions + "/*")
		for _, s := range sessions {
			err = errors.Join(err, unless(s.Rev > written.Rev, "%s is not renewed", s.Path))
		}
		return err
	}))
}

func (tr *costTrial) countHandshakes() error {
	const move, probes = 2, 2 // a probe of each other node
	if err := errors.Join(tr.awaitLine("ready"), tr.awaitWork("start")); err != nil {
		return err
	}
	for language, p := range tr.programs {
		if err := tr.await(func() error {
			return unless(p.open.Load() == 2, "%s has %d connections at rest", language, p.open.Load())
		}); err != nil {
			return err
		}
		p.handshakes.Store(0)
	}

	for _, phase := range []struct {
		name  string
		most  int64
		cause func() error
	}{
		{"rest", 0, func() error { return nil }},
		{"kill", move + probes, func() error { tr.Kill(0); return nil }},
		{"return", 0, func() error { return errors.Join(tr.Start(0), tr.AwaitWell(tr.ctx)) }},
		{"restart of 1", move + probes, func() error { return errors.Join(tr.Restart(tr.ctx, 1), tr.AwaitWell(tr.ctx)) }},
		{"restart of 2", move + probes, func() error { return tr.Restart(tr.ctx, 2) }},
	} {
		err := errors.Join(phase.cause(), tr.awaitWork(phase.name))
		for language, p := range tr.programs {
			n := p.handshakes.Swap(0)
			tr.t.Logf("%s, %s: %d handshakes, then %d connections", phase.name, language, n, p.open.Load())
			err = errors.Join(err, unless(n <= phase.most, "%s: %s has made %d handshakes", phase.name, language, n))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// The costs of doc/client-reference.md hold for a typical program. A stall of the machine rightly costs
// handshakes, so the programs wait for late answers. The tests of late calls count those.
func TestCostOfTypicalProgram(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	commands, cluster := inAllHTTPClients(t, "typical"), newFaultCluster(t, shortLease, 3)
	ctx, cancel := context.WithTimeout(t.Context(), 2*trialLimit)
	defer cancel()
	tr := &costTrial{trial{faultCluster: cluster, t: t, ctx: ctx}, map[string]*countedProgram{}}
	tr.startPrograms(commands)
	assert.Equal(t, nil, tr.countHandshakes())
}
