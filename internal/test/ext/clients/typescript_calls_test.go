package clients

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestTypeScriptDiscover(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "discover.mjs", ruleTable(t, "instances"), webtest.StartLoneNode(t).Web)
}

func TestTypeScriptLead(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "lead.mjs", webtest.StartLoneNode(t).Web)
}

// The example of a leader works, and resigns at SIGTERM.
func TestTypeScriptLeaderExample(t *testing.T) {
	t.Parallel()
	dir, h := webtest.BundleTypeScript(t, "examples/leader.mjs"), webtest.StartHost(t)
	assert.T(t, strings.Contains(webtest.ReadFile(t, clients+"/typescript/README.md"), webtest.ReadFile(t, dir+"/leader.mjs")))
	cmd := exec.Command("node", dir+"/leader.mjs", h.URL(), "web7")
	leader, err := testcluster.Start("the example", cmd)
	assert.Equal(t, nil, err)
	defer leader.Kill()
	assert.Equal(t, nil, leader.Await(t.Context(), "it works", func() bool {
		return webtest.FileAt(h.Node.Web, "/billing/worker") == "web7"
	}))
	assert.Equal(t, nil, cmd.Process.Signal(syscall.SIGTERM))
	assert.Equal(t, nil, h.Node.Await(t.Context(), "it has resigned", func() bool {
		return strings.Contains(bodyAt(strings.TrimSuffix(h.Node.Web, "/")+"/v1/elections/billing/leader"), `"candidates":0`)
	}))
}

func TestTypeScriptReportsSlips(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "slips.mjs", webtest.StartLoneNode(t).Web)
}

func TestTypeScriptReleases(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	runWithRelay(t, nil, "releases.mjs", webtest.StartLoneNode(t).Web)
}

func TestTypeScriptFindsCluster(t *testing.T) {
	t.Parallel()
	node := webtest.StartLoneNode(t).Web
	secure, ca := startTLSProxy(t, node)
	runNodeTest(t, "environment.mjs", node, secure, ca)
}

func TestTypeScriptStartWaitsForOneHandshake(t *testing.T) {
	t.Parallel()
	node := webtest.StartLoneNode(t).Web
	secure, ca := startTLSProxy(t, node)
	runNodeTest(t, "start.mjs", node, secure, ca)
}

func TestTypeScriptShortLivedClients(t *testing.T) {
	t.Parallel()
	node := webtest.StartLoneNode(t).Web
	secure, ca := startTLSProxy(t, node)
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	assert.Equal(t, nil, os.WriteFile(caFile, []byte(ca), 0o600))
	runWithRelay(t, []string{"NODE_EXTRA_CA_CERTS=" + caFile}, "short_lived.mjs", node, secure)
}

// The fetch of Node.js prefers HTTP/2, over which the client could not leave a connection. The proxy of this test
// names the protocol of each request in the header Asked-Over, and refuses /only-http1 over HTTP/2.
func TestTypeScriptBehindHTTP2Proxy(t *testing.T) {
	t.Parallel()
	node := proxyTo(t, webtest.StartLoneNode(t).Web, func(*http.Response) {})
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Asked-Over", r.Proto)
		if r.URL.Path != "/only-http1" {
			node.ServeHTTP(w, r)
		} else if r.ProtoMajor != 1 {
			w.WriteHeader(http.StatusHTTPVersionNotSupported)
		}
	}))
	cert, ca := selfSigned(t, "localhost")
	proxy.EnableHTTP2 = true
	proxy.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, NextProtos: []string{"h2", "http/1.1"}}
	proxy.StartTLS()
	defer proxy.Close()

	caFile := filepath.Join(t.TempDir(), "ca.pem")
	assert.Equal(t, nil, os.WriteFile(caFile, []byte(ca), 0o600))
	url := strings.Replace(proxy.URL, "127.0.0.1", "localhost", 1)
	runWithRelay(t, []string{"NODE_EXTRA_CA_CERTS=" + caFile}, "http2_proxy.mjs", url)
}

// The packed package has a CommonJS build, which works without dynamic imports, as in Jest.
func TestTypeScriptPackageHasCommonJS(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "npm", "tsc")
	webtest.TrackFolder(t, clients+"/typescript")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `
		mkdir "$1/source" "$1/node_modules"
		cp -R src package.json tsconfig.json "$1/source"
		cp tests/commonjs.mjs "$1"
		cd "$1/source"
		npm pack --silent --offline --no-update-notifier --cache ../cache >/dev/null
		cd ..
		tar -xzf source/*.tgz
		mv package node_modules/doozer-client
		echo 'import { Client } from "doozer-client"; export const db: Client = new Client("");' >user.cts
		tsc --strict --noEmit --skipDefaultLibCheck --module node16 --target es2022 user.cts
		node commonjs.mjs "$2"`, "sh", t.TempDir(), webtest.StartLoneNode(t).Web)
	cmd.Dir = clients + "/typescript"
	out, err := cmd.CombinedOutput()
	assert.T(t, err == nil && string(out) == "all is well\n", err, string(out))
}

// runWithRelay runs a test program that puts a relay between its clients and a node. env has further variables.
func runWithRelay(t *testing.T, env []string, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "node", append([]string{name}, args...)...)
	cmd.Dir = webtest.BundleTypeScript(t, "tests/"+name, "tests/relay.mjs", "tests/fake_node.mjs", "tests/stalls.mjs")
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	assert.T(t, err == nil && string(out) == "all is well\n", err, string(out))
}

// startTLSProxy returns the URL of a proxy with TLS for a node, and its CA.
func startTLSProxy(t *testing.T, node string) (url, ca string) {
	t.Helper()
	cert, ca := selfSigned(t, "localhost")
	proxy := httptest.NewUnstartedServer(proxyTo(t, node, func(*http.Response) {}))
	proxy.Config.ErrorLog = log.New(io.Discard, "", 0) // clients give handshakes up
	proxy.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	return strings.Replace(proxy.URL, "127.0.0.1", "localhost", 1), ca
}
