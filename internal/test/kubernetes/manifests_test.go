package kubernetes_test

import (
	"flag"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

var update = flag.Bool("update", false, "write the generated files")

// The plain manifests are what the chart makes.
func TestGeneratedManifests(t *testing.T) {
	k := newOfflineTools(t)
	// The URL of etcd's API has no namespace, so that the files fit any.
	for dir, values := range map[string]string{
		"tls":    "tls.enabled=true,tls.existingSecret=doozer-tls,etcd.advertise=https://doozer-etcd:2379",
		"no-tls": "tls.enabled=false,etcd.advertise=http://doozer-etcd:2379",
	} {
		render := func(template string) string {
			text := k.helm("template doozer chart -f plain-values.yaml --set " + values + " --show-only templates/" + template)
			return "# \"make manifests\" generates this file from the Helm chart.\n" +
				regexp.MustCompile(`(?m)\A---\n|^(# Source: .*)?\n`).ReplaceAllString(text, "")
		}
		checkGenerated(t, dir+"/doozer.yaml", "# A cluster of three nodes, each with a journal on a volume of its own. "+
			"doc/kubernetes.md explains it.\n"+render("nodes.yaml"))
		checkGenerated(t, dir+"/doozer-etcd.yaml", "# etcd's API for the programs of a namespace, in front of the cluster "+
			"of doozer.yaml. doc/etcd.md explains it.\n"+render("etcd.yaml"))
	}
}

// Both Services tell a service mesh that the port named http has TLS, and only then.
func TestPortNamesItsProtocol(t *testing.T) {
	assert.Equal(t, 2, strings.Count(readFile(t, manifests+"tls/doozer.yaml"), "port: 8080, appProtocol: https"))
	assert.T(t, !strings.Contains(readFile(t, manifests+"no-tls/doozer.yaml"), "appProtocol"))
}

// Without a cluster to look at, the chart does not guess whether it has TLS. A release gets no time for
// its bootstrap, because each rendering would renew that.
func TestRenderedChartIsProtected(t *testing.T) {
	k := newOfflineTools(t)
	k.helmRefuses("template doozer chart", "tls.enabled is not set")
	for _, flags := range []string{" --set tls.enabled=true", " --set secrets.existingSecret=own,tls.existingSecret=own"} {
		text := k.helm("template doozer chart" + flags)
		assert.T(t, strings.Contains(text, "DOOZERD_BOOTSTRAP_ONCE") && strings.Contains(text, "DOOZERD_TLSCERT"), text)
		assert.T(t, !strings.Contains(text, "kind: ConfigMap"), text)
	}
}

// A rollout waits in the probe, and never by minReadySeconds, in every version.
// TestKubernetesVersion checks that with real controllers.
func TestChartWaitsForNewAddresses(t *testing.T) {
	const asArgoCD = "--api-versions apps/v1/StatefulSet --kube-version "
	for _, flags := range []string{"", asArgoCD + "1.33.4-gke.100", asArgoCD + "1.37.0"} {
		text := newOfflineTools(t).helm(renderChart + "--set etcd.enabled=true " + flags)
		for _, want := range []string{`"/readyz?links&memory&etcd"`, "initialDelaySeconds: 35", "preStop: {sleep: {seconds: 5}}"} {
			assert.T(t, strings.Contains(text, want), flags, want)
		}
		assert.Equal(t, 1, strings.Count(text, "Seconds: 35"), flags)
	}
}

// An idle pod has no port, so a liveness probe would end it during a restore.
func TestIdlePodsAreNotRestarted(t *testing.T) {
	text := newOfflineTools(t).helm(renderChart + "--set idle=true,backup=null") // as with --reuse-values
	assert.T(t, strings.Contains(text, "args: [-idle]") && strings.Contains(text, "initialDelaySeconds: 1000000"), text)
}

// A frozen pod does not get the minutes of a graceful shutdown.
func TestLivenessProbeHasShortGrace(t *testing.T) {
	text := newOfflineTools(t).helm(renderChart)
	inProbe := regexp.MustCompile(`livenessProbe:.*\n( {12}.*\n)* {12}terminationGracePeriodSeconds: 10 `)
	assert.T(t, inProbe.MatchString(text), text)
}

// Helm reads a tag of digits as an integer from --set, and as a float from JSON and YAML.
func TestTagOfDigits(t *testing.T) {
	k := newOfflineTools(t)
	const template = renderChart + "--set etcd.enabled=true,etcd.separate.enabled=true "
	for tag, flag := range map[string]string{"17": "--set", "017": "--set", "20270103": "--set-json"} {
		text := k.helm(template + flag + " image.tag=" + tag)
		assert.Equal(t, 2, strings.Count(text, ":"+tag+"\n"), tag)
	}
	k.helmRefuses(template+"--set-json image.tag=1.10", "tag") // It would become 1.1.
}

// The chart has the alerts of doc/prometheus.
func TestGeneratedAlerts(t *testing.T) {
	checkGenerated(t, "chart/alerts.yml", "# \"make manifests\" copies this file from doc/prometheus, because a chart "+
		"cannot read files outside its folder.\n"+readFile(t, "../../../doc/prometheus/alerts.yml"))
}

// checkGenerated checks the text of a file, or writes it with -update.
func checkGenerated(t *testing.T, path, want string) {
	t.Helper()
	if *update {
		writeFile(t, manifests+path, want, 0o644)
	} else if readFile(t, manifests+path) != want {
		t.Errorf("doc/kubernetes/%s is out of date: run make manifests", path)
	}
}

// testReleasedManifests applies the manifests over those of the latest release. No object is
// replaced, and the pods keep their names and their volumes.
func testReleasedManifests(k *tools) {
	t, released := k.t, releasedFile(k.t, "doozer.yaml")
	k.kubectl("apply", "-f", released, "-f", releasedFile(t, "doozer-etcd.yaml"))
	before := k.objects()
	k.kubectl("apply", "--warnings-as-errors", "-f", "no-tls")
	after := k.objects()
	assert.Equal(t, []string{
		"Deployment/doozer-etcd", "PodDisruptionBudget/doozer", "PodDisruptionBudget/doozer-etcd",
		"Service/doozer", "Service/doozer-etcd", "Service/doozer-ready", "StatefulSet/doozer",
	}, slices.Sorted(maps.Keys(after)))

	for name, old := range before {
		now := after[name]
		assert.Equal(t, old.Metadata.UID, now.Metadata.UID, name)
		assert.Equal(t, old.Spec.Selector, now.Spec.Selector, name)
		assert.Equal(t, old.Spec.Ports, now.Spec.Ports, name)
		assert.Equal(t, old.Spec.Replicas, now.Spec.Replicas, name)
		assert.Equal(t, old.Spec.VolumeClaimTemplates, now.Spec.VolumeClaimTemplates, name)
	}

	set := after["StatefulSet/doozer"].Spec
	assert.Equal(t, "Parallel", set.PodManagementPolicy)
	assert.Equal(t, 1, len(set.Template.Spec.Containers))
	node := set.Template.Spec.Containers[0]
	assert.Equal(t, resources{Requests: map[string]string{"cpu": "250m", "memory": "1Gi"}}, node.Resources)
	for _, v := range before["StatefulSet/doozer"].Spec.Template.Spec.Containers[0].Env {
		assert.T(t, slices.Contains(node.Env, v), v)
	}
	k.kubectl("delete", "--wait=false", "-f", "no-tls")

	// A restore works after an adoption, although kubectl still owns the fields that Helm left unchanged.
	k.kubectl("apply", "-f", released)
	require.Contains(t, k.helm("install doozer chart --take-ownership --force-conflicts"), "There is no TLS")
	k.helm("upgrade doozer chart --reuse-values --set idle=true")
	k.helm("upgrade doozer chart --reuse-values --set idle=false")
	k.helm("uninstall doozer")

	// The chart also adopts a StatefulSet whose liveness probe is still a command.
	probe := regexp.MustCompile(`livenessProbe:.*\n( {12}.*\n)+`)
	text, withCommand := readFile(t, released), filepath.Join(t.TempDir(), "doozer.yaml")
	assert.T(t, probe.MatchString(text), text)
	text = probe.ReplaceAllString(text, "livenessProbe: {exec: {command: [doozerd, -alive]}}\n")
	writeFile(t, withCommand, text, 0o644)
	k.kubectl("apply", "-f", withCommand)
	k.helm("install doozer chart --take-ownership --force-conflicts")
	k.helm("upgrade doozer chart --set idle=true")
}
