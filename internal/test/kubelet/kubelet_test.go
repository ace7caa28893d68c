// Package kubelet_test runs the commands of doc/kubernetes.md and doc/kubernetes-runbook.md under a real
// kubelet, and those of doc/install.md under podman. "make kubelet" starts it.
package kubelet_test

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
)

var released = flag.String("released", "", "the commit of the latest release; without it the test is skipped")

// stepsAtOnce is how many steps share the machine. They mostly wait.
const stepsAtOnce = 3

// Each step has a cluster of its own, so that it can run alone or next to others.
func TestKubelet(t *testing.T) {
	if *released == "" {
		t.Skip("make kubelet runs this test")
	}
	shared := startBox(t)

	// The longest steps begin first. t.Parallel would not keep that order.
	var steps sync.WaitGroup
	running := make(chan struct{}, stepsAtOnce)
	for _, step := range []struct {
		name string
		run  func(release)
	}{
		{"rollouts", testRollouts}, {"scale", testScale}, {"restore", testRestore}, {"upgrade", testUpgrade},
		{"evictions", testEvictions}, {"volume", testNewVolume}, {"outage", testOutage}, {"etcd", testEtcdCA},
		{"force", testForcedQuorum}, {"memory", testLittleMemory}, {"podman", func(r release) { testPodman(r.box) }},
	} {
		running <- struct{}{}
		steps.Go(func() {
			defer func() { <-running }()
			t.Run(step.name, func(t *testing.T) {
				b := shared
				b.t = t
				step.run(newRelease(b, step.name))
			})
		})
	}
	steps.Wait()
}

// The released chart upgrades with its values and Secrets. Then the certificate is replaced.
func testUpgrade(r release) {
	r.run(`cd "$DIR/released"; ` +
		r.printed("upgrade --install", "registry.example/doozer", values+",image.tag=released,settings.hist=5000"))
	r.run(r.printed("user add"))
	const secrets = "kubectl get secret doozer doozer-tls -o jsonpath={..data} | sha256sum"
	before := r.run(secrets)

	programs := r.startPrograms(byNames)
	r.run("helm upgrade doozer doc/kubernetes/chart --reuse-values --dry-run=server")
	r.run(r.printed("image.tag=NEW", "NEW", "latest") + "kubectl rollout status statefulset doozer")
	r.checkWell(3)
	paths := r.checkUndisturbed(programs)
	assert.Equal(r.t, before, r.run(secrets))
	pods := r.run("kubectl get pods -o jsonpath={..containers}")
	assert.Equal(r.t, []int{3, 3}, []int{strings.Count(pods, "doozer:latest"), strings.Count(pods, "DOOZERD_HIST")})

	r.run(r.runbook("delete secret doozer-tls"))
	r.awaitReady()
	r.checkWell(3)
	r.checkFiles(paths)
	r.checkUndisturbed(r.startPrograms(byService))
}

// "doozer status" fills the DNS cache with the addresses that the rollout then takes away.
func testRollouts(r release) {
	r.install()
	programs := r.startPrograms(byService)
	for range 6 {
		r.checkWell(3)
		r.run("kubectl rollout restart statefulset doozer; kubectl rollout status statefulset doozer")
	}
	r.checkWell(3)
	r.checkUndisturbed(programs)
}

// A rollout with too little memory for the tree stops at its first pod, and the others serve.
func testLittleMemory(r release) {
	r.install()
	r.run("for i in $(seq 36); do head -c 2000000 /dev/urandom | kubectl exec -i doozer-0 -- doozer put /data/$i -; done")
	r.run("helm upgrade doozer doc/kubernetes/chart --reuse-values " +
		"--set resources.limits.memory=512Mi,resources.requests.memory=256Mi")
	r.await(inPod+"doozer status 2>&1 || true", "too little memory for the tree")
	r.refuses("kubectl rollout status statefulset doozer --timeout=70s", "timed out")
	assert.Equal(r.t, "true true false", r.run("kubectl get pods -l app=doozer -o jsonpath={..containerStatuses..ready}"))
	assert.Equal(r.t, "1", r.run("kubectl get statefulset doozer -o jsonpath={.status.updatedReplicas}"))
	r.run(inPod + "doozer put /value accepted")

	r.run("helm rollback doozer; kubectl delete pod doozer-2")
	r.awaitReady()
	r.checkWell(3)
}

