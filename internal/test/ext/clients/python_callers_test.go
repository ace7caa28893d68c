package clients

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// discover has the instances of the shared table, also from a saved copy. It follows changes as a mirror does.
func TestPythonDiscovery(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"discovery.py", ruleTable(t, "instances"), webtest.StartLoneNode(t).Web)...)
	})
}

// Each release reaches the cluster when its caller is cancelled or exits, and does not wait long for a
// dead one.
func TestPythonReleasesWhenInterrupted(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, pythonTests+"releases.py", webtest.StartLoneNode(t).Web)
}

// A mistake of the caller gives an error, or one warning.
func TestPythonSlips(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"slips.py", webtest.StartLoneNode(t).Web)...)
	})
}

// The README's service starts during an outage, with and without saved copies.
func TestPythonServiceStartsInOutage(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, pythonTests+"outage_start.py", webtest.StartLoneNode(t).Web, clients+"/python/README.md")
}

// from_file reaches a secure cluster, a node for tests and that of "make run".
func TestPythonFindsCluster(t *testing.T) {
	t.Parallel()
	const secret = "secret-of-the-cluster"
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		node := webtest.StartLoneNode(t, "DOOZER_RWSECRET="+secret)
		secure := httptest.NewTLSServer(proxyTo(t, node.Web, func(*http.Response) {}))
		defer secure.Close()
		ca := filepath.Join(t.TempDir(), "ca.pem")
		block := &pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}
		assert.Equal(t, nil, os.WriteFile(ca, pem.EncodeToMemory(block), 0o600))

		open := webtest.StartLoneNode(t).Web
		checkPython(t, nil, append(runner, pythonTests+"environment.py", open, secure.URL, secret, ca)...)
	})
}

// For a type checker, the value of a mirror has the type that its check returns.
func TestPythonMirrorValueHasType(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	usePython(t)
	testenv.NeedsTool(t, "mypy")
	cmd := exec.CommandContext(t.Context(), "mypy", "--strict", "--follow-imports=silent", "--cache-dir="+os.DevNull,
		pythonTests+"typed.py")
	cmd.Env = append(os.Environ(), "PYTHONPATH=", "MYPYPATH="+clients+"/python/src")
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
}

// help(doozer) names the whole API before the private modules.
func TestPythonHelpBeginsWithAPI(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, "-c", `
import doozer, pydoc, re
words = re.findall(r"\w+", pydoc.plain(pydoc.render_doc(doozer)).partition("PACKAGE CONTENTS")[0])
print(sorted({*doozer.__all__} - {*words}) or "all is well")`)
}

// A program with threads does not pay for the import of large modules that it does not use.
func TestPythonImportsLittle(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, "-c", `
import sys
before = {*sys.modules}
import doozer
assert not {"asyncio", "http.client", "subprocess"} & (sys.modules.keys() - before)
assert {*doozer.__all__} <= {*dir(doozer)} and not hasattr(doozer, "AsyncNothing")
import types
sys.modules["subprocess"] = types.ModuleType("subprocess")  # as while another thread imports it
assert doozer._health._failure_in(types.SimpleNamespace(status=200)) is None
del sys.modules["subprocess"]
from doozer import *
print(AsyncClient is doozer.AsyncClient and "all is well")`)
}

// lead campaigns again after each loss, and resigns only after its work has ended.
func TestPythonLead(t *testing.T) {
	t.Parallel()
	usePython(t)
	checkPython(t, nil, pythonTests+"leading.py", webtest.StartLoneNode(t).Web)
}

// A lock passes on at once if its own session gives it up, or with the option now. Otherwise its holder
// gets time to stop.
func TestPythonHolders(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"holders.py", webtest.StartLoneNode(t).Web)...)
	})
}

// Each report of a registration takes one request, and the node decides about drains.
func TestPythonRegistration(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"registration.py", webtest.StartLoneNode(t).Web)...)
	})
}
