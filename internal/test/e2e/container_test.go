package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
)

// The manual's container for development serves. The printed commands run as plain processes with
// the image's settings, on free ports, so the test needs no container engine.
func TestContainerForDevelopment(t *testing.T) {
	t.Parallel()
	image, err := os.ReadFile("../../release/Containerfile")
	assert.Equal(t, nil, err)
	addr := freeAddr(t)
	ports := strings.NewReplacer("0.0.0.0:8046", addr, "0.0.0.0:8080", "127.0.0.1:0")
	settings := regexp.MustCompile(`DOOZERD_\w+=\S+`).FindAllString(ports.Replace(string(image)), -1)
	require.Contains(t, strings.Join(settings, " "), "DOOZERD_ALLOW_ALONE=true") // loopback does not need it

	run, commands, _ := strings.Cut(
		printed.Block(t, "install.md", "podman exec", "127.0.0.1:8046", addr, "podman exec doozer ", ""), "\n")
	_, flags, found := strings.Cut(run, ":8080 doozer")
	assert.T(t, found, run)
	startProgram(t, "doozerd", settings, "container", strings.Fields(flags)...).logged(t, "doozerd serves")

	shell := exec.CommandContext(timed(t), "sh", "-ec", commands)
	shell.Env = append(shell.Environ(), "DOOZER_URI="+addr)
	out, err := shell.CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	require.Contains(t, string(out), "hello")
}
