package clients

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// runNodeTest runs a test program of the client for TypeScript, in a folder of its own.
func runNodeTest(t *testing.T, name string, args ...string) {
	t.Helper()
	seed := fmt.Sprint("--random-seed=", modeltest.Rand(t).Int32()|1) // for Math.random; 0 means none
	cmd := exec.CommandContext(t.Context(), "node", append([]string{seed, name}, args...)...)
	cmd.Dir = webtest.BundleTypeScript(t, "tests/"+name, "tests/fake_node.mjs", "tests/stalls.mjs")
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.Equal(t, "all is well\n", string(out))
}

func TestTypeScriptClientInFleet(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "fleet.mjs")
}

func TestTypeScriptClientSavesCopy(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "saved_copy.mjs")
}

func TestTypeScriptSessionInDoubt(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "doubt.mjs", webtest.StartLoneNode(t).Web)
}

// At a node of 1.11.0, a call works or fails with the step to take. Running watches and registrations wait.
func TestTypeScriptAtOldNodes(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	oldURL, newURL := startMixedCluster(t)
	runNodeTest(t, "old_nodes.mjs", oldURL, newURL)
}

func TestTypeScriptConnections(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "connections.mjs")
}

func TestTypeScriptOwnConnections(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "own_connections.mjs", ruleTable(t, "http"))
}

func TestTypeScriptDefaultTransport(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "default_transport.mjs", webtest.StartLoneNode(t).Web)
}

// The library tells the functions of Node.js from a program's wrappers by their source text. If a release of Node.js
// changes that text, all requests silently take a slower transport.
func TestTypeScriptRecognizesInstalledNode(t *testing.T) {
	t.Parallel()
	runWithInternals(t, "node_sources.mjs")
}

func TestTypeScriptRulesOfStreams(t *testing.T) {
	t.Parallel()
	runWithInternals(t, "stream_rules.mjs", ruleTable(t, "streams"))
}

func TestTypeScriptStatesOfMirrors(t *testing.T) {
	t.Parallel()
	runWithInternals(t, "states.mjs")
}

// runWithInternals runs a test program that imports modules which the package does not export.
func runWithInternals(t *testing.T, name string, args ...string) {
	t.Helper()
	program := filepath.Join(webtest.BundleTypeScript(t), name)
	built := api.Build(api.BuildOptions{
		EntryPoints: []string{clients + "/typescript/tests/" + name}, Outfile: program,
		Bundle: true, Format: api.FormatESModule, Platform: api.PlatformNode, Write: true,
	})
	assert.Equal(t, 0, len(built.Errors), built.Errors)
	checkProgram(t, append([]string{"node", program}, args...)...)
}

func TestTypeScriptManyWaits(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "many_waits.mjs", webtest.StartLoneNode(t).Web)
}

func TestTypeScriptErrorNamesSurviveMinifier(t *testing.T) {
	t.Parallel()
	dir := webtest.BundleTypeScript(t, "tests/error_names.mjs")
	result := api.Build(api.BuildOptions{
		EntryPoints: []string{dir + "/error_names.mjs"}, Outfile: dir + "/minified.mjs", Write: true,
		Bundle: true, Format: api.FormatESModule, Platform: api.PlatformNode, MinifyIdentifiers: true, MinifySyntax: true,
	})
	assert.Equal(t, 0, len(result.Errors), result.Errors)
	out, err := exec.CommandContext(t.Context(), "node", dir+"/minified.mjs").CombinedOutput()
	assert.Equal(t, "all is well\n", string(out), err)
}

func TestTypeScriptResendsAndHedges(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "resend.mjs")
}

