package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Journals leave out the renewals of a session. The session outlives a restart and a power cut, and
// all nodes have the same file of it.
func TestJournalLeavesRenewalsOut(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const session = "/ctl/sess/renewed"
	dir := t.TempDir()
	m := newMachines(t, 3)
	start := func(i int) { m.on(i, "-recover", filepath.Join(dir, fmt.Sprint(i))) }
	for i := range m.procs {
		start(i)
	}
	_, nodes := m.together()
	set(t, nodes[0].c, "/ctl/lease", client.Clobber, "10m")
	set(t, nodes[0].c, session, client.Missing, "")

	// restart renews the session while a node is down, and reports whether its journal gets that.
	restart := func(i int) (saved bool) {
		nodes[i].Signal(syscall.SIGTERM)
		assert.Equal(t, 0, nodes[i].status(t, patience))
		set(t, nodes[(i+1)%3].c, session, client.Clobber, "missed")
		start(i)
		_, nodes = m.together()
		sameTrees(t, nodes)

		renewed := set(t, nodes[i].c, session, client.Clobber, "seen")
		later := set(t, nodes[i].c, "/later", client.Clobber, "")
		poll.UntilNil(t, "the journal follows", func() error {
			tree, err := archive(t, filepath.Join(dir, fmt.Sprint(i))).At(later, nil)
			saved = err == nil && tree.Files[session].Rev == renewed
			return err
		})
		return saved
	}

	assert.T(t, !restart(0))

	for i := range nodes {
		m.off(i)
	}
	for i := range nodes {
		start(i)
	}
	_, nodes = m.together()
	poll.UntilNil(t, "the session is renewed", func() error {
		txn := new(client.Txn).Check(session, client.Clobber).Set(session, client.Clobber, nil)
		_, err := nodes[1].c.Commit(timed(t), txn)
		return err
	})
	sameTrees(t, nodes)
}

// sameTrees checks that all nodes have the same files at a revision.
func sameTrees(t *testing.T, nodes []*node) {
	t.Helper()
	rev := set(t, nodes[0].c, "/compared", client.Clobber, "")
	var want string
	for i, n := range nodes {
		var files strings.Builder
		for f, err := range n.c.Walk(timed(t), "/**", client.At(rev)) {
			assert.Equal(t, nil, err)
			fmt.Fprintf(&files, "%s %d %q\n", f.Path, f.Rev, f.Value)
		}
		if i == 0 {
			want = files.String()
		}
		assert.Equal(t, want, files.String(), n.Name)
	}
}
