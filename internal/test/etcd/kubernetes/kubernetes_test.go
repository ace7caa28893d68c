// Package kubernetes runs the tests that Kubernetes has for its storage, unchanged, against
// doozer-etcd. Package embed in ../etcdserver starts the servers. It also runs a real
// kube-apiserver through faults.
package kubernetes

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/etcdproof/servers"
	"github.com/ha/doozer/proto/secure/securetest"
)

const module = "k8s.io/apiserver/pkg/"

func TestMain(m *testing.M) { os.Exit(servers.Run(m, "./cmd/doozer", "./cmd/doozer-backup")) }

// TestStorage runs the tests of all packages of Kubernetes that need an etcd, except those that
// known_failures.txt explains. Each runs on a single open node, and on a secure cluster.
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
		t.Run("single/"+pkg, func(t *testing.T) { runStorageTests(t, pkg, knownFailures(string(text), pkg), "") })
		t.Run("secure/"+pkg, func(t *testing.T) {
			user, err := json.Marshal(securetest.New(t, "users").User(t, servers.SecureUser))
			assert.Equal(t, nil, err)
			all := strings.ReplaceAll(string(text), "\nsecure ", "\n")
			runStorageTests(t, pkg, knownFailures(all, pkg), string(user))
		})
	}
}

// runStorageTests runs the tests of a package. Package embed explains user.
func runStorageTests(t *testing.T, pkg, skip, user string) {
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-count=1", "-timeout=40m", "-skip", skip, module+pkg)
	cmd.Env = append(os.Environ(), "PROOF_USER="+user)
	out, err := cmd.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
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
