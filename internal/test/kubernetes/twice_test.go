package kubernetes_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/bmizerany/assert"
)

// withoutPods adapts the tools to a server without a kubelet. No rollout ends there, and no command runs
// in a pod. So a stand-in answers "doozer user add": like doozer, it prints a login only once.
const withoutPods = `helm() { command helm --namespace "$NS" "$@"; }
kubectl() {
	case "$*" in
	"exec "*" user add "*) mkdir user && echo "web:$RANDOM" ;;
	"exec "* | "rollout "*) ;;
	*) command kubectl --namespace "$NS" "$@" ;;
	esac
}
`

// showState prints what a second run must not change. A new generation of a StatefulSet could restart
// its pods. Helm's records of its runs do not count.
const showState = `kubectl get secrets,configmaps,services -l owner!=helm --no-headers \
	-o custom-columns=:.kind,:.metadata.name,:.metadata.uid,:.data,:.spec
kubectl get statefulsets --no-headers -o custom-columns=:.metadata.name,:.metadata.uid,:.metadata.generation
find . -type f -exec sha256sum {} +
`

// testSecondRun runs commands of the manual twice, after the given ones.
func testSecondRun(k *tools, given, script string) {
	t, dir := k.t, k.t.TempDir()
	pages, err := filepath.Abs(manifests + "..")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.Symlink(pages, dir+"/doc"))
	run := func(script string) string {
		t.Helper()
		var errs strings.Builder
		cmd := exec.CommandContext(t.Context(), "bash", "-e", "-o", "pipefail", "-c", withoutPods+script)
		cmd.Dir, cmd.Stderr = dir, &errs
		cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "NS=" + k.namespace}, k.env...)
		out, err := cmd.Output()
		assert.Equal(t, nil, err, script, errs.String())
		return string(out)
	}

	run(given)
	run(script)
	first := run(showState)
	run(script)
	assert.Equal(t, first, run(showState))
}
