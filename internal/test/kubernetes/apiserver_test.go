// Package kubernetes_test tests the Helm chart and the plain manifests with helm, kubectl and a
// kube-apiserver. There is no kubelet: pods_test.go runs the containers as processes. Package
// kubelet has the long test with a real one.
package kubernetes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/apiserver"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure/securetest"
)

const (
	// manifests is the folder with the chart and the plain manifests. helm and kubectl run in it.
	manifests = "../../../doc/kubernetes/"

	// testdata is the path from there to this package's fixtures.
	testdata = "../../internal/test/kubernetes/testdata/"

	// renderChart begins a command line of helm that renders the chart without a cluster.
	renderChart = "template doozer chart --set tls.enabled=false "
)

// patience limits each wait. It ends long before Go ends the test, so that logs are printed.
const patience = 4 * time.Minute

// The tests that need a kube-apiserver share one, and each has a namespace.
func TestWithAPIServer(t *testing.T) {
	testenv.SkipIfRace(t)
	testenv.NeedsTool(t, "helm", "kubectl", "kube-apiserver", "etcd") // first, so that make test names them
	testenv.SkipIfShort(t)
	trackChart(t)
	config := startAPIServer(t)

	for name, test := range map[string]func(*tools){
		"manifests":      testReleasedManifests,
		"released-chart": testReleasedChart,
		"protections":    testProtections,
		"secrets":        testSecretsAreKept,
		"second-apply":   testSecondApply,
		"idle":           testRollbackToIdle,
		"platform":       testPlatformValues,
		"refusals":       testRefusedReleases,
		"quorum":         testQuorumIsKept,
		"values":         testValuesArrive,
		"pods-plain":     testPodsOfManifests,
		"pods-etcd":      testPodsWithEtcd,
		"pods-clients":   testPodsWithClientCertificates,
	} {
		t.Run(name, func(t *testing.T) { test(newNamespace(t, config, name)) })
	}

	setups := 0
	printed.Scripts(t, "../../..", printed.InKubernetes, func(setup printed.Setup, script string) {
		setups++
		name := fmt.Sprint("twice-", setups)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testSecondRun(newNamespace(t, config, name), setup.Given, script)
		})
	})
}

// trackChart makes go's test cache run the test again after a change of a file that only the tools
// read.
func trackChart(t *testing.T) {
	for _, pattern := range []string{"*.yaml", "*tls/*", "chart/*", "chart/templates/*", testdata + "*"} {
		paths, err := filepath.Glob(manifests + pattern)
		assert.Equal(t, nil, err)
		for _, path := range paths {
			testenv.TrackFile(t, path)
		}
	}
}

// startAPIServer starts a kube-apiserver on an etcd, and returns the path of a kubeconfig for it.
func startAPIServer(t *testing.T) string {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	dir := t.TempDir()
	etcd, etcdAddr, err := testcluster.StartEtcd(ctx, dir+"/etcd")
	assert.Equal(t, nil, err)
	t.Cleanup(etcd.Kill)

	files := securetest.New(t, "kubernetes").Node(t)
	server, err := apiserver.Start(ctx, dir, files, "--etcd-servers=http://"+etcdAddr,
		"--enable-priority-and-fairness=false", "--request-timeout=5m")
	assert.Equal(t, nil, err)
	t.Cleanup(server.Kill)
	writeFile(t, dir+"/config", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`,
		server.URL, files.CA, server.Token), 0o600)

	k := newTools(t, dir+"/config", "default")
	k.kubectl("apply", "-f", testdata+"prometheus-kinds.yaml")
	k.kubectl("wait", "--for=condition=Established", "--timeout", patience.String(), "-f", testdata+"prometheus-kinds.yaml")
	return dir + "/config"
}

func writeFile(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	assert.Equal(t, nil, os.WriteFile(path, []byte(text), mode))
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	return string(text)
}

// tools runs helm and kubectl in a namespace. They get none of the user's settings, so they cannot
// reach another cluster.
type tools struct {
	t         *testing.T
	namespace string
	env       []string
}

// newTools returns the tools for the server in a kubeconfig.
func newTools(t *testing.T, config, namespace string) *tools {
	return &tools{t, namespace, []string{"KUBECONFIG=" + config, "HOME=" + filepath.Dir(config), "GOGC=400"}}
}

// newOfflineTools returns the tools for commands that need no server.
func newOfflineTools(t *testing.T) *tools {
	testenv.NeedsTool(t, "helm")
	trackChart(t)
	return newTools(t, t.TempDir()+"/none", "default")
}

// newNamespace creates a namespace with the Pod Security Standard "restricted". The server warns of
// each object whose pods it would refuse.
func newNamespace(t *testing.T, config, name string) *tools {
	k := newTools(t, config, name)
	path := t.TempDir() + "/namespace.json"
	writeFile(t, path, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Namespace",
		"metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/warn": "restricted"}}}`, name), 0o600)
	k.kubectl("create", "-f", path)
	return k
}

// try runs a tool.
func (k *tools) try(tool string, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(k.t.Context(), patience)
	defer cancel()
	var errs strings.Builder
	cmd := exec.CommandContext(ctx, tool, append(args, "--namespace", k.namespace)...)
	cmd.Dir, cmd.Env, cmd.Stderr = manifests, k.env, &errs
	out, err := cmd.Output()
	return string(out), errs.String(), err
}

// run runs a tool, which has to succeed. The server must accept its pods, and know all its fields.
func (k *tools) run(tool string, args ...string) string {
	k.t.Helper()
	out, errs, err := k.try(tool, args...)
	if err != nil || strings.Contains(errs, "PodSecurity") || strings.Contains(errs, "unknown field") {
		k.t.Fatalf("%s %q: %v\n%s%s", tool, args, err, out, errs)
	}
	return out
}

func (k *tools) kubectl(args ...string) string {
	k.t.Helper()
	return k.run("kubectl", args...)
}

// helm runs a command line, whose arguments have no blanks.
func (k *tools) helm(line string) string {
	k.t.Helper()
	return k.run("helm", strings.Fields(line)...)
}

// render writes the output of "helm template" to a file, and returns its path.
func (k *tools) render(line string) string {
	k.t.Helper()
	path := k.t.TempDir() + "/rendered.yaml"
	writeFile(k.t, path, k.helm("template doozer "+line), 0o600)
	return path
}

// helmRefuses checks that a command line fails, and names the cause.
func (k *tools) helmRefuses(line, cause string) {
	k.t.Helper()
	if _, errs, err := k.try("helm", strings.Fields(line)...); err == nil || !strings.Contains(errs, cause) {
		k.t.Errorf("helm %s: %v: %s\nwant an error with %q", line, err, errs, cause)
	}
}

// configValue returns a value of a ConfigMap, or "" if there is none.
func (k *tools) configValue(key secretKey) string {
	k.t.Helper()
	return k.kubectl("get", "configmap", key.Name, "--ignore-not-found", "-o", "jsonpath={.data."+key.Key+"}")
}

// objects returns what the server has in the namespace, by names such as Service/doozer.
func (k *tools) objects() map[string]object {
	k.t.Helper()
	var list struct{ Items []object }
	kinds := "services,secrets,poddisruptionbudgets,statefulsets,deployments,podmonitors,prometheusrules"
	assert.Equal(k.t, nil, json.Unmarshal([]byte(k.kubectl("get", kinds, "-o", "json")), &list))
	all := make(map[string]object)
	for _, o := range list.Items {
		if !strings.HasPrefix(o.Metadata.Name, "sh.helm.") {
			all[o.Kind+"/"+o.Metadata.Name] = o
		}
	}
	return all
}
