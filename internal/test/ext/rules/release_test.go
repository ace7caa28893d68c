package rules

import (
	"cmp"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// At a node of the latest release, the command and the libraries pass each case, or fail with the step to take.
// They never give a wrong result.
func TestAtOldNodes(t *testing.T) {
	t.Parallel()
	_, programs := buildRelease(t, "./cmd/doozerd", "./cmd/doozer-backup")
	s := startSite(t, testcluster.Config{Members: 1, Doozerd: filepath.Join(programs, "doozerd")})
	s.drivers, s.hasOldNodes = currentDrivers(t), true
	s.runTables(t)
}

// driverAtOldNode also checks that a write which needs a newer node has changed nothing.
type driverAtOldNode struct {
	driver
	trial *trial
}

func (d driverAtOldNode) write(w write) error {
	c := d.trial
	before, err := c.admin.Rev(c.ctx)
	if err != nil {
		return err
	}
	refused := d.driver.write(w)
	if codeOf(refused) != oldNodes {
		return refused
	}
	after, err := c.admin.Rev(c.ctx)
	if err != nil {
		return err
	}
	for _, s := range w.Steps[:min(len(w.Steps), 2)] { // a write happens as a whole
		for ev, err := range c.admin.OneFile().PastChanges(c.ctx, s.Path, before+1, after) {
			return cmp.Or(err, fmt.Errorf("a refused write has changed %s", ev.Path))
		}
	}
	return refused
}

// The command and the libraries of the latest release keep working at the nodes of this one. The command stands
// for that release's Go library, which a test of this module cannot import.
func TestWithOldClients(t *testing.T) {
	t.Parallel()
	source, programs := buildRelease(t, "./cmd/doozer")
	s := startSite(t, testcluster.Config{})
	s.drivers, s.hasOldClients = scriptDrivers(t, source), true
	s.drivers[viaCLI] = cliDrivers(filepath.Join(programs, "doozer"))
	s.runTables(t)
}

// buildRelease builds programs of the latest release. It returns the folder of the sources, and that of the programs.
func buildRelease(t *testing.T, packages ...string) (source, programs string) {
	testenv.NeedsRelease(t, testenv.LatestRelease)
	source, programs = require.Value(testenv.ReleaseSource(testenv.LatestRelease))(t), t.TempDir()
	assert.Equal(t, nil, testenv.BuildProgramsIn(source, programs, packages...))
	return source, programs
}
