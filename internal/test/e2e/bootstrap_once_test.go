package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestClusterWithoutDisksWaitsForRestore(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	c := testcluster.ForTest(t, testcluster.Config{Members: 1, Settings: []string{"bootstrap-once = true"}})
	m, snapshot := c.Machines[0], filepath.Join(t.TempDir(), "night.snap")
	succeed := func(program string, args ...string) string {
		out, errs, status := runs(t, c.Admin.Env(), "", program, args...)
		assert.Equal(t, 0, status, args, errs)
		return out
	}
	succeed("doozer", "put", "/a", "precious")
	succeed("doozer-backup", "snapshot", "-o", snapshot)
	poll.Until(t, "the permit is used up", func() bool {
		_, err := os.Stat(filepath.Join(m.DataDir, "may-bootstrap"))
		return os.IsNotExist(err)
	})

	c.Kill()
	assert.Equal(t, nil, c.Wipe())
	assert.Equal(t, nil, c.Join(t.Context()))
	assert.Equal(t, nil, c.Start())
	poll.Until(t, "the status says why the node waits", func() bool {
		out, errs, _ := runs(t, c.Admin.Env(), "", "doozer", "status")
		return strings.Contains(out+errs, "waits for a decision: no node has data")
	})

	assert.Equal(t, nil, c.Stop(t.Context()))
	succeed("doozerd", "-config", m.SettingsFile(), "-restore-journal", snapshot)
	assert.Equal(t, nil, c.Start())
	assert.Equal(t, nil, c.AwaitReady(timed(t)))
	assert.Equal(t, "precious", succeed("doozer", "get", "-o", "raw", "/a"))
}
