// Package clients tests doozer-etcd with the clients of etcd for Python and JavaScript.
package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/etcdproof/servers"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// patience bounds the time of a client's program.
const patience = 2 * time.Minute

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

func TestTrackPrograms(t *testing.T) { servers.Track(t) }

// debianPython is the Python for which Debian's package python3-etcd3 installs its module.
const debianPython = "/usr/bin/python3"

func TestPython(t *testing.T) {
	t.Parallel()
	if exec.Command(debianPython, "-c", "import etcd3").Run() != nil {
		testenv.SkipWithout(t, "python3-etcd3")
	}
	run(t, "testdata", debianPython, "client.py", servers.Start(t))
}

func TestJavaScript(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "node", "npm")
	dir := t.TempDir()
	for _, name := range []string{"package.json", "package-lock.json", "client.mjs"} {
		text, err := os.ReadFile(filepath.Join("testdata", name))
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	run(t, dir, "npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund")
	run(t, dir, "node", "client.mjs", servers.Start(t))
}

// run runs a program in a folder. It must succeed.
func run(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
}
