package kubernetes_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// A bad value makes no object, and the error names it.
func TestBadValues(t *testing.T) {
	testenv.SkipIfRace(t)
	k := newOfflineTools(t)
	testenv.SkipIfShort(t)
	k.helm("lint --strict chart")
	policy := k.helm(renderChart + "--set admissionPolicy=true,settings.data-dir=/journal/data," +
		"settings.listen=0.0.0.0:8046,settings.http=:8080,settings.peers=doozer-0.doozer.prod") // these work
	assert.T(t, strings.Contains(policy, "first: doozer help doc/kubernetes-runbook.md#change-the-number-of-nodes"), policy)
	const ownTLS = "tls.enabled=true,tls.existingSecret=own,"
	for values, cause := range map[string]string{
		"replicaCount=4":                              "replicaCount",
		"replicas=3":                                  "replicas",
		"auth.rbac.create=false":                      "auth",
		"persistence.enabled=false":                   "enabled",
		"persistence.size=10GB":                       "size",
		"resources.limits.memory=512m":                "memory",
		"image.repository=doozer:v1":                  "repository",
		"tls.enabled=yes":                             "enabled",
		"spread.machines=hard":                        "machines",
		"drainSeconds=0":                              "drainSeconds",
		"settings.MAX_BYTES=1MB":                      "MAX_BYTES",
		"settings.drain=900":                          "Use drainSeconds",
		"settings.data-dir=/tmp":                      "Use persistence",
		"settings.peers=a":                            "Use replicaCount",
		"settings.listen=:1":                          "the chart sets this flag",
		"settings.http=:1":                            "the chart sets this flag",
		"podLabels.app=store":                         "podLabels.app",
		"fullnameOverride=no":                         "choose another fullnameOverride",
		"fullnameOverride=my.doozer":                  "set fullnameOverride",
		"fullnameOverride=" + strings.Repeat("d", 53): "set fullnameOverride",
		ownTLS + "secrets.enabled=false,secrets.existingSecret=own": "secrets.existingSecret needs secrets.enabled",
		"secrets.optional=true":                                "secrets.optional needs secrets.existingSecret",
		"tls.enabled=false,tls.existingSecret=own":             "tls.existingSecret needs tls.enabled",
		"tls.enabled=true,tls.clients=true":                    "tls.clients needs tls.existingSecret",
		"etcd.enabled=true,etcd.certificates=true":             "etcd.certificates needs tls.clients",
		ownTLS + "tls.clients=true,etcd.certificates=true":     "etcd.certificates needs etcd.enabled",
		"tls.enabled=false,etcd.enabled=true,etcd.caSecret=ca": "etcd.caSecret needs tls.enabled",
		"tls.enabled=true,etcd.caSecret=ca":                    "etcd.caSecret needs etcd.enabled",
		"backup.enabled=true,backup.size=null":                 "backup.size is missing",
		"bootstrapOnce=true,settings.bootstrap-once=false":     "bootstrapOnce replaces",
		"image.digest=v1":                                      "digest",
		"service.type=Headless":                                "type",
		"affinity.nodeSelector.a=b":                            "nodeSelector",
		"service.loadBalancerSourceRanges={10.0.0.0/8}":        "needs service.type=LoadBalancer",
		"networkPolicy.allowExternal=false":                    "allowExternal=false needs networkPolicy.enabled=true",
		"networkPolicy.extraIngress[0].ports[0].port=53":       "extraIngress needs networkPolicy.enabled=true",
		"serviceAccount.annotations.a=b":                       "needs serviceAccount.create",
		"extraEnvVars[0].name=DOOZERD_MEMBERS":                 "Use settings",
		"backup.extraEnvVars[0].name=DOOZER_URI":               "the chart sets DOOZER_URI",
		"etcd.separate.enabled=true":                           "etcd.separate.enabled needs etcd.enabled",
		"etcd.enabled=true,etcd.separate.login=false":          "needs etcd.separate.enabled",
		ownTLS + "tls.clients=true,prometheus.enabled=true":    "needs prometheus.clientSecret",
	} {
		k.helmRefuses(renderChart+"--set "+values, cause)
	}
	k.helmRefuses(renderChart+"-f "+testdata+"platform.yaml --set etcd.separate.digest=",
		"needs etcd.separate.digest")
}

