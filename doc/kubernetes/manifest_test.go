// Package kubernetes_test checks the manifests for Kubernetes.
package kubernetes_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Each object of the manifests fits the schema of its kind, and the settings of the nodes have the
// names of their pods.
func TestManifest(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.NeedsTool(t, "node", "npm")
	dir := t.TempDir()
	for _, name := range []string{"package.json", "validate.js", "containers.js", "doozer.yaml", "doozer-etcd.yaml"} {
		text, err := os.ReadFile(name)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	run := func(name string, args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run("npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts",
		"--fetch-retries=1"); err != nil {
		t.Skipf("npm cannot install the schemas, for instance without a network: %v\n%s", err, out)
	}
	out, err := run("node", "validate.js", "doozer.yaml", "doozer-etcd.yaml")
	assert.Equal(t, nil, err, out)
	assert.Equal(t, "Service PodDisruptionBudget StatefulSet Service PodDisruptionBudget Deployment\n", out)

	t.Run("Pods", func(t *testing.T) {
		testenv.NeedsTool(t, "ip", "dnsmasq", "curl", "unshare", "chroot")
		if os.Getuid() != 0 {
			testenv.SkipWithout(t, "root")
		}
		out, err := run("node", "containers.js", "doozer.yaml")
		assert.Equal(t, nil, err, out)
		var containers []container
		assert.Equal(t, nil, json.Unmarshal([]byte(out), &containers))
		runPods(t, containers)
	})
}
