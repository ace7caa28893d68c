package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// The fixtures of the libraries' pages work as they are printed.
func TestFixturesOfManual(t *testing.T) {
	t.Parallel()
	_, inGo, _ := strings.Cut(webtest.ReadFile(t, webtest.Repository+"/peer/doozertest/manual_test.go"), "\n\n")
	assert.T(t, strings.Contains(webtest.ReadFile(t, clients+"/README.md"), inGo), "Go's page differs from the test of doozertest")

	pages := webtest.ReadFile(t, clients+"/python/README.md") + webtest.ReadFile(t, clients+"/typescript/README.md")
	files := regexp.MustCompile("(?s)```\\w+\n(?:#|//) (\\S+)\n(.*?)```").FindAllStringSubmatch(pages, -1)
	run := func(t *testing.T, dir, want string, command ...string) {
		for _, file := range files {
			assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, file[1]), []byte(file[2]), 0o600))
		}
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOOZER_RWSECRET=the-secret-of-a-real-cluster")
		out, err := cmd.CombinedOutput()
		assert.T(t, err == nil && strings.Contains(string(out), want), err, string(out))
	}
	t.Run("pytest", func(t *testing.T) {
		usePython(t)
		testenv.NeedsTool(t, "pytest")
		run(t, t.TempDir(), "1 passed", "pytest")
	})
	t.Run("node", func(t *testing.T) { run(t, webtest.BundleTypeScript(t), "pass 1", "node", "--test") })
}
