package kubernetes_test

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// testPlatformValues checks the objects for testdata/platform.yaml.
func testPlatformValues(k *tools) {
	k.helm("install doozer chart -f " + testdata + "platform.yaml")

	// The order is that of the names below.
	const (
		pods     = ".items[0:3].spec.template.spec"
		required = ".requiredDuringSchedulingIgnoredDuringExecution"
		rules    = ".items[7].spec.ingress"
	)
	nodeImage := "mirror.example/hub/team/doozer:latest@sha256:" + strings.Repeat("a", 64)
	fields := [][2]string{
		{pods + ".containers[0].image",
			nodeImage + " " + nodeImage + " mirror.example/hub/doozer-etcd:latest@sha256:" + strings.Repeat("b", 64)},
		{pods + ".imagePullSecrets[*].name", "own mirror own mirror own mirror"},
		{pods + ".serviceAccountName", "doozer doozer doozer"},
		{pods + ".automountServiceAccountToken", "false false false"},
		{pods + ".affinity.nodeAffinity..key", "pool pool pool"},
		{pods + ".affinity.podAntiAffinity" + required + "[*].topologyKey", "kubernetes.io/hostname rack"},
		{".items[0].spec.template.spec.containers[0].env[0:4].name", "POD NAMESPACE HOST_IP DOOZERD_L"},
		{".items[1:3].spec.template.spec.containers[0].env[0].name", "GOGC GOMAXPROCS"},
		{".items[0:2].spec.volumeClaimTemplates[0].spec.storageClassName", "fast far"},
		{".items[3:6].spec.type", "ClusterIP LoadBalancer NodePort"},
		{".items[3:6].metadata.annotations.scheme", "internal"},
		{".items[4].spec.loadBalancerSourceRanges[*]", "10.0.0.0/8"},
		{".items[6].metadata.annotations.role", "store"},
		{".items[7].spec.podSelector.matchExpressions[0].values[*]", "doozer doozer-etcd doozer-backup"},
		{rules + "[0].ports[*].port", "8046 8080 2379 2381 8090"},
		{rules + "[0].from[0].podSelector.matchExpressions[0].values[*]", "doozer doozer-etcd doozer-backup"},
		{rules + "[0].from[1].podSelector.matchLabels", `{"doozer-client":"true"}`},
		{rules + "[1].from[0].namespaceSelector.matchLabels.team", "monitoring"},
	}
	query := "jsonpath="
	for _, f := range fields {
		query += "{" + f[0] + "};"
	}
	got := strings.Split(k.kubectl("get", "-o", query, nodes, nodes+"-backup", gateways,
		"service/doozer", "service/doozer-ready", "service/doozer-etcd", "serviceaccount/doozer", "networkpolicy/doozer"), ";")
	for i, f := range fields {
		assert.Equal(k.t, f[1], got[i], f[0])
	}

	// The claim templates are immutable.
	k.helm("upgrade doozer chart --reuse-values --set global.storageClass=other,networkPolicy.allowExternal=true")
	assert.Equal(k.t, "", k.kubectl("get", "networkpolicy/doozer", "-o", "jsonpath={.spec.ingress[0].from}"))
}

func TestGlobalValues(t *testing.T) {
	testenv.SkipIfRace(t)
	k := newOfflineTools(t)
	testenv.SkipIfShort(t)
	const mirror = "global.imageRegistry=mirror.example/hub,"
	for values, want := range map[string]string{
		mirror + "image.repository=team/doozer":               "image: mirror.example/hub/team/doozer:",
		mirror + "image.repository=localhost/doozer":          "image: mirror.example/hub/doozer:",
		mirror + "image.repository=mirror.example/hub/doozer": "image: mirror.example/hub/doozer:",
		mirror + "ignoreGlobal=true":                          "image: doozer:",
		"global.defaultStorageClass=slow":                     "[ReadWriteOnce]\n        resources:",
		"global.storageClass=-":                               `storageClassName: ""`,
		"global.storageClass=a,persistence.storageClass=own":  `storageClassName: "own"`,
		"global.storageClass=a,ignoreGlobal=true":             "[ReadWriteOnce]\n        resources:",
	} {
		require.Contains(t, k.helm(renderChart+"-s templates/nodes.yaml --set "+values), want)
	}
	assert.T(t, !strings.Contains(k.helm(renderChart+"--set global.imagePullSecrets={other}"), "imagePullSecrets"))
}
