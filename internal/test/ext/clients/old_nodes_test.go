package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// buildOldNode builds the doozerd of the latest release once, in a folder next to this release's programs.
var buildOldNode = sync.OnceValues(func() (program string, err error) {
	current, err := exec.LookPath("doozerd")
	if err != nil {
		return "", err
	}
	source, err := testenv.ReleaseSource(testenv.LatestRelease)
	if err != nil {
		return "", err
	}

	dir := filepath.Join(filepath.Dir(current), "old")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.Join(dir, "doozerd"), testenv.BuildProgramsIn(source, dir, "./cmd/doozerd")
})

// startMixedCluster starts a node of the latest release and a node of this release that joins it. It
// returns their URLs.
func startMixedCluster(t *testing.T) (oldURL, newURL string) {
	t.Helper()
	testenv.NeedsRelease(t, testenv.LatestRelease)
	oldProgram, err := buildOldNode()
	assert.Equal(t, nil, err)

	programs := []string{oldProgram, "doozerd"}
	nodes, err := testcluster.StartMembers(t.Context(), len(programs), func(i int, flags ...string) (*testcluster.Node, error) {
		p, err := testcluster.Start("doozerd", exec.Command(programs[i],
			append([]string{"-l", "127.0.0.1:0", "-w", "127.0.0.1:0"}, flags...)...))
		if err != nil {
			return nil, err
		}
		t.Cleanup(p.Kill)
		return p.AwaitNode(t.Context())
	})
	assert.Equal(t, nil, err)
	return nodes[0].Web, nodes[1].Web
}

// At a node of 1.11.0, a call works or fails with the step to take, and whatever runs for long waits.
func TestPythonAtOldNodes(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		oldURL, newURL := startMixedCluster(t)
		checkPython(t, nil, append(runner, pythonTests+"old_nodes.py", oldURL, newURL)...)
	})
}