// A policy that is switched off keeps its values, and the notes say that these have no effect.
func TestNetworkPolicySwitch(t *testing.T) {
	testenv.SkipIfRace(t)
	k := newOfflineTools(t)
	const closed = ",networkPolicy.allowExternal=false"
	for values, want := range map[string]struct{ hasPolicy, warns bool }{
		"networkPolicy.allowExternal=true":     {},
		"networkPolicy.enabled=true" + closed:  {hasPolicy: true},
		"networkPolicy.enabled=false" + closed: {warns: true},
	} {
		out := k.helm("install doozer chart --dry-run=client --set tls.enabled=true," + values)
		assert.Equal(t, want.hasPolicy, strings.Contains(out, "kind: NetworkPolicy"), values)
		assert.Equal(t, want.warns, strings.Contains(out, "every pod can connect"), values)
	}
}

// testSecretsAreKept checks that helm changes no Secret that it has generated. Nodes with different
// secrets or authorities could not form a cluster.
func testSecretsAreKept(k *tools) {
	t := k.t
	secrets := func() (access, tls map[string][]byte) {
		all := k.objects()
		return all["Secret/doozer"].Data, all["Secret/doozer-tls"].Data
	}

	k.helm("install doozer chart --set tls.enabled=false")
	access, _ := secrets()
	assert.Equal(t, []int{40, 40}, []int{len(access["DOOZER_RWSECRET"]), len(access["DOOZER_ROSECRET"])})
	assert.NotEqual(t, access["DOOZER_RWSECRET"], access["DOOZER_ROSECRET"])

	k.helm("upgrade doozer chart --set tls.enabled=true")
	kept, tls := secrets()
	assert.Equal(t, access, kept)
	assert.Equal(t, 3, len(tls))
	for _, name := range []string{"ca.crt", "tls.crt"} {
		block, _ := pem.Decode(tls[name])
		certificate, err := x509.ParseCertificate(block.Bytes)
		assert.Equal(t, nil, err)
		key, _ := certificate.PublicKey.(*ecdsa.PublicKey)
		assert.T(t, key != nil && key.Curve == elliptic.P256(), name, certificate.PublicKeyAlgorithm)
	}
	all := k.objects()
	assert.Equal(t, "Opaque kubernetes.io/tls", all["Secret/doozer"].Type+" "+all["Secret/doozer-tls"].Type)

	k.kubectl("patch", "secret", "doozer", "-p", `{"stringData": {"DOOZER_RWSECRET": "changed"}}`)
	access["DOOZER_RWSECRET"] = []byte("changed")
	for _, line := range []string{
		"upgrade doozer chart --set tls.enabled=true,image.tag=v2",
		"rollback doozer 1",
		"uninstall doozer",
		"install doozer chart --set tls.enabled=true",
	} {
		k.helm(line)
		keptAccess, keptTLS := secrets()
		assert.Equal(t, access, keptAccess, line)
		assert.Equal(t, tls, keptTLS, line)
	}
}

