package kubelet_test

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

const (
	// values follow image.repository. They fit several clusters with TLS on one small machine.
	values = "localhost/doozer,tls.enabled=true,spread.machines=preferred," +
		"resources.requests.cpu=50m,resources.requests.memory=100Mi"

	inPod = "kubectl exec doozer-0 -c doozerd -- "

	// The addresses for programs.
	byService = "doozer-ready"
	byNames   = "doozer-0.doozer,doozer-1.doozer,doozer-2.doozer"
)

// release is a release of the chart in a Kubernetes namespace of its own. Its scripts have the
// folder $HOME.
type release struct {
	box
	namespace string
}

// newRelease creates the namespace, and deletes it after the test.
func newRelease(b box, namespace string) release {
	b.prelude += fmt.Sprintf(`NS=%s; export HOME="$DIR/$NS" KUBECONFIG="$STATE/$NS.config"`+"\n", namespace)
	b.run(`mkdir "$HOME"; cp "$STATE/kubeconfig" "$KUBECONFIG"
		kubectl config set-context --current --namespace $NS
		kubectl create namespace $NS
		kubectl label namespace $NS pod-security.kubernetes.io/enforce=restricted`)
	b.t.Cleanup(func() {
		if b.t.Failed() {
			out, err := b.try(`kubectl get pods,pvc -o wide; kubectl events | tail -n 20
				kubectl logs --prefix --tail 60 -l app`)
			b.t.Log(out, err)
		}
		if b.ctx.Err() == nil {
			b.run("kubectl delete --wait=false namespace $NS")
		}
	})
	return release{b, namespace}
}

// printed returns a block of the chart's page: see printed.Block.
func (r release) printed(marker string, replacements ...string) string {
	r.t.Helper()
	return printed.Block(r.t, "kubernetes.md", marker, replacements...)
}

// runbook returns a block of the chart's runbook: see printed.Block.
func (r release) runbook(marker string) string {
	r.t.Helper()
	return printed.Block(r.t, "kubernetes-runbook.md", marker)
}

// install installs the chart, and creates the programs' user.
func (r release) install() {
	r.t.Helper()
	r.run(r.printed("upgrade --install", "registry.example/doozer", values))
	r.run(r.printed("user add"))
}

// awaitReady waits until three pods exist and are ready. "rollout status" can miss a recent deletion.
func (r release) awaitReady() {
	r.t.Helper()
	r.await(`kubectl get pods -l app=doozer | grep -cE '1/1 +Running'`, "3")
}

// awaitRunning waits until the container of each pod has started.
func (r release) awaitRunning(pods ...string) {
	r.t.Helper()
	for _, pod := range pods {
		r.await("kubectl get pod "+pod, "Running")
	}
}

// checkWell checks the verdict, the number of members, and that no container has restarted.
func (r release) checkWell(members int) {
	r.t.Helper()
	r.await(inPod+"doozer status", "") // it dials the other pods, whose old addresses may be cached
	list := r.run(inPod + "doozer status")
	assert.Equal(r.t, members, len(regexp.MustCompile(`\.doozer:8046\s+member`).FindAllString(list, -1)), list)
	restarts := r.run("kubectl get pods -o jsonpath={..restartCount}")
	assert.Equal(r.t, "", strings.Trim(restarts, "0 "), "restarts")
}

// checkFiles checks that the cluster has the files.
func (r release) checkFiles(paths []string) {
	r.t.Helper()
	has := make(map[string]bool)
	for path := range strings.FieldsSeq(r.run(inPod + "doozer find '/web/**'")) {
		has[path] = true
	}
	for _, path := range paths {
		assert.T(r.t, has[path], "an acknowledged write is lost:", path)
	}
	r.t.Logf("the cluster has all %d acknowledged writes", len(paths))
}

// asProgram begins a script that has the user's login, the CA, and the resolver of a pod. It needs a
// mount namespace. Programs run outside of pods, because no image has Python.
const asProgram = `own=$(mktemp -dp "$HOME")
	printf 'search %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' $NS |
		cat - /etc/resolv.conf >"$own/resolv.conf"
	mount --bind "$own/resolv.conf" /etc/resolv.conf
	kubectl get secret doozer-tls -o 'jsonpath={.data.ca\.crt}' | base64 -d >"$own/ca.crt"
	DOOZER_USER=$(kubectl get secret web-doozer -o 'jsonpath={.data.login}' | base64 -d)
	export DOOZER_USER DOOZER_TLSCA="$own/ca.crt" PYTHONPATH=client/python/src
`

// program is a running copy of ./load or testdata/load.py.
type program struct {
	*testcluster.Process
	input io.Closer
}

// startPrograms starts both programs for each list of hosts, and waits until all their holders write.
func (r release) startPrograms(hostLists ...string) (all []program) {
	r.t.Helper()
	for _, hosts := range hostLists {
		urls := "https://" + strings.ReplaceAll(hosts, ",", ":8080,https://") + ":8080"
		for _, line := range []string{
			"DOOZER_URI=" + hosts + ` "$DIR/load"`,
			"URLS=" + urls + " python3 -B internal/test/kubelet/testdata/load.py",
		} {
			cmd := r.command(r.ctx, asProgram+line+" /web/$$", "kubelet.sh", "run", "unshare", "--mount",
				"nice", "-n", "-15") // as much weight in the box as the pods
			input, err := cmd.StdinPipe()
			assert.Equal(r.t, nil, err)
			p, err := testcluster.Start(line, cmd)
			assert.Equal(r.t, nil, err)
			r.t.Cleanup(func() {
				input.Close()
				if r.t.Failed() {
					r.t.Logf("%s logged: %s", line, p.Stderr.Tail())
				}
			})
			all = append(all, program{p, input})
		}
	}
	for _, p := range all {
		assert.Equal(r.t, nil, p.Await(r.ctx, "it writes", func() bool {
			return strings.Count(p.Stdout.String(), "/9\n") == 3 || p.Stderr.String() != ""
		}))
		assert.Equal(r.t, "", p.Stderr.String(), p.Name)
	}
	return all
}

// stopPrograms returns the acknowledged writes, and the logs of the programs that have failed.
func stopPrograms(all []program) (paths []string, failures string) {
	for _, p := range all {
		p.input.Close()
	}
	for _, p := range all {
		<-p.Ended()
		paths = append(paths, strings.Fields(p.Stdout.String())...)
		if !p.Cmd.ProcessState.Success() {
			failures += fmt.Sprintf("%s: %v\n%s", p.Name, p.Cmd.ProcessState, p.Stderr)
		}
	}
	return paths, failures
}

// checkUndisturbed stops the programs, and checks that no call has failed, and no lock or write is
// lost. It returns the writes.
func (r release) checkUndisturbed(all []program) []string {
	r.t.Helper()
	paths, failures := stopPrograms(all)
	if failures != "" {
		r.t.Error(failures)
	}
	r.checkFiles(paths)
	return paths
}
