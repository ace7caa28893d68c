package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/clientfile"
)

// A machine joins with the cluster file of a release, and that release's client file fits the node.
// The secrets and the CA in testdata were made for this test, by
// "doozerd init -http-port 7181 released 127.0.0.1:7180". A subfolder has the files after that step
// of "doozerd rotate".
func TestFilesOfReleases(t *testing.T) {
	t.Parallel()
	clusters, err := filepath.Glob("testdata/*/released.cluster")
	assert.T(t, err == nil && len(clusters) > 0, err)
	rotated, err := filepath.Glob("testdata/*/*/released.cluster")
	assert.T(t, err == nil && len(rotated) > 0, err)
	for _, cluster := range append(clusters, rotated...) {
		dir := t.TempDir()
		free := append(newMachines(t, 1).addrs, newMachines(t, 1).addrs...) // join tries the ports
		_, httpPort, _ := strings.Cut(free[1], ":")
		ports := strings.NewReplacer("127.0.0.1:7180", free[0], "127.0.0.1:7181", free[1], "= 7181", "= "+httpPort)
		private := func(name string) string {
			text, err := os.ReadFile(filepath.Join(filepath.Dir(cluster), name))
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), []byte(ports.Replace(string(text))), 0o600))
			return filepath.Join(dir, name)
		}
		node := filepath.Join(dir, "node")
		out, err := exec.Command("doozerd", "join", "-dir", node, private("released.cluster")).CombinedOutput()
		assert.Equal(t, nil, err, cluster, string(out))

		old, err := clientfile.Read(private("released.client"))
		assert.Equal(t, nil, err)
		cas := 1
		if step := filepath.Base(filepath.Dir(cluster)); step == "begin" || step == "switch" {
			cas = 2
		}
		assert.T(t, old.Secret != "" && len(old.CAs) == cas && len(old.URLs) == 1, old)
		now, err := clientfile.Read(filepath.Join(node, "client"))
		assert.Equal(t, nil, err)
		assert.Equal(t, old.Text(), now.Text())
	}
}
