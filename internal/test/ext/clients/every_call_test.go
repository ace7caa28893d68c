package clients

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// inEachHTTPClient runs a test with the command for a program that exists in Python and TypeScript.
func inEachHTTPClient(t *testing.T, program string, test func(t *testing.T, command []string), except ...string) {
	t.Helper()
	for name, command := range map[string][]string{"threads": {"python3"}, "asyncio": {"python3", onLoop}} {
		if slices.Contains(except, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			usePython(t)
			test(t, append(command, pythonTests+program+".py"))
		})
	}
	t.Run("typescript", func(t *testing.T) {
		dir := webtest.BundleTypeScript(t, "tests/"+program+".mjs", "tests/fake_node.mjs", "tests/stalls.mjs")
		test(t, []string{"node", dir + "/" + program + ".mjs"})
	})
}

// proxyTo returns a proxy for a node, which passes each answer to a function.
func proxyTo(t *testing.T, node string, change func(*http.Response)) http.Handler {
	t.Helper()
	target, err := url.Parse(node)
	assert.Equal(t, nil, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorLog = log.New(io.Discard, "", 0) // clients give requests up
	proxy.ModifyResponse = func(answer *http.Response) error {
		change(answer)
		return nil
	}
	return proxy
}

// A failingMember shows a healthy node as clients see a member in a failure of the benchmark
// "failover". So the test needs neither root nor a cluster for each case.
type failingMember struct {
	failure string
	node    http.Handler
	healthy context.Context // ends with the failure
}

func (m failingMember) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // only then does the server notice that the client has left
	r.Body = io.NopCloser(bytes.NewReader(body))
	out := &untilFailure{ResponseWriter: w, healthy: m.healthy}
	if m.healthy.Err() == nil {
		m.node.ServeHTTP(out, r.WithContext(m.healthy))
		if m.healthy.Err() == nil || out.hasHead && out.position == "" {
			return
		}
	}

	switch {
	case m.failure == "killed":
	case out.hasHead && (m.failure == "deaf" || m.failure == "isolated"):
		for ; r.Context().Err() == nil; time.Sleep(time.Second) {
			fmt.Fprintf(w, ": sick 0\nid: %s\n\n", out.position)
			w.(http.Flusher).Flush()
		}
	case m.failure == "isolated":
		http.Error(w, `{"error": "OTHER", "reason": "NO_QUORUM"}`, http.StatusServiceUnavailable)
		return
	default:
		<-r.Context().Done()
	}
	if m.failure == "frozen" && r.Method != http.MethodGet && !out.hasHead { // the request resumes late
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		late := r.Clone(ctx)
		late.Body = io.NopCloser(bytes.NewReader(body))
		m.node.ServeHTTP(httptest.NewRecorder(), late)
	}
	panic(http.ErrAbortHandler)
}

// untilFailure passes on an answer that has begun before the failure.
type untilFailure struct {
	http.ResponseWriter
	healthy  context.Context
	hasHead  bool
	position string // of a stream
}

func (w *untilFailure) WriteHeader(status int) {
	if w.hasHead = w.healthy.Err() == nil; w.hasHead {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *untilFailure) Write(p []byte) (int, error) {
	if !w.hasHead {
		return len(p), nil
	}
	for lines := bufio.NewScanner(bytes.NewReader(p)); lines.Scan(); {
		if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
			w.position = id
		}
	}
	defer w.ResponseWriter.(http.Flusher).Flush()
	return w.ResponseWriter.Write(p)
}

// serveConnections starts a server that picks a handler for each connection, and returns its URL.
func serveConnections(t *testing.T, pick func() http.Handler) string {
	type key struct{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Context().Value(key{}).(http.Handler).ServeHTTP(w, r)
	}))
	server.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, key{}, pick())
	}
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// startMembers returns the addresses of three members, and that of their balancer. The first member
// has all connections of the balancer until it fails, and then stays in the rotation.
func startMembers(t *testing.T, node, failure string) (all, balancer string, fail func()) {
	var members []http.Handler
	for _, name := range []string{"A", "B", "C"} {
		members = append(members, proxyTo(t, node, func(answer *http.Response) { answer.Header.Set("Doozer-Node", name) }))
	}
	healthy, fail := context.WithCancel(t.Context())
	members[0] = failingMember{failure, members[0], healthy}

	var urls []string
	for _, member := range members {
		urls = append(urls, serveConnections(t, func() http.Handler { return member }))
	}
	var turn atomic.Int32
	return strings.Join(urls, ","), serveConnections(t, func() http.Handler {
		if healthy.Err() == nil {
			return members[0]
		}
		return members[int(turn.Add(1))%len(members)]
	}), fail
}

// No public call fails, and no session or lock is lost, when the client's node fails: with all
// addresses, and behind a balancer. A node that drops off the network looks like a frozen one here.
func TestEveryCallFailsOver(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	sameLogic := []string{"asyncio"}
	for failure, except := range map[string][]string{
		"frozen": nil, "killed": sameLogic, "deaf": sameLogic, "isolated": sameLogic,
	} {
		t.Run(failure, func(t *testing.T) {
			t.Parallel()
			inEachHTTPClient(t, "every_call", func(t *testing.T, command []string) {
				node := webtest.StartLoneNode(t).Web
				all, balancer, fail := startMembers(t, node, failure)
				ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
				defer cancel()
				failWhenReady(t, exec.CommandContext(ctx, command[0], append(command[1:], node, all, balancer)...), fail)
			}, except...)
		})
	}
}

// Each public method has a case in TestEveryCallFailsOver, or is listed as one without a request.
func TestEveryCallHasCase(t *testing.T) {
	t.Parallel()
	inEachHTTPClient(t, "every_call", func(t *testing.T, command []string) { checkProgram(t, command...) }, "asyncio")
}

// slowCallback matches the line that asyncio logs in Python's development mode, after a step has taken 0.1 s. On a
// busy machine any step can take that long.
var slowCallback = regexp.MustCompile(`(?m)^Executing <.*> took [0-9.]+ seconds\n`)

func withoutSlowCallbacks(out []byte) string { return slowCallback.ReplaceAllString(string(out), "") }

// checkProgram runs a program that checks a client.
func checkProgram(t *testing.T, command ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
	defer cancel()
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	assert.T(t, err == nil && withoutSlowCallbacks(out) == "all is well\n", err, string(out))
}
