package clients

import (
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

// discover parses the shared table as the nodes do, follows changes, and works as a mirror does.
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
