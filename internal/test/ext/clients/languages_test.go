package clients

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

const clients = webtest.Repository + "/client"

// The clients for other languages do what their common table says. They work while a node is
// killed, and their examples run.

func TestPythonClient(t *testing.T) {
	t.Parallel()
	usePython(t)
	// with all warnings, such as for open files
	checkCases(t, "python3", "-X", "dev", "-W", "error", clients+"/python/tests/cases.py")
	useCluster(t, "python3", clients+"/python/tests/failover.py",
		clients+"/python/examples/lock.py", clients+"/python/examples/health_check.py")
}

// The example of a worker takes its lock again after it has lost its session.
func TestPythonWorker(t *testing.T) {
	t.Parallel()
	usePython(t)
	node, err := testcluster.Start("doozerd", exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0"))
	assert.Equal(t, nil, err)
	defer node.Kill()
	n, err := node.AwaitNode(t.Context())
	assert.Equal(t, nil, err)
	c, err := n.Dial(t.Context())
	assert.Equal(t, nil, err)
	defer c.Close()

	p, err := testcluster.Start("the example", exec.Command("python3", clients+"/python/examples/worker.py", n.Web))
	assert.Equal(t, nil, err)
	defer p.Kill()
	locks := func() int { return strings.Count(p.Stdout.String(), "this machine works") }
	assert.Equal(t, nil, p.Await(t.Context(), "it works", func() bool { return webtest.FileAt(n.Web, "/worked") != "" }))

	before := locks()
	for session, err := range c.Getdir(t.Context(), "/ctl/sess") {
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, c.Del(t.Context(), "/ctl/sess/"+session, -1))
	}
	assert.Equal(t, nil, p.Await(t.Context(), "it works again", func() bool { return locks() > before }))
}

// TestPythonPackage builds the package as pip does, without other tools, and uses it.
func TestPythonPackage(t *testing.T) {
	t.Parallel()
	usePython(t)
	run := func(path, code string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "python3", "-c", code)
		cmd.Env = append(os.Environ(), "PYTHONPATH="+path)
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, string(out))
		return strings.TrimSpace(string(out))
	}

	dir := t.TempDir()
	wheel := run(absolute(t, clients+"/python"),
		fmt.Sprintf("import build_wheel; print(build_wheel.build_wheel(%q))", dir))
	const use = `import doozer, importlib.metadata as m; print(doozer.put("/a", "x")["path"], m.metadata("doozer-client")["Requires-Python"])`
	assert.Equal(t, "/a >=3.9", run(filepath.Join(dir, wheel), use))
}

func TestTypeScriptClient(t *testing.T) {
	t.Parallel()
	dir := webtest.BundleTypeScript(t, "tests/cases.mjs", "tests/failover.mjs", "tests/stalls.mjs",
		"examples/lock.mjs", "examples/health_check.mjs")
	checkCases(t, "node", dir+"/cases.mjs")
	useCluster(t, "node", dir+"/failover.mjs", dir+"/lock.mjs", dir+"/health_check.mjs")
}

// usePython begins a test with Python programs. These can import the client: see TestMain.
func usePython(t *testing.T) {
	t.Helper()
	testenv.NeedsTool(t, "python3")
	webtest.TrackFolder(t, clients+"/python")
}

// checkCases runs a command that compares a client with the table for all clients.
func checkCases(t *testing.T, command ...string) {
	t.Helper()
	table := absolute(t, clients+"/testdata/cases.json")
	testenv.TrackFile(t, table)
	out, err := exec.CommandContext(t.Context(), command[0], append(command[1:], table)...).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.Equal(t, "all is well\n", withoutSlowCallbacks(out))
}

// useCluster runs programs that use a cluster. While the first one runs, it kills a node.
func useCluster(t *testing.T, language, failover, lock, healthCheck string) {
	t.Helper()
	nodes, urls := startThreeNodes(t)
	killOne(t, exec.CommandContext(t.Context(), language, failover, urls), nodes[1])
	out, err := exec.CommandContext(t.Context(), language, lock, urls).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.T(t, strings.HasPrefix(string(out), "this machine has the lock, with token "), string(out))
	checksHealth(t, nodes[0].Web, language, healthCheck, urls)
}