// startNodeWithLogins starts a node that demands logins, and returns its URL and the cluster's secret.
func startNodeWithLogins(t *testing.T) (url, adminSecret string) {
	t.Helper()
	adminSecret = "secret-of-the-cluster"
	cmd := exec.Command("doozerd", "-l", "127.0.0.1:0", "-w", "127.0.0.1:0")
	cmd.Env = append(os.Environ(), "DOOZER_RWSECRET="+adminSecret, "DOOZER_ROSECRET=secret-for-reads-only")
	node, err := testcluster.Start("doozerd", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(node.Kill)
	n, err := node.AwaitNode(t.Context())
	assert.Equal(t, nil, err)
	return n.Web, adminSecret
}

func TestTypeScriptHealsAfterDenials(t *testing.T) {
	t.Parallel()
	url, adminSecret := startNodeWithLogins(t)
	args := []string{url, adminSecret}
	for _, id := range []string{"2", "3"} {
		text := strings.Repeat(id, 26) // in the form of a generated secret
		secret, err := rights.NewSecret(id, text)
		assert.Equal(t, nil, err)
		args = append(args, text, secret.String())
	}
	runNodeTest(t, "healing.mjs", args...)
}

func TestTypeScriptClientAsUser(t *testing.T) {
	t.Parallel()
	const userSecret = "secret-of-the-user-web"
	url, adminSecret := startNodeWithLogins(t)
	secret, err := rights.NewSecret("1", userSecret)
	assert.Equal(t, nil, err)
	runNodeTest(t, "user.mjs", url, adminSecret, userSecret, secret.String()+"\n")
}

// The service of the README follows its settings, starts while its node is out of reach, and is
// listed when the node is back.
func TestTypeScriptService(t *testing.T) {
	t.Parallel()
	dir := webtest.BundleTypeScript(t, "examples/service.mjs")
	assert.T(t, strings.Contains(webtest.ReadFile(t, clients+"/typescript/README.md"), webtest.ReadFile(t, dir+"/service.mjs")))
	h := webtest.StartHost(t)
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	_, port, err := net.SplitHostPort(addr)
	assert.Equal(t, nil, err)

	var service *testcluster.Process
	var cmd *exec.Cmd
	begin := func() {
		cmd = exec.Command("node", "service.mjs", h.URL(), port)
		cmd.Dir = dir
		service, err = testcluster.Start("the service", cmd)
		assert.Equal(t, nil, err)
		t.Cleanup(service.Kill)
	}
	await := func(what string, holds func() bool) {
		t.Helper()
		assert.Equal(t, nil, service.Await(t.Context(), what, holds))
	}
	greets := func(want string) func() bool {
		return func() bool { return strings.Contains(bodyAt("http://"+addr), `"greeting":"`+want+`"`) }
	}
	isListed := func() bool { return webtest.FileAt(h.Node.Web, "/services/web/"+port) != "" }

	h.Set(t, "/config/greeting", "one")
	begin()
	await("it has its settings", greets("one"))
	await("it is listed", isListed)
	machine, err := os.Hostname()
	assert.Equal(t, nil, err)
	session := webtest.FileAt(h.Node.Web, ctl.Links+"/services/web/"+port)
	assert.Equal(t, fmt.Sprintf("service.mjs[%d]@%.60s", cmd.Process.Pid, machine),
		ctl.ParseSession(webtest.FileAt(h.Node.Web, ctl.Sessions+"/"+session)).Label)
	assert.Equal(t, nil, cmd.Process.Signal(syscall.SIGTERM))
	assert.Equal(t, nil, h.Node.Await(t.Context(), "the service has left", func() bool { return !isListed() }))
	service.Kill()

	h.Proxy.Refuse()
	h.Set(t, "/config/greeting", "two")
	begin()
	await("it has the saved settings", greets("one"))
	await("it says so", func() bool { return strings.Contains(service.Stdout.String(), "from the saved copy") })
	h.Proxy.Resume()
	await("it is live", greets("two"))
	await("it is listed again", isListed)
}

// bodyAt returns the answer to a GET, or "".
func bodyAt(url string) string {
	resp, err := http.Get(url)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // a part of it fails the comparison
	return string(body)
}

// A user's library compiles, with declarations, against the package as npm publishes it.
func TestTypeScriptLibraryCompiles(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "npm", "tsc")
	webtest.TrackFolder(t, clients+"/typescript")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `
		mkdir "$1/source" "$1/node_modules"
		cp -R src package.json tsconfig.json "$1/source"
		cp tests/library.ts "$1"
		cd "$1/source"
		npm pack --offline --no-update-notifier --cache ../cache
		cd ..
		tar -xzf source/*.tgz
		mv package node_modules/doozer-client
		echo '{"type": "module"}' >package.json
		tsc --strict --declaration --skipDefaultLibCheck --module nodenext --target es2022 library.ts`, "sh", t.TempDir())
	cmd.Dir = clients + "/typescript"
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
}
