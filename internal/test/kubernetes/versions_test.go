package kubernetes_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

var controllers = flag.Bool("controllers", false, "run the test with kube-controller-manager, which takes minutes")

// dnsCacheAge is how long a client's DNS cache keeps the address of a pod.
const dnsCacheAge = 30 * time.Second

// The chart works with the API server and the StatefulSet controller in PATH, of any version that it
// allows.
func TestKubernetesVersion(t *testing.T) {
	if !*controllers {
		t.Skip("make kubernetes-versions runs this test")
	}
	testenv.NeedsTool(t, "helm", "kubectl", "kube-apiserver", "kube-controller-manager", "etcd")
	config := startAPIServer(t)
	t.Log(newTools(t, config, "default").kubectl("version"))
	manager, err := testcluster.Start("controllers", exec.Command("kube-controller-manager", "--kubeconfig="+config,
		"--controllers=statefulset", "--leader-elect=false", "--secure-port=0"))
	assert.Equal(t, nil, err)
	t.Cleanup(manager.Kill)

	// The rollouts mostly wait, so all run at once, whatever the number of cores.
	var tests sync.WaitGroup
	for name, test := range map[string]func(*tools){
		"rollout-helm": func(k *tools) {
			k.helm("install doozer chart")
			checkRolloutWaits(k)
		},
		"rollout-template": func(k *tools) {
			k.kubectl("apply", "-f", k.render("chart --set tls.enabled=true,stopDelaySeconds=0"))
			checkRolloutWaits(k)
		},
		"rollout-plain": func(k *tools) {
			k.kubectl("apply", "-f", "tls/doozer.yaml")
			checkRolloutWaits(k)
		},
		"platform": testPlatformValues,
	} {
		tests.Go(func() { t.Run(name, func(t *testing.T) { test(newNamespace(t, config, name)) }) })
	}
	tests.Wait()
}

// checkRolloutWaits checks that a rollout stops no pod while a cache may lack the address of the
// previous one. No pod is scheduled, so a deleted one is replaced at once.
func checkRolloutWaits(k *tools) {
	runPods(k, "")
	k.kubectl("patch", nodes, "-p", `{"spec": {"template": {"metadata": {"annotations": {"round": "next"}}}}}`)
	created := runPods(k, "next")
	for i := range 2 {
		pause := created[i].Sub(created[i+1])
		k.t.Logf("doozer-%d follows after %v", i, pause)
		assert.T(k.t, pause > dnsCacheAge, i, pause)
	}
}

// runPods stands in for the kubelet: it reports each pod as ready as soon as its probe allows that.
// When three pods with a value of the annotation "round" are ready, it returns their creation times.
func runPods(k *tools, round string) (created []time.Time) {
	for end := time.Now().Add(patience); len(created) < 3; time.Sleep(2 * time.Second) {
		assert.T(k.t, time.Now().Before(end), "the pods are not replaced")
		var list struct {
			Items []struct {
				Metadata struct {
					metadata
					CreationTimestamp time.Time
				}
				Spec   struct{ Containers []container }
				Status struct{ Phase string }
			}
		}
		assert.Equal(k.t, nil, json.Unmarshal([]byte(k.kubectl("get", "pods", "-o", "json")), &list))

		created = nil
		for _, p := range list.Items {
			delay := time.Duration(p.Spec.Containers[0].ReadinessProbe.InitialDelaySeconds) * time.Second
			switch isReady := p.Status.Phase == "Running"; {
			case isReady && p.Metadata.Annotations["round"] == round:
				created = append(created, p.Metadata.CreationTimestamp)
			case !isReady && time.Since(p.Metadata.CreationTimestamp) >= delay:
				k.kubectl("patch", "pod", p.Metadata.Name, "--subresource=status", "-p", fmt.Sprintf(
					`{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": %q}]}}`,
					time.Now().Format(time.RFC3339)))
			}
		}
	}
	return created
}
