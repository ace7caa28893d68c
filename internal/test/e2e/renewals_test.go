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

// A cluster of release 1.0.0 saves renewals until all nodes are upgraded and the format is raised.
// A session outlives that, a restart and a power cut, and all nodes have the same file of it.
func TestUpgradeLeavesRenewalsOut(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const session = "/ctl/sess/upgraded"
	old, dir := released(t, release100), t.TempDir()
	m := newMachines(t, 3)
	m.programs = []string{old, old, old}
	start := func(i int) { m.on(i, "-recover", filepath.Join(dir, fmt.Sprint(i))) }
	for i := range m.programs {
		start(i)
	}
	_, nodes := m.together()
	set(t, nodes[0].c, "/ctl/lease", client.Clobber, "10m")
	set(t, nodes[0].c, session, client.Missing, "")

	// restart renews the session while a node is down, and reports whether its journal gets that.
	restart := func(i int) (saved bool) {
		nodes[i].Signal(syscall.SIGTERM)
		assert.Equal(t, 0, nodes[i].status(t, patience))
		m.programs[i] = "doozerd"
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

	assert.T(t, restart(0))
	_, err := nodes[0].c.Set(timed(t), "/ctl/format", client.Clobber, []byte("3"))
	assert.T(t, err != nil && strings.Contains(err.Error(), "too old"), err)
	assert.T(t, restart(1) && restart(2))

	poll.UntilNil(t, "the format is raised", func() error {
		_, err := nodes[0].c.Set(timed(t), "/ctl/format", client.Clobber, []byte("3"))
		return err
	})
	assert.T(t, !restart(0))
	refusesRelease(t, old, nodes[0])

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