// As "kubectl drain" does, this evicts each pod as soon as the disruption budget allows it.
func testEvictions(r release) {
	r.install()
	programs := r.startPrograms(byService)
	r.checkWell(3)
	for i := range 6 {
		r.await(fmt.Sprintf(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "doozer-%d"}}' |
			kubectl create --raw /api/v1/namespaces/$NS/pods/doozer-%[1]d/eviction -f -`, i%3), "Success")
	}
	r.awaitReady()
	r.checkWell(3)
	r.checkUndisturbed(programs)
}

func testScale(r release) {
	r.install()
	programs := r.startPrograms(byService)
	r.run(r.runbook("--replicas=5"))
	r.checkWell(5)

	// These begin at the pods that will go, or may do so.
	programs = append(programs, r.startPrograms(byService, "doozer-4.doozer,doozer-3.doozer,"+byNames)...)
	r.run(r.runbook("--replicas=3"))
	r.checkWell(3)
	r.checkUndisturbed(programs)
}

// A pod with a new volume votes once it is ready, so the next pod may go at once.
func testNewVolume(r release) {
	r.install()
	programs := r.startPrograms(byService)
	const volume = "kubectl get pvc journal-doozer-1 -o jsonpath={.spec.volumeName}"
	before := r.run(volume)
	r.checkWell(3)
	r.run(r.runbook("pvc/journal-doozer-1"))
	r.awaitReady()
	require.Contains(r.t, r.run("kubectl logs doozer-1"), "returned to its slot")
	r.run("kubectl delete pod doozer-2")
	r.awaitReady()
	r.checkWell(3)
	r.checkUndisturbed(programs)
	assert.NotEqual(r.t, before, r.run(volume))
}

func testOutage(r release) {
	r.install()
	programs := r.startPrograms(byService)
	r.run("kubectl delete pod -l app=doozer")
	r.awaitReady()
	paths, _ := stopPrograms(programs) // calls may fail
	r.checkWell(3)
	r.checkFiles(paths)
}

func testRestore(r release) {
	r.install()
	programs := r.startPrograms(byService)
	r.run(r.printed("backup.enabled=true"))
	paths := r.checkUndisturbed(programs)
	r.run(inPod + "doozer put /large " + `"$(head -c 60000 /dev/urandom | base64)"
		for i in 1 2 3 4 5; do ` + inPod + "doozer cp /large /large$i; done") // more than the pipes hold
	r.awaitInBackup("/web/last")
	r.run(`cd "$HOME"; ` + r.printed(">doozer.new"))
	restore := r.runbook("-restore-journal")
	r.refuses(restore, "a node runs")
	setAside, compare := r.runbook("-set-aside"), `cd "$HOME"; `+r.runbook("snapshot -local")
	r.refuses(setAside, "a node runs")
	require.Contains(r.t, r.run(compare+"doozer-backup show nodes.* /web/last"), "/web/last")

	r.run("kubectl delete pvc,pod -l app=doozer; kubectl delete pod doozer-backup-0")
	r.awaitGuard()
	r.awaitRunning("doozer-backup-0")

	r.refuses(compare, " files, ") // it shows the backup, and no node has data
	r.run(r.runbook("idle=true"))
	r.awaitRunning("doozer-0", "doozer-1", "doozer-2")
	r.run(setAside)
	r.refuses(strings.Replace(restore, "|", "| head -c 2000 |", 1), "-restore-journal") // a broken connection
	r.run(restore)
	r.refuses(restore, "has data already")

	// A repeated restore keeps the journal that it replaces.
	aside := regexp.MustCompile(`/journal/discarded-\S+Z`).FindString(r.run(setAside))
	require.Contains(r.t, r.run(inPod+"doozer-backup show /web/last -d "+aside), "/web/last")
	r.run(restore)
	r.run(r.runbook("idle=false"))
	r.refuses("helm rollback doozer", "has idle=true")
	r.run("helm rollback doozer 2")
	r.checkWell(3)
	r.checkFiles(append(paths, "/web/last"))

	// The user works, the backup follows the new cluster, and an upgrade restores nothing.
	programs = r.startPrograms(byService)
	const id = inPod + "doozer get /ctl/id"
	before := r.run(id)
	r.awaitInBackup("/web/after")
	r.run(r.printed("image.tag=NEW", "NEW", "latest,podLabels.next=one") + "kubectl rollout status statefulset doozer")
	r.checkWell(3)
	r.checkUndisturbed(programs)
	assert.Equal(r.t, before, r.run(id))

	r.run("helm uninstall --wait doozer")
	require.Contains(r.t, r.run("kubectl get pvc backup-doozer-backup-0"), "Bound")
}

// Two of three volumes are lost. The survivor compares itself with the backup, and continues.
func testForcedQuorum(r release) {
	r.run(r.printed("upgrade --install", "registry.example/doozer", values+",backup.enabled=true"))
	r.awaitRunning("doozer-backup-0")
	r.awaitInBackup("/web/kept")
	// If one pod returned while the other one still drains, the cluster would keep its quorum.
	r.run(`kubectl scale statefulset doozer --replicas=1
		kubectl delete pvc/journal-doozer-1 pvc/journal-doozer-2
		kubectl scale statefulset doozer --replicas=3`)
	r.awaitRunning("doozer-1", "doozer-2")

	force := strings.TrimSpace(r.runbook("-force-quorum"))
	r.await("{ "+force+"; } 2>&1 || true", "confirm with -yes") // the survivor first has to miss the others
	plan := r.run(force + " -yes")
	require.Contains(r.t, plan, "ends at revision")
	assert.T(r.t, !strings.Contains(plan, "Warning: it has later writes"), plan)
	r.awaitReady()
	r.checkWell(3)
	r.checkFiles([]string{"/web/kept"})
}

// awaitInBackup writes a file, and waits until the backup has it.
func (r release) awaitInBackup(path string) {
	r.t.Helper()
	r.run(inPod + "doozer put " + path + " x")
	r.await("kubectl exec doozer-backup-0 -- doozer-backup show -d /backup "+path, path)
}

// awaitGuard waits until all nodes have met without data, and checks that none serves.
func (r release) awaitGuard() {
	r.t.Helper()
	for i := range 3 {
		r.await(fmt.Sprint("kubectl logs doozer-", i), "doozerd -may-bootstrap")
	}
	r.refuses(inPod+"doozer status", "no node has data")
}

// A new cluster with the guard starts by the page. A certificate at etcd's port has its user's rights.
func testEtcdCA(r release) {
	r.run(`cd "$HOME"; ` + printed.Block(r.t, "etcd.md", "/CN=etcd-clients") +
		"kubectl create secret generic clients --from-file=ca.crt=etcd-ca.pem")
	r.run("helm install doozer doc/kubernetes/chart --set image.repository=" + values +
		",bootstrapOnce=true,backup.enabled=true,etcd.enabled=true,etcd.caSecret=clients")
	r.awaitGuard()
	r.run(r.printed("-may-bootstrap"))
	r.awaitReady()
	r.checkWell(3)
	r.awaitInBackup("/first") // the backup has started before the cluster

	const put = `cd "$HOME"; kubectl get secret doozer-tls -o 'jsonpath={.data.ca\.crt}' | base64 -d >ca.crt
		etcdctl --endpoints=https://doozer-etcd.$NS.svc.cluster.local:2379 --dial-timeout=1m --command-timeout=1m \
		--cacert=ca.crt put key value`
	const certificate = " --cert=kube.pem --key=kube.key"
	r.refuses(put, "user name is empty")
	r.refuses(put+certificate, "permission denied")
	r.run(inPod + printed.Block(r.t, "etcd.md", "user add kube-apiserver", " -save kube.client", ""))
	r.await(put+certificate, "OK") // another node may not have applied the user yet
}

func testPodman(b box) {
	const get = "curl -sSf -m 10 http://127.0.0.1:8080/v1/files/greeting"
	require.Contains(b.t, b.run(printed.Block(b.t, "install.md", "podman exec")), "hello")
	assert.Equal(b.t, "hello", b.run(get))
	b.run("podman healthcheck run doozer; podman rm -f doozer")

	up := printed.Block(b.t, "install.md", "podman-compose")
	down := strings.Replace(up, "up -d", "down", 1)
	b.run(up)
	b.await(get+" -H 'Host: doozer:8080'", "hello")
	assert.Equal(b.t, "8046/tcp -> 127.0.0.1:8046\n8080/tcp -> 127.0.0.1:8080", b.run("podman port examples_doozer_1 | sort"))
	b.run("doozer -a 127.0.0.1:8046 put /file kept\n" + down + up)
	b.await("doozer -a 127.0.0.1:8046 get /file", "kept")
	b.run(down)

	b.run(`mkdir -m 755 "$HOME/data"
		podman run -d --name unwritable -v "$HOME/data:/journal" doozer`)
	b.await("podman logs unwritable 2>&1", "user 65532 may not write the data directory /journal")
	b.refuses("podman healthcheck run unwritable", "unhealthy")
	b.run(`chown 65532 "$HOME/data"`)
	b.await("podman exec unwritable doozer put /file x && podman healthcheck run unwritable", "")
	b.run("podman rm -f unwritable")
}
