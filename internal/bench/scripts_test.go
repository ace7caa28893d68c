package main

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// No compiler checks the scripts in Python and TypeScript. So they run here, with today's libraries and the installed runtimes.
func TestScriptsOnClusters(t *testing.T) {
	testenv.NeedsTool(t, "python3", debianPython, "node", "npm", "tsc")
	if exec.Command(debianPython, "-c", "import etcd3").Run() != nil {
		testenv.SkipWithout(t, "python3-etcd3")
	}
	dir, packages := t.TempDir(), []string{"./cmd/doozerd", "./cmd/doozer", "./cmd/doozer-backup"}
	testenv.TrackSourcesIn(t, "../..", packages...)
	assert.Equal(t, nil, testenv.BuildProgramsIn("../..", dir, packages...))
	assert.Equal(t, nil, testenv.BuildProgramsIn(".", dir, "."))

	for name, lastRow := range map[string]string{
		librariesSection: "a transaction of 4 writes of 25 kB",
		"fleetscripts":   "most mirrors that read their files again",
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "bench"), "-only", name, "-rounds", "1",
				"-doozerd", filepath.Join(dir, "doozerd"), "-clients", "../../client", "-disk", dir, "-temp", dir)
			if name != librariesSection {
				cmd.Args = append(cmd.Args, "-programs", "12", "-faults", "kill")
			}
			out, err := cmd.CombinedOutput()
			assert.Equal(t, nil, err, string(out))
			require.Contains(t, string(out), "| "+lastRow+" |")
		})
	}
}