// testSecondApply checks that a rendering without a cluster creates the Secrets, and that the next
// one changes none.
func testSecondApply(k *tools) {
	const values = " --set tls.enabled=true"
	t, second := k.t, k.render("chart"+values)
	secrets := func() string {
		return k.kubectl("get", "secret", "doozer", "doozer-tls", "-o", "jsonpath={.items[*].data}")
	}

	for _, c := range []struct{ first, flag string }{
		{k.render(releasedFile(t, "chart") + values), "--server-side=false"},
		{k.render("chart" + values), "--server-side=true"},
		{k.render("chart" + values), "--server-side=false"},
	} {
		k.kubectl("delete", "--wait=false", "--ignore-not-found", "-f", second)
		k.kubectl("apply", c.flag, "-f", c.first)
		before := secrets()
		_, errs, err := k.try("kubectl", "apply", c.flag, "-f", second)
		assert.T(t, err != nil && strings.Contains(errs, "name-it-in-existingSecret"), c.flag, errs)
		assert.Equal(t, before, secrets(), c.flag)
	}

	// Argo CD would delete a hook, or prune the Secret once existingSecret names it.
	for _, name := range []string{"Secret/doozer", "Secret/doozer-tls"} {
		annotations := k.objects()[name].Metadata.Annotations
		assert.Equal(t, "", annotations["helm.sh/hook"])
		assert.Equal(t, "Prune=false,Delete=false", annotations["argocd.argoproj.io/sync-options"])
	}

	// A rotation works, and so do the ways to leave the Secrets out.
	k.kubectl("patch", "secret", "doozer", "-p", `{"stringData": {"DOOZER_RWSECRET": "changed"}}`)
	before := secrets()
	for _, flags := range []string{" --no-hooks", ",secrets.existingSecret=doozer,tls.existingSecret=doozer-tls"} {
		k.kubectl("apply", "-f", k.render("chart"+values+flags))
	}
	assert.Equal(t, before, secrets())
}

// releasedFile returns the path of a file or folder in doc/kubernetes of the latest release.
func releasedFile(t *testing.T, name string) string {
	testenv.NeedsRelease(t, testenv.LatestRelease)
	source, err := testenv.ReleaseSource(testenv.LatestRelease)
	assert.Equal(t, nil, err)
	return filepath.Join(source, "doc", "kubernetes", name)
}

// testReleasedChart checks that an upgrade from the released chart changes nothing. The claim templates
// are immutable.
func testReleasedChart(k *tools) {
	k.helm("install doozer " + releasedFile(k.t, "chart") + " --set tls.enabled=true,backup.enabled=true," +
		"etcd.enabled=true,etcd.separate.enabled=true,bootstrapOnce=true,global.storageClass=ignored")
	want := k.objects()
	k.helm("upgrade doozer chart --reuse-values")
	assert.Equal(k.t, want, k.objects())

	k.helm("upgrade doozer chart --reset-then-reuse-values")
	assert.Equal(k.t, want, k.objects())
}

// testProtections checks that a new cluster has TLS and the guard, and that an upgrade keeps what a
// cluster has.
func testProtections(k *tools) {
	t := k.t
	has := func(release string) []bool {
		env := k.kubectl("get", "statefulset", release+"-doozer", "-o", "jsonpath={..env[*].name}")
		return []bool{strings.Contains(env, "DOOZERD_TLSCERT"), strings.Contains(env, "DOOZERD_BOOTSTRAP_ONCE")}
	}
	until := func(release string) string { return k.configValue(secretKey{release + "-doozer-new", "until"}) }

	k.helm("install old " + releasedFile(t, "chart") + " --set tls.enabled=false,bootstrapOnce=false")
	k.helm("install new chart")
	granted := until("new")
	seconds, err := strconv.ParseInt(granted, 10, 64)
	assert.T(t, err == nil && time.Until(time.Unix(seconds, 0)).Round(time.Hour) == time.Hour, granted)
	for _, flag := range []string{"--reuse-values", "--reset-then-reuse-values", "--reset-values"} {
		for release, want := range map[string]bool{"old": false, "new": true} {
			k.helm("upgrade " + release + " chart " + flag)
			assert.Equal(t, []bool{want, want}, has(release), release, flag)
		}
	}
	assert.Equal(t, []string{"", granted}, []string{until("old"), until("new")})

	k.kubectl("patch", "statefulset", "new-doozer", "--subresource=status", "-p",
		`{"status": {"replicas": 3, "readyReplicas": 3}}`)
	k.helm("upgrade new chart")
	assert.Equal(t, "", until("new"))

	// The claims of a removed release do not say whether it had TLS, but its certificate does.
	k.createClaim("journal-kept-doozer-1")
	k.helmRefuses("install kept chart", "tls.enabled is not set, and the claims journal-kept-doozer-*")
	k.helm("install kept chart --set tls.enabled=false")
	assert.Equal(t, []bool{false, true}, has("kept"))
	k.createClaim("journal-new-doozer-1")
	k.helm("uninstall new")
	k.helm("install new chart")
	assert.Equal(t, []bool{true, true}, has("new"))

	k.helm("install restored chart --set idle=true")
	k.helm("install strict chart --set bootstrapOnce=true")
	assert.Equal(t, "", until("kept")+until("restored")+until("strict"))
}

