package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// While the cluster is down, one machine is restored alone. It takes over neither the backup nor a
// damaged journal.
func TestStrayTakesNoBackupAndNoDamagedJournal(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := startHosts(t, 3)
	dir, snapshot := t.TempDir(), filepath.Join(t.TempDir(), "night.snap")
	b := startBackup(t, dir, strings.Join(h.addrs, ","))
	h.expectRun(t, 0, "", "doozer-backup", "snapshot", "-o", snapshot)
	h.writeToDisks(t, "/later", "paid")
	durable(t, h.c, set(t, h.c, "/mark", client.Clobber, ""))
	id := h.clusterID(t)
	h.cutPower(0, 1, 2)

	for _, s := range archive(t, h.journal(0)).Snapshots {
		assert.Equal(t, nil, os.Truncate(s.Path, s.Size-1))
	}
	assert.Equal(t, nil, os.Rename(h.journal(2), h.journal(2)+".aside"))
	h.expectRun(t, 0, "", h.doozerdAt(2, "-restore-journal", snapshot, "-restore-alone")...)
	h.start(2)
	serving(t, h.procs[2])
	h.start(0)
	h.procs[0].logged(t, "it has readable data of the cluster "+id)
	b.logged(t, "may lack durable data of this backup")
	assert.Equal(t, id, archive(t, dir).LatestID())
	assert.Equal(t, id, archive(t, h.journal(0)).LatestID())

	// The real cluster recovers, and both follow it.
	h.cutPower(2)
	assert.Equal(t, nil, os.RemoveAll(h.journal(2)))
	assert.Equal(t, nil, os.Rename(h.journal(2)+".aside", h.journal(2)))
	h.start(1)
	h.start(2)
	serving(t, h.procs[0])
	h.c = dial(t, h.addrs[0])
	h.continues(t, id)
	assert.Equal(t, "paid", getAfterOutage(t, h.c, "/later"))
	h.writeToDisks(t, "/repaired", "")
	durable(t, h.c, set(t, h.c, "/mark", client.Clobber, ""))
}
