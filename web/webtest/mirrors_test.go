package webtest

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// TestMirrorCases compares the mirrors of the clients for other languages with the table that they
// share with Go.
func TestMirrorCases(t *testing.T) {
	t.Parallel()
	t.Run("Python", func(t *testing.T) {
		usePython(t)
		checkCases(t, "python3", "-X", "dev", "-W", "error", clients+"/python/tests/mirror_cases.py")
	})
	t.Run("asyncio", func(t *testing.T) {
		usePython(t)
		checkCases(t, strictPython(onLoop, pythonTests+"mirror_cases.py")...)
	})
	t.Run("TypeScript", func(t *testing.T) {
		checkCases(t, "node", bundleTypeScript(t, "tests/mirror_cases.mjs")+"/mirror_cases.mjs")
	})
}

// Mirrors show the files again after their node was out of reach for longer than its history lasts,
// and after a recovery that has lost the latest changes. Meanwhile they report that they may be
// behind.
func TestMirrorsThroughOutages(t *testing.T) {
	t.Parallel()
	usePython(t)
	scripts := bundleTypeScript(t, "tests/mirror.mjs")
	h := startHost(t)
	first := map[string]string{"/m/a": "1", "/m/long": strings.Repeat("x", 1000)}
	for path, value := range first {
		h.set(t, path+"?durable=1", value)
	}
	mirrors := []*mirrorProgram{
		startMirror(t, "python3", clients+"/python/tests/mirror.py", h.url()),
		startMirror(t, "python3", onLoop, pythonTests+"mirror.py", h.url()),
		startMirror(t, "node", scripts+"/mirror.mjs", h.url()),
	}
	awaitMirrors(t, mirrors, first, false)

	h.cut()
	awaitMirrors(t, mirrors, first, true)
	for i := range 100 { // more than the history has
		h.set(t, "/m/a", fmt.Sprint(i))
	}
	h.set(t, "/m/b?durable=1", "2")
	second := map[string]string{"/m/a": "99", "/m/b": "2", "/m/long": first["/m/long"]}
	h.connect()
	awaitMirrors(t, mirrors, second, false)

	h.journal.Kill() // what follows is not on disk
	h.set(t, "/m/lost", "3")
	third := maps.Clone(second)
	third["/m/lost"] = "3"
	awaitMirrors(t, mirrors, third, false)
	h.node.Kill()
	awaitMirrors(t, mirrors, third, true)
	h.start(t)
	awaitMirrors(t, mirrors, second, false)
	h.set(t, "/m/a", "4")
	second["/m/a"] = "4"
	awaitMirrors(t, mirrors, second, false)
	for _, m := range mirrors {
		m.end(t)
	}
}

// host runs a node that is a whole cluster, with its journal. Clients reach its web page through a
// proxy.
type host struct {
	addr, dir string
	journal   *testcluster.Process
	node      *testcluster.Node
	proxy     net.Listener

	mu    sync.Mutex
	isCut bool
	conns []net.Conn
}

func startHost(t *testing.T) *host {
	t.Helper()
	h := &host{dir: t.TempDir()}
	var err error
	h.addr, err = testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	h.start(t)
	h.proxy, err = net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() {
		h.proxy.Close()
		h.cut()
	})
	go h.forward()
	return h
}

// start starts the programs of the host. A node that was there before recovers.
func (h *host) start(t *testing.T) {
	t.Helper()
	var err error
	h.journal, err = testcluster.Start("the journal",
		exec.Command("doozer-backup", "run", "-member", "-d", h.dir, "-a", h.addr))
	assert.Equal(t, nil, err)
	t.Cleanup(h.journal.Kill)
	node, err := testcluster.Start("doozerd", exec.Command("doozerd", "-l", h.addr, "-w", "127.0.0.1:0",
		"-recover", h.dir, "-journal-socket", h.dir+"/socket", // so doozerd starts no other program for the journal
		"-fast-writes", "-hist", "50"))
	assert.Equal(t, nil, err)
	t.Cleanup(node.Kill)
	n, err := node.AwaitNode(t.Context())
	assert.Equal(t, nil, err)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.node = n
}

func (h *host) url() string { return "http://" + h.proxy.Addr().String() }

// set writes a file, not through the proxy.
func (h *host) set(t *testing.T, path, value string) {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
		strings.TrimSuffix(h.node.Web, "/")+"/v1/files"+path, strings.NewReader(value))
	assert.Equal(t, nil, err)
	resp, err := http.DefaultClient.Do(q)
	assert.Equal(t, nil, err)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	assert.Equal(t, http.StatusOK, resp.StatusCode, string(body))
}

// forward connects clients with the present node.
func (h *host) forward() {
	for {
		client, err := h.proxy.Accept()
		if err != nil {
			return
		}
		h.mu.Lock()
		node, err := net.Dial("tcp", strings.Trim(strings.TrimPrefix(h.node.Web, "http:"), "/"))
		if err != nil || h.isCut {
			client.Close()
		}
		if err == nil {
			h.conns = append(h.conns, client, node)
			go pass(client, node)
			go pass(node, client)
		}
		h.mu.Unlock()
	}
}

func pass(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	to.Close()
}

// cut ends the connections of clients, and refuses others.
func (h *host) cut() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isCut = true
	for _, conn := range h.conns {
		conn.Close()
	}
	h.conns = nil
}

func (h *host) connect() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isCut = false
}

// mirrorProgram is a program that prints what its mirror has.
type mirrorProgram struct {
	*testcluster.Process
	in io.Closer
}

// mirrorState is what such a program prints: the files as the mirror has them, and as its changes
// make them.
type mirrorState struct {
	View, Changes map[string]string
	Behind        bool
	Problems      []string
}

func startMirror(t *testing.T, command ...string) *mirrorProgram {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	in, err := cmd.StdinPipe()
	assert.Equal(t, nil, err)
	p, err := testcluster.Start(command[0], cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	return &mirrorProgram{p, in}
}

// awaitMirrors waits until mirrors have these files, and report whether they may be behind.
func awaitMirrors(t *testing.T, mirrors []*mirrorProgram, files map[string]string, isBehind bool) {
	t.Helper()
	for _, m := range mirrors {
		var got mirrorState
		err := m.Await(t.Context(), "it has the files", func() bool {
			lines := strings.Split(m.Stdout.String(), "\n")
			if got = (mirrorState{}); len(lines) < 2 || json.Unmarshal([]byte(lines[len(lines)-2]), &got) != nil {
				return false
			}
			return len(got.Problems) > 0 ||
				got.Behind == isBehind && maps.Equal(files, got.View) && maps.Equal(files, got.Changes)
		})
		assert.Equal(t, nil, err, got)
		assert.Equal(t, 0, len(got.Problems), got.Problems)
	}
}

// end lets the program close its mirror, after which nothing keeps it running.
func (m *mirrorProgram) end(t *testing.T) {
	t.Helper()
	m.in.Close()
	<-m.Ended()
	assert.T(t, m.Cmd.ProcessState.Success(), m.Stderr.Tail())
}