// createClaim creates a PersistentVolumeClaim, as the controller of a StatefulSet would.
func (k *tools) createClaim(name string) {
	path := k.t.TempDir() + "/claim.json"
	writeFile(k.t, path, `{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "`+name+`"},
		"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`, 0o600)
	k.kubectl("create", "-f", path)
}

// testRollbackToIdle checks that a rollback after a restore stops no node, and that its advice works.
func testRollbackToIdle(k *tools) {
	k.helm("install doozer chart")
	k.helm("upgrade doozer chart --set idle=true,image.tag=v2")
	k.helm("upgrade doozer chart --reuse-values --set idle=false")
	before := k.objects()[nodes]
	k.helmRefuses("rollback doozer", "revision 2 has idle=true")
	assert.Equal(k.t, before, k.objects()[nodes])

	k.helm("rollback doozer 1")
	node := k.objects()[nodes].Spec.Template.Spec.Containers[0]
	assert.T(k.t, node.Image == "doozer:latest" && len(node.Args) == 0, node)
	k.helm("upgrade doozer chart")
	assert.T(k.t, !strings.Contains(k.helm(renderChart+"--set idle=true"), "IdleRevision"))
}

// testRefusedReleases checks the rules that depend on what the server has.
func testRefusedReleases(k *tools) {
	k.kubectl("create", "secret", "generic", "own", "--from-literal=etcd-root-password=x",
		"--from-literal=DOOZER_RWSECRET=")
	k.helmRefuses("install doozer chart --set secrets.existingSecret=own", "own has no value for DOOZER_RWSECRET")

	k.helm("install doozer chart --set replicaCount=5")
	k.helmRefuses("upgrade doozer chart --set image.tag=v2", "replicaCount is 3, but the StatefulSet doozer has 5")

	k.createClaim("journal-old-doozer-4")
	k.helmRefuses("install old chart", "journal-old-doozer-4 is from a cluster of five")
}

// testQuorumIsKept checks that Helm and the API server refuse to replace a pod that the quorum
// needs. The test writes the status in place of a controller.
func testQuorumIsKept(k *tools) {
	setStatus := func(fields string) {
		k.kubectl("patch", "statefulset", "doozer", "--subresource=status", "-p",
			`{"status": {"replicas": 3, "currentRevision": "a", `+fields+`}}`)
	}
	refusalOf := func(spec string) string {
		_, errs, _ := k.try("kubectl", "patch", "statefulset", "doozer", "--dry-run=server", "-p", `{"spec": `+spec+`}`)
		return errs
	}
	const restart = `{"template": {"metadata": {"annotations": {"restarted": "now"}}}}`

	k.helm("install doozer chart --set admissionPolicy=true")
	setStatus(`"readyReplicas": 2, "updatedReplicas": 3, "updateRevision": "a"`)
	k.helmRefuses("upgrade doozer chart --reuse-values --set image.tag=v2", "only 2 of 3 pods are ready")
	for end := time.Now().Add(patience); refusalOf(restart) == ""; time.Sleep(time.Second) {
		assert.T(k.t, time.Now().Before(end), "the server does not load the policy")
	}
	for spec, want := range map[string]string{restart: "doozer/allow-outage=1", `{"replicas": 5}`: "the members first"} {
		got := refusalOf(spec)
		assert.T(k.t, strings.Contains(got, want), got)
	}

	k.kubectl("annotate", "statefulset", "doozer", "doozer/allow-outage=1")
	k.helm("upgrade doozer chart --reuse-values --set image.tag=v2")
	k.helmRefuses("upgrade doozer chart --reuse-values --set image.tag=v3", "doozer/allow-outage=2")

	setStatus(`"readyReplicas": 2, "updatedReplicas": 1, "updateRevision": "b"`) // the new pod fails
	k.helm("upgrade doozer chart --reuse-values --set image.tag=v3")
	setStatus(`"readyReplicas": 3, "updatedReplicas": 3, "updateRevision": "a"`)
	k.helm("upgrade doozer chart --reuse-values --set image.tag=v4")
	k.kubectl("scale", "statefulset", "doozer", "--replicas=5")
}

