package writer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/journal"
)

// followRecovery writes a journal of the cluster A, and then of B, which begins at revision 90000
// and has the content begun in ctl.Begun. It returns the journal's id, the nodes' address, and the
// origin of B. That is ahead of the journal by some revisions.
func followRecovery(t *testing.T, dir, begun string, ahead int64) (id, addr, origin string) {
	t.Helper()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	n := fakenode.StartMember(t, "", id, 1000, fakenode.ClusterFiles("A", "", "A"))
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "kept"))
	assert.Equal(t, nil, stop())
	n.End()

	before, _ := stateIn(t, dir)
	origin = fmt.Sprint("A ", before.Head.Rev+ahead)
	files := servingFiles("B", origin, 90000)
	files[ctl.Begun] = begun
	n = fakenode.StartMember(t, n.Addr, id, 90000, files)
	stop = runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "B", n.Put(t, ctl.NodeFile("Y", ctl.Addr), "y:1"))
	assert.Equal(t, nil, stop())
	n.End()
	return id, n.Addr, origin
}

// A recovery was interrupted when this journal alone had its tree. The journal follows the cluster
// that the others have recovered at the same or at lower revisions, once that has registered the
// node.
func TestFollowsAfterInterruptedRecovery(t *testing.T) {
	for _, c := range []struct {
		name         string
		ahead, first int64
	}{
		{"the same revisions, after one record", 0, 90000},
		{"lower revisions, after a snapshot", 1, 5000},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			id, addr, origin := followRecovery(t, dir, "A A 1", c.ahead)
			n := fakenode.StartMember(t, addr, id, c.first, servingFiles("C", origin, c.first))
			defer n.End()
			stop := runMember(t, dir, addr)
			awaitTrouble(t, dir, "has registered the node")
			awaitOnDisk(t, dir, "B", 90000)

			n.Put(t, ctl.NodeFile(n.ID(), ctl.Addr), addr)
			awaitSaved(t, n, dir, id, "C", n.Put(t, "/x", "new"))
			assert.Equal(t, nil, stop())
			assertSound(t, dir)
		})
	}
}

// A cluster with the founding record may have served clients, so the journal keeps it. Its status
// says why it does not follow.
func TestKeepsRecordedCluster(t *testing.T) {
	dir := t.TempDir()
	id, addr, origin := followRecovery(t, dir, "A B 90000", 0)
	n := fakenode.StartMember(t, addr, id, 5000, servingFiles("C", origin, 5000))
	defer n.End()
	n.Put(t, ctl.NodeFile(n.ID(), ctl.Addr), addr)

	ctx, cancel := context.WithTimeout(t.Context(), awaitLimit)
	defer cancel()
	err := Run(ctx, *memberConfig(dir, addr))
	assert.Tf(t, errors.Is(err, errOtherCluster), "got %v, want the cluster to be refused", err)
	awaitOnDisk(t, dir, "B", 90000)
	s, readErr := status.Read(fsenv.OS{}, dir)
	assert.Equal(t, nil, readErr)
	assert.Equal(t, err.Error(), s.Errors[status.Watch])
}

// A member's journal whose first snapshot was never complete is empty for its node, so it follows
// the cluster which that has joined.
func TestMemberWithoutTreeFollows(t *testing.T) {
	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.Begin("c", "B", 90000))
	assert.Equal(t, nil, j.Append(&journal.Record{Rev: 90001, Changes: []*journal.Change{{Path: "/x"}}}))
	assert.Equal(t, nil, errors.Join(j.Commit(), j.Close()))

	n := fakenode.StartMember(t, "", id, 5000, servingFiles("C", "A 500", 5000))
	defer n.End()
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "C", n.Put(t, ctl.NodeFile(n.ID(), ctl.Addr), n.Addr))
	assert.Equal(t, nil, stop())
	assertSound(t, dir)
}

// assertSound fails the test if a journal is damaged, or its snapshots contradict its changes.
func assertSound(t *testing.T, dir string) {
	t.Helper()
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	for finding, err := range a.Verify(nil) {
		assert.Tf(t, err == nil && finding.Harmless, "got %v (error: %v), want a sound journal", finding.Err, err)
	}
}

// The power was cut before the snapshot of the interrupted recovery B was removed. The journal has
// continued with C. It removes that snapshot when it meets C, or the cluster after it.
func TestRemovesSnapshotOfInterruptedRecovery(t *testing.T) {
	next := servingFiles("D", "C 6000", 9000)
	next[ctl.Lost] = "1000 5000\n6000 9000"
	for _, c := range []struct {
		first int64
		files map[string]string
	}{{5000, servingFiles("C", "A 1000", 5000)}, {9000, next}} {
		dir := t.TempDir()
		id, err := journal.CreateID(dir, 0)
		assert.Equal(t, nil, err)
		saveSnapshotIn(t, journal.Disk{}, dir, "A", 1000, fakenode.ClusterFiles("A", "", "A"))
		saveSnapshotIn(t, journal.Disk{}, dir, "B", 5500, servingFiles("B", "A 1000", 5500))
		saveSnapshotIn(t, journal.Disk{}, dir, "C", 6000, servingFiles("C", "A 1000", 5000))

		n := fakenode.StartMember(t, "", id, c.first, c.files)
		n.Do(func() { n.Store.Apply(nil, 10_000, nil) })
		stop := runMember(t, dir, n.Addr)
		awaitSaved(t, n, dir, id, c.files[ctl.ID], n.Put(t, "/x", ""))
		assert.Equal(t, nil, stop())
		n.End()

		for rev, want := range map[int64]bool{1000: true, 5500: false, 6000: true} {
			_, err := os.Stat(journal.SnapshotPath(dir, rev))
			assert.Equal(t, want, err == nil, rev, err)
		}
	}
}
