// Package kubernetes runs the tests that Kubernetes has for its storage, unchanged, against
// doozer-etcd. Package embed in ../etcdserver starts the servers.
package kubernetes

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer-etcd/proof/servers"
)

const module = "k8s.io/apiserver/pkg/"

func TestMain(m *testing.M) { os.Exit(servers.Run(m)) }

// TestStorage runs the tests of all packages of Kubernetes that need an etcd, except those that
// known_failures.txt explains.
func TestStorage(t *testing.T) {
	text, err := os.ReadFile("known_failures.txt")
	assert.Equal(t, nil, err)
	for _, pkg := range []string{
		"storage/etcd3",
		"storage/cacher",
		"storage/storagebackend/factory",
		"registry/generic/registry",
		"reconcilers",
	} {
		t.Run(pkg, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-timeout=20m", "-skip",
				knownFailures(string(text), pkg), module+pkg)
			out, err := cmd.CombinedOutput()
			assert.Equal(t, nil, err, string(out))
		})
	}
}

// knownFailures returns the tests of a package that known_failures.txt lists, in the form of go's
// flag -skip.
func knownFailures(text, pkg string) string {
	var patterns []string
	for line := range strings.Lines(text) {
		if line, ok := strings.CutPrefix(line, pkg+" "); ok {
			tests, _, _ := strings.Cut(line, ": ")
			patterns = append(patterns, "^"+strings.NewReplacer("*", ".*", "/", "$/^").Replace(tests)+"$")
		}
	}
	return strings.Join(patterns, "|")
}

func TestKnownFailures(t *testing.T) {
	const text = "# a comment\n\nstorage TestA/*: revisions\nother TestC: no\nstorage TestB: times\n"
	assert.Equal(t, "^TestA$/^.*$|^TestB$", knownFailures(text, "storage"))
	assert.Equal(t, "", knownFailures(text, "none"))
}
