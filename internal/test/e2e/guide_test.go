package e2e

import (
	"os"
	"os/exec"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// startGuideCluster starts a cluster with TLS, and adds the users of a guide, whose client files go
// to dir. It returns the administrator's client.
func startGuideCluster(t *testing.T, page, dir string) *client.Client {
	t.Helper()
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1})
	cmd := exec.CommandContext(timed(t), "sh", "-ec", printed.Block(t, page, "-save"))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), cluster.Admin.Env()...)
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))

	admin, err := cluster.Admin.Dial(timed(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { admin.Close() })
	return admin
}