// testValuesArrive checks the objects of two releases in one namespace: one with the chart's own
// values, and one with others.
func testValuesArrive(k *tools) {
	t := k.t
	k.helm("install doozer chart")
	k.helm("install store chart -f " + testdata + "values.yaml")
	all := k.objects()
	assert.Equal(t, []string{
		"PodDisruptionBudget/doozer", "PodDisruptionBudget/store-doozer", "PodMonitor/store-doozer",
		"PodMonitor/store-doozer-backup",
		"PrometheusRule/store-doozer", "Secret/doozer", "Secret/doozer-tls", "Secret/store-doozer",
		"Secret/store-doozer-prometheus", "Secret/store-doozer-tls",
		"Service/doozer", "Service/doozer-ready",
		"Service/store-doozer", "Service/store-doozer-etcd", "Service/store-doozer-ready",
		"StatefulSet/doozer", "StatefulSet/store-doozer", "StatefulSet/store-doozer-backup",
	}, slices.Sorted(maps.Keys(all)))
	assert.NotEqual(t, all["Secret/doozer"].Data, all["Secret/store-doozer"].Data)
	for name, o := range all {
		if o.Spec.Selector != nil {
			assert.Equal(t, strings.NewReplacer("-etcd", "", "-ready", "").Replace(o.Metadata.Name), o.selectedApp(), name)
		}
	}

	ready := all["Service/doozer-ready"].Spec
	assert.T(t, ready.ClusterIP != "None" && !ready.PublishNotReadyAddresses && len(ready.Ports) == 2, ready)

	pod := all["StatefulSet/doozer"].Spec.Template.Spec
	assert.Equal(t, 1, all["PodDisruptionBudget/doozer"].Spec.MaxUnavailable)
	assert.Equal(t, "/livez", pod.Containers[0].LivenessProbe.HTTPGet.Path)
	assert.Equal(t, 12, pod.Containers[0].LivenessProbe.FailureThreshold)
	assert.Equal(t, 715, pod.TerminationGracePeriodSeconds)
	assert.Equal(t, "1Gi", pod.Containers[0].Resources.Requests["memory"])
	assert.Equal(t, "1Gi", pod.Containers[0].Resources.Limits["memory"])
	assert.T(t, pod.Affinity.PodAntiAffinity["requiredDuringSchedulingIgnoredDuringExecution"] != nil)
	assert.Equal(t, "ScheduleAnyway", pod.TopologySpreadConstraints[0].WhenUnsatisfiable)

	backup := all["StatefulSet/store-doozer-backup"].Spec
	claim := backup.VolumeClaimTemplates[0].Spec
	assert.Equal(t, "far 50Gi", claim.StorageClassName+" "+claim.Resources.Requests["storage"])
	args := backup.Template.Spec.Containers[0].Args
	assert.Equal(t, []string{"-keep-size=35000MB", "-keep-age=72h"}, args[len(args)-2:])

	checkOtherValues(t, all["StatefulSet/store-doozer"])
	assert.Equal(t, "monitoring", all["PodMonitor/store-doozer"].Metadata.Labels["release"])
	assert.Equal(t, "monitoring", all["PrometheusRule/store-doozer"].Metadata.Labels["release"])
	password := all["PodMonitor/store-doozer"].Spec.PodMetricsEndpoints[0].BasicAuth.Password
	assert.Equal(t, secretKey{"store-doozer", "DOOZER_METRICS_SECRET"}, password)
	checkAlerts(t, all["PrometheusRule/store-doozer"], k.namespace+"/store-doozer")
}

