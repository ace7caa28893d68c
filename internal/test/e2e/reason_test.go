package e2e

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// doozerAt runs doozer at a node, and requires its success.
func doozerAt(t *testing.T, addr string, args ...string) (out, errs string) {
	t.Helper()
	out, errs, status := runs(t, nil, "", "doozer", append([]string{"-a", addr}, args...)...)
	assert.Equal(t, 0, status, errs)
	return out, errs
}

// A node of the latest release passes on the reasons that a new node has added, and the other way round.
func TestReasonsInMixedCluster(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	old := startNodeOf(t, released(t), nil, "old")
	next := startNode(t, "new", "-a", old.addr)

	_, errs := doozerAt(t, old.addr, "put", "-m", "set", "/d/b", "1")
	assert.Equal(t, "", errs)
	_, errs = doozerAt(t, next.addr, "deldir", "-f", "-m", "range", "/d")
	assert.T(t, !strings.Contains(errs, "reason"), errs)
	sameTrees(t, []*node{old, next})

	for _, n := range []*node{old, next} {
		out, _ := doozerAt(t, n.addr, "log", "-reasons", "/d/b")
		assert.T(t, strings.Contains(out, ` del /d/b 0 127.0.0.1 "range"`) && strings.Contains(out, `"set"`), out)
	}
}

// The journal has the reason for each file of a transaction, when the history no longer has it.
func TestReasonsFromTheJournal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startLone(t, dir, "-hist", "5")
	set(t, n.c, "/others", client.Clobber, "first")
	n.saved("/others", "first") // the journal has begun
	rev, err := n.c.Commit(client.WithReason(timed(t), "both"),
		new(client.Txn).Set("/a", client.Missing, nil).Set("/b", client.Missing, nil))
	assert.Equal(t, nil, err)
	poll.Until(t, "the history has dropped the transaction", func() bool {
		set(t, n.c, "/others", client.Clobber, "")
		_, _, err := n.c.Get(timed(t), "/a", client.At(rev))
		return err != nil
	})
	n.saved("/others", "")

	out, _ := doozerAt(t, n.addr, "log", "-o", "json", "/b")
	assert.T(t, strings.Contains(out, `"reason":"both"`), out)
	out, errs, _ := runs(t, nil, "", "doozer-backup", "log", "-d", dir, "-reasons", "/b")
	assert.T(t, strings.HasSuffix(strings.TrimSpace(out), ` set /b 0 "both"`), out, errs)
}
