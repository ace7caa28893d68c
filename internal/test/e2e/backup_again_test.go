package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// deadCluster is what is left of a dead cluster. A backup followed it up to the write of /kept, at
// revision kept. The cluster died after one more write, at revision lost.
type deadCluster struct {
	dir, snap, addr string
	kept, lost      int64
}

func newDeadCluster(t *testing.T) *deadCluster {
	t.Helper()
	d := &deadCluster{dir: t.TempDir() + "/j", snap: t.TempDir() + "/snap", addr: freeAddr(t)}
	n := startNode(t, "A", "-l", d.addr)
	b := startBackup(t, d.dir, d.addr)
	awaitBase(t, n.c)
	d.kept = set(t, n.c, "/kept", client.Missing, "x")
	durable(t, n.c, d.kept)
	b.Kill()
	d.lost = set(t, n.c, "/lost", client.Missing, "x")
	n.Kill()
	d.restore(t, d.snap)
	return d
}

// restore makes a snapshot from the backup.
func (d *deadCluster) restore(t *testing.T, snap string, flags ...string) {
	t.Helper()
	_, errs, status := shell(t, d.addr,
		fmt.Sprintf("doozer-backup restore -d %s -o %s %s", d.dir, snap, strings.Join(flags, " ")))
	assert.Equal(t, 0, status, errs)
}

// A restored cluster reports the saved writes as durable, and not the one that was lost with the
// old cluster.
func TestWaitDurableOfLostWrite(t *testing.T) {
	t.Parallel()
	d := newDeadCluster(t)
	n := startNode(t, "B", "-l", d.addr, "-restore", d.snap)
	startBackup(t, d.dir, d.addr)
	awaitBase(t, n.c)
	_, rev := get(t, n.c, "/lost")
	assert.Equal(t, int64(client.Missing), rev)
	_, errs, status := shell(t, d.addr, fmt.Sprintf("doozer -t 60 wait-durable %d", d.lost))
	assert.Equal(t, 4, status, errs)
	assert.T(t, oneLine(errs, fmt.Sprintf("doozer: too late: revision %d was lost", d.lost)), errs)
	_, first := get(t, n.c, "/kept")
	for _, rev := range []int64{d.kept, first, set(t, n.c, "/new", client.Missing, "x")} {
		prints(t, d.addr, fmt.Sprintf("doozer -t 60 wait-durable %d", rev))
	}
}

// apart is the time between the starts of two clusters that are made from one snapshot. The clock
// decides at which revision a restored cluster begins, so the later one begins above all revisions
// of the earlier one.
const apart = 1100 * time.Millisecond

// The backup continues after each restore from its data: with a second cluster from the same
// snapshot, and with one from an older revision.
func TestBackupGoesOnAfterEachRestore(t *testing.T) {
	t.Parallel()
	d := newDeadCluster(t)
	follow := func(name, snap string) (b *process, n *node) {
		pause(apart)
		n = startNode(t, name, "-l", d.addr, "-restore", snap)
		b = startBackup(t, d.dir, d.addr)
		awaitBase(t, n.c)
		return b, n
	}

	for _, name := range []string{"B", "C"} {
		b, n := follow(name, d.snap)
		durable(t, n.c, set(t, n.c, "/of"+name, client.Missing, "x"))
		b.Kill()
		n.Kill()
	}

	older := t.TempDir() + "/older"
	d.restore(t, older, "-rev", fmt.Sprint(d.kept))
	_, n := follow("D", older)
	mark := set(t, n.c, "/kept", client.Clobber, "anew")
	durable(t, n.c, mark)
	a := archive(t, d.dir)
	sameAsNode(t, a, n, mark)
	sound(t, a)
}

// The backup refuses nodes of clusters that a later one has replaced, unless they have most of its
// addresses.
func TestBackupRefusesTheReplaced(t *testing.T) {
	t.Parallel()
	d := newDeadCluster(t)
	survivor := startNode(t, "B", "-restore", d.snap)
	b := startBackup(t, d.dir, survivor.addr)
	awaitBase(t, survivor.c)
	b.Kill()
	pause(apart)
	never := startNode(t, "C", "-restore", d.snap) // the backup never connects to this one in time
	pause(apart)
	n := startNode(t, "D", "-l", d.addr, "-restore", d.snap)
	b = startBackup(t, d.dir, d.addr)
	awaitBase(t, n.c)
	b.Kill()
	id, _ := get(t, n.c, "/ctl/id")
	n.Kill()
	for _, old := range []*node{survivor, never} {
		b := startBackup(t, d.dir, uri(old, n))
		b.logged(t, "until 2 of its 2 addresses serve another")
		b.Kill()
	}

	startBackup(t, d.dir, survivor.addr) // that is most of its addresses
	awaitBase(t, survivor.c)
	kept, err := filepath.Glob(filepath.Join(d.dir, "discarded-"+id+"-*"))
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(kept), kept)
	assert.Equal(t, id, archive(t, kept[0]).LatestID())
}
