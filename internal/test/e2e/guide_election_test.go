package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/require"
)

// TestElectionGuide runs the guide's worker on three machines. The first leader is shut down. The
// second is deposed while its doozer is paused, so that only the fencing token stops its worker.
// The guide's settings for Patroni have their test in internal/test/etcd.
func TestElectionGuide(t *testing.T) {
	t.Parallel()
	const guide = "guide-election.md"
	dir := t.TempDir()
	admin := startGuideCluster(t, guide, dir)
	extendLeases(t, admin)
	worker := printed.Block(t, guide, "doozer txn", "sleep 1", "sleep 0.2")
	assert.Equal(t, nil, os.WriteFile(dir+"/worker.sh", []byte(worker), 0o600))

	campaign := func(name string) (p *process, lockFile string) {
		cmd := exec.Command("sh", "-c", "exec "+printed.Block(t, guide, "$(hostname)", "$(hostname)", name))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOOZER_CLIENT_FILE=billing.client")
		p = startCommand(t, name, cmd)
		poll.Until(t, name+" is a candidate", func() bool {
			for f, err := range admin.Walk(timed(t), "/billing/leader/*") {
				if err == nil && string(f.Value) == name {
					lockFile = f.Path
				}
			}
			return lockFile != ""
		})
		return p, lockFile
	}
	awaitBatch := func(p *process) {
		assert.Equal(t, nil, p.Await(timed(t), "it finishes a batch", func() bool { return p.Stdout.String() != "" }))
	}

	a, _ := campaign("a")
	b, lockFile := campaign("b")
	c, _ := campaign("c")
	awaitBatch(a)
	assert.Equal(t, "", b.Stdout.String()+c.Stdout.String())
	a.Signal(syscall.SIGTERM)
	awaitBatch(b)

	b.Signal(syscall.SIGSTOP)
	_, err := admin.Commit(timed(t), new(client.Txn).Del(lockFile, client.Clobber))
	assert.Equal(t, nil, err)
	awaitBatch(c)
	b.logged(t, "revision mismatch")
	b.Signal(syscall.SIGCONT)
	assert.NotEqual(t, 0, b.status(t, patience))
	c.Stop()

	var lastBatch, lastToken int64
	for _, p := range []*process{a, b, c} {
		var batch, token int64
		for line := range strings.Lines(p.Stdout.String()) {
			_, err := fmt.Sscanf(line, "finished batch %d with token %d", &batch, &token)
			assert.Equal(t, nil, err, line)
			require.Less(t, lastBatch, batch, p.Name)
			lastBatch = batch
		}
		require.Less(t, lastToken, token, p.Name)
		lastToken = token
	}
}