// startThreeNodes starts a cluster, and returns its nodes, and the addresses of their pages with
// commas between them.
func startThreeNodes(t *testing.T) ([]*testcluster.Node, string) {
	t.Helper()
	nodes, err := testcluster.StartMembers(t.Context(), 3, func(_ int, flags ...string) (*testcluster.Node, error) {
		p, err := testcluster.Start("doozerd", exec.Command("doozerd",
			append([]string{"-l", "127.0.0.1:0", "-w", "127.0.0.1:0"}, flags...)...))
		if err != nil {
			return nil, err
		}
		t.Cleanup(p.Kill)
		return p.AwaitNode(t.Context())
	})

	assert.Equal(t, nil, err)
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.Web)
	}
	return nodes, strings.Join(urls, ",")
}

// checksHealth runs the example of a health check for a server that works when the tree has the
// reason why it did not.
func checksHealth(t *testing.T, node string, program ...string) {
	t.Helper()
	var works atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !works.Load() {
			http.Error(w, "no disk", http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()

	cmd := exec.Command(program[0], append(program[1:], "web", "7", "10.0.0.7:80", server.URL+"/health")...)
	in, err := cmd.StdinPipe() // a line there would end it
	assert.Equal(t, nil, err)
	defer in.Close()

	p, err := testcluster.Start("the example", cmd)
	assert.Equal(t, nil, err)
	defer p.Kill()
	await := func(path, want string) {
		t.Helper()
		assert.Equal(t, nil, p.Await(t.Context(), path+" has "+want, func() bool { return webtest.FileAt(node, path) == want }))
	}
	await("/ctl/unhealthy/services/web/7", "GET "+server.URL+"/health: 503 Service Unavailable: no disk")
	assert.Equal(t, "10.0.0.7:80", checkedAddress(t, node, "/ctl/unhealthy/services/web/7"))
	works.Store(true)
	await("/services/web/7", "10.0.0.7:80")
	assert.Equal(t, "10.0.0.7:80", checkedAddress(t, node, "/services/web/7"))
}

// checkedAddress returns the address that the page gets with a file of a registration, if it also
// learns of a health check.
func checkedAddress(t *testing.T, node, path string) string {
	t.Helper()
	resp, err := http.Get(strings.TrimSuffix(node, "/") + "/events")
	assert.Equal(t, nil, err)
	defer resp.Body.Close()

	file := regexp.MustCompile(`"path":"` + path + `".*"address":"([^"]*)","checked":true`)
	for lines := bufio.NewScanner(resp.Body); lines.Scan() && lines.Text() != "event: rev"; {
		if found := file.FindStringSubmatch(lines.Text()); found != nil {
			return found[1]
		}
	}
	return ""
}

// killOne runs a program, and kills a node when the program is ready for that.
func killOne(t *testing.T, cmd *exec.Cmd, n *testcluster.Node) {
	t.Helper()
	failWhenReady(t, cmd, n.Kill)
}

// failWhenReady runs a program, and causes a failure when the program is ready for that.
func failWhenReady(t *testing.T, cmd *exec.Cmd, fail func()) {
	t.Helper()
	var problems strings.Builder
	cmd.Stderr = &problems
	in, err := cmd.StdinPipe()
	assert.Equal(t, nil, err)
	out, err := cmd.StdoutPipe()
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, cmd.Start())
	lines := bufio.NewReader(out)
	if line, _ := lines.ReadString('\n'); line == "ready\n" { // otherwise problems says what is wrong
		fail()
		_, _ = fmt.Fprintln(in, "killed")
	}
	rest, _ := io.ReadAll(lines)
	assert.Equal(t, nil, cmd.Wait(), string(rest), problems.String())
	assert.Equal(t, "all is well\n", string(rest))
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	assert.Equal(t, nil, err)
	return path
}
