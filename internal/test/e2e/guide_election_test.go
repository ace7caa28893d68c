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
	_, err := admin.Commit(client.WithHolder(timed(t), client.HolderStopped), new(client.Txn).Del(lockFile, client.Clobber))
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

// TestCronJobGuide runs the guide's line of the crontab: next to another holder of the lock, alone,
// and again on the same day.
func TestCronJobGuide(t *testing.T) {
	t.Parallel()
	const guide = "guide-election.md"
	dir := t.TempDir()
	admin := startGuideCluster(t, guide, dir)
	extendLeases(t, admin)
	job := printed.Block(t, guide, "sending the report", "$(date -u +%F)", "2026-10-01")
	assert.Equal(t, nil, os.WriteFile(dir+"/report.sh", []byte(job), 0o600))
	crontab := printed.Block(t, guide, "lock -n", "/srv/billing", dir, "0 * * * * billing ", "")
	run := func(script string) string {
		cmd := exec.CommandContext(timed(t), "sh", "-aec", script)
		cmd.Env = append(os.Environ(), "DOOZER_CLIENT_FILE="+dir+"/billing.client")
		var errs strings.Builder
		cmd.Stderr = &errs
		out, err := cmd.Output()
		assert.Equal(t, nil, err, script, errs.String())
		return string(out)
	}
	run(printed.Block(t, guide, "echo never"))

	other, err := admin.NewSession(t.Context())
	assert.Equal(t, nil, err)
	_, err = other.Lock(timed(t), "/billing/report-lock")
	assert.Equal(t, nil, err)
	assert.Equal(t, "", run(crontab))
	assert.Equal(t, nil, other.Close(timed(t)))

	assert.Equal(t, "sending the report of 2026-10-01\n", run(crontab))
	assert.Equal(t, "", run(crontab))
}
