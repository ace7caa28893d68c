package webtest

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/relay"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// StartLoneNode starts a doozerd with more variables in its environment.
func StartLoneNode(t *testing.T, env ...string) *testcluster.Node {
	t.Helper()
	cmd := exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0")
	cmd.Env = append(os.Environ(), env...)
	p, err := testcluster.Start("doozerd", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	n, err := p.AwaitNode(t.Context())
	assert.Equal(t, nil, err)
	return n
}

// FileAt returns the content of a file as a node has it, or "".
func FileAt(node, path string) string {
	resp, err := http.Get(strings.TrimSuffix(node, "/") + "/v1/files" + path)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}

// Host runs a node that is a whole cluster, with its journal. Clients reach its web page through a
// proxy.
type Host struct {
	addr, dir string
	Journal   *testcluster.Process
	Node      *testcluster.Node
	Proxy     *relay.Relay
}

// StartHost starts a host, which runs until the test ends.
func StartHost(t *testing.T) *Host {
	t.Helper()
	h := &Host{dir: t.TempDir()}
	var err error
	h.addr, err = testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	h.Start(t)
	return h
}

// Start starts the programs of the host. A node that was there before recovers.
func (h *Host) Start(t *testing.T) {
	t.Helper()
	var err error
	h.Journal, err = testcluster.Start("the journal",
		exec.Command("doozer-backup", "run", "-member", "-d", h.dir, "-a", h.addr))
	assert.Equal(t, nil, err)
	t.Cleanup(h.Journal.Kill)
	node, err := testcluster.Start("doozerd", exec.Command("doozerd", "-l", h.addr, "-w", "127.0.0.1:0",
		"-recover", h.dir, "-journal-socket", h.dir+"/socket", // so doozerd starts no other program for the journal
		"-fast-writes", "-hist", "50"))
	assert.Equal(t, nil, err)
	t.Cleanup(node.Kill)
	h.Node, err = node.AwaitNode(t.Context())
	assert.Equal(t, nil, err)

	target := strings.Trim(strings.TrimPrefix(h.Node.Web, "http:"), "/")
	if h.Proxy == nil {
		h.Proxy = relay.To(t, target)
	} else {
		h.Proxy.MoveTo(target)
	}
}

// URL returns the address of the proxy.
func (h *Host) URL() string { return "http://" + h.Proxy.Addr() }

// Set writes a file, not through the proxy.
func (h *Host) Set(t *testing.T, path, value string) {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
		strings.TrimSuffix(h.Node.Web, "/")+"/v1/files"+path, strings.NewReader(value))
	assert.Equal(t, nil, err)
	resp, err := http.DefaultClient.Do(q)
	assert.Equal(t, nil, err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	assert.Equal(t, http.StatusOK, resp.StatusCode, string(body))
}