// checkOtherValues checks the StatefulSet for testdata/values.yaml.
func checkOtherValues(t *testing.T, set object) {
	template, claim := set.Spec.Template, set.Spec.VolumeClaimTemplates[0].Spec
	pod, node := template.Spec, template.Spec.Containers[0]
	assert.Equal(t, 5, set.Spec.Replicas)
	assert.Equal(t, "registry.example:5000/team/doozer:v1.2.3-etcd", node.Image)
	assert.Equal(t, "registry", pod.ImagePullSecrets[0].Name)
	assert.Equal(t, "fast 20Gi", claim.StorageClassName+" "+claim.Resources.Requests["storage"])
	assert.Equal(t, map[string]string{"cpu": "1", "memory": "4Gi"}, node.Resources.Requests)
	assert.Equal(t, "high ssd store", pod.PriorityClassName+" "+pod.NodeSelector["disk"]+" "+pod.Tolerations[0].Key)
	assert.Equal(t, []string{"preferredDuringSchedulingIgnoredDuringExecution"},
		slices.Collect(maps.Keys(pod.Affinity.PodAntiAffinity)))
	assert.Equal(t, "DoNotSchedule", pod.TopologySpreadConstraints[0].WhenUnsatisfiable)
	assert.Equal(t, 715, pod.TerminationGracePeriodSeconds)
	assert.Equal(t, map[string]string{"app": "store-doozer", "team": "core"}, template.Metadata.Labels)
	assert.Equal(t, map[string]string{"note": "a: b"}, template.Metadata.Annotations)

	env := make(map[string]string)
	for _, v := range node.Env {
		env[v.Name] = v.Value + v.ValueFrom.SecretKeyRef.Name
	}
	for name, want := range map[string]string{
		"DOOZERD_MEMBERS": "5", "DOOZERD_DRAIN": "60", "DOOZERD_HIST": "1000000", "DOOZERD_MAX_BYTES": "100MB",
		"DOOZERD_PPROF": "true", "DOOZERD_ADVERTISE": "$(POD).store-doozer:8046", "DOOZER_RWSECRET": "store-doozer",
		"DOOZERD_HOSTS": "store-doozer,$(POD).store-doozer,store-doozer.values,$(POD).store-doozer.values," +
			"store-doozer-ready,store-doozer-ready.values",
		"DOOZERD_BOOTSTRAP_ONCE": "true",
		"DOOZERD_ETCDFLAGS":      "-advertise=https://store-doozer-etcd.values.svc.cluster.local:2379 -max-txn-ops=256",
	} {
		assert.Equal(t, want, env[name], name)
	}
	assert.Equal(t, "store-doozer-4.store-doozer:8046", strings.Split(env["DOOZERD_A"], ",")[4])
}

// checkAlerts checks that a PrometheusRule has all alerts, for the job of its own release.
func checkAlerts(t *testing.T, rule object, job string) {
	var alerts []string
	for _, group := range rule.Spec.Groups {
		for _, r := range group.Rules {
			alerts = append(alerts, r.Alert)
			if r.Alert == "DoozerNoTargets" {
				assert.Equal(t, `absent(up{job="`+job+`"})`, r.Expr)
			}
			assert.T(t, !regexp.MustCompile(`job="doozer(-etcd)?"`).MatchString(r.Expr), r.Expr)
			for _, series := range regexp.MustCompile(`\b(up\b|doozerd?_\w+)({.*?})?`).FindAllString(r.Expr, -1) {
				assert.T(t, strings.Contains(series, job), r.Alert, series)
			}
			assert.Equal(t, path.Dir(job), r.Labels["namespace"], r.Alert)
		}
	}
	assert.T(t, slices.Contains(alerts, "DoozerNoTargets"), alerts)
	assert.Equal(t, strings.Count(readFile(t, "../../../doc/prometheus/alerts.yml"), "- alert:"), len(alerts))
}
