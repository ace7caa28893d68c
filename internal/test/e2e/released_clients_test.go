package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Programs with the Go client of a release understand the writes of a member that stops in its slot.
// The test makes these writes, because a node waits only a second for its clients. Package peer
// tests that the member makes them.
func TestReleasedClientsLeaveStoppingMember(t *testing.T) {
	testenv.SkipIfShort(t)
	forReleasesFrom(t, release110, func(t *testing.T, old string) {
		program := buildWithReleasedClient(t, filepath.Base(filepath.Dir(old)), "testdata/idle_client.go")
		nodes := startCluster(t, 2)
		p := startProgram(t, program, nil, "client", nodes[0].addr)
		poll.Until(t, "the client leaves its node", func() bool {
			for _, n := range nodes {
				set(t, n.c, ctl.NodeFile(n.id, ctl.Leaving), client.Clobber, "true")
				set(t, n.c, ctl.NodeFile(n.id, ctl.Addr), client.Clobber, n.addr)
			}
			return strings.Contains(p.Stderr.String(), "the node is about to stop")
		})
	})
}

// buildWithReleasedClient builds a program with the client of a release that released has built.
// Unlike "go build", "go run" keeps the linked program in the cache.
func buildWithReleasedClient(t *testing.T, commit, file string) (program string) {
	source, err := testenv.ReleaseSource(commit)
	assert.Equal(t, nil, err)
	main, err := filepath.Abs(file)
	assert.Equal(t, nil, err)
	program = filepath.Join(t.TempDir(), "client")
	out, err := exec.Command("go", "-C", source, "run", "-exec", "cp", main, program).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	return program
}
