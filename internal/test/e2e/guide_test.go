package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// guideBlock returns the only fenced block of a page in doc that contains marker.
func guideBlock(t *testing.T, page, marker string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../doc", page))
	assert.Equal(t, nil, err)

	var found []string
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], marker) {
			found = append(found, block[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(found), marker)
	}
	return found[0]
}

// startGuideCluster starts a cluster with TLS, and adds the users of a guide, whose client files go
// to dir. It returns the administrator's client.
func startGuideCluster(t *testing.T, page, dir string, flags ...string) *client.Client {
	t.Helper()
	cluster := testcluster.ForTest(t, testcluster.Config{Members: 1, Flags: flags})
	cmd := exec.CommandContext(timed(t), "sh", "-ec", guideBlock(t, page, "user add"))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), cluster.Admin.Env()...)
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))

	admin, err := cluster.Admin.Dial(timed(t))
	assert.Equal(t, nil, err)
	t.Cleanup(func() { admin.Close() })
	return admin
}
