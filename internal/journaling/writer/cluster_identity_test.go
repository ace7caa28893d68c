package writer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/internal/test/kit/memdisk"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// A member's journal admits nodes of its own cluster, and of one that was restored from it, even
// through an older cluster. It refuses all others, and nodes of a replaced cluster.
func TestAdmit(t *testing.T) {
	const begun, before = 900, 100
	for _, c := range []struct {
		name, ours string
		known      string // the journal was of it before
		id, origin string
		at         int64 // the revision of the origin
		ok         bool
	}{
		{"", "", "", "ANY", "", 0, true}, // the journal is empty
		{"c", "OURS", "", "OURS", "", 0, true},
		{"c", "OURS", "", "NEW", "OURS 5", begun, true},
		{"c", "OURS", "", "NEW", "OTHER 5", begun, false},
		{"c", "OURS", "", "NEW", "", 0, false},
		{"c", "OURS", "", "", "", 0, false},
		{"c", "", "", "", "", 0, true}, // a cluster without an id, of an older version
		{"c", "", "", "NEW", "", 0, false},
		{"c", "", "", "NEW", " 5", begun, false},
		{"c", "OURS", "", "error", "", 0, false},
		{"c", "OURS", "", "NEW", "error", 0, false},
		{"c", "OURS", "OLD", "NEW", "OLD 5", begun, true},   // restored a second time, or from older data
		{"c", "OURS", "OLD", "NEW", "OLD 5", before, false}, // it was there before ours, and the tool never heard of it
		{"c", "OURS", "OLD", "OLD", "", 0, false},           // a survivor
		{"c", "OURS", "OLD", "OLD", "OURS 5", before, false},
		{"c", "OURS", "OLD", "OURS", "OLD 5", before, true},
	} {
		files := map[string]string{ctl.ID: c.id, ctl.Origin: c.origin}
		read := func(path string) ([]byte, int64, error) {
			if files[path] == "error" {
				return nil, 0, client.ErrReadonly
			}
			return []byte(files[path]), c.at, nil
		}
		who := &clusterIdentity{member: true, load: func() savedTree { return savedTree{} }}
		if c.known != "" {
			who.setCluster(c.name, c.known, 50)
		}
		who.setCluster(c.name, c.ours, 500)
		err := who.admitNode(t.Context(), read)
		assert.Equal(t, c.ok, err == nil, c, err)
	}
}

// A journal knows its cluster and the earlier ones from its folder, even if that ends with a
// snapshot.
func TestIdentityOfFolder(t *testing.T) {
	dir := t.TempDir()
	open := func() (*journal.Journal, *clusterIdentity) {
		j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
		assert.Equal(t, nil, err)
		a, _ := journal.Read(dir) // nil: empty
		return j, newClusterIdentity(j, a)
	}

	j, who := open()
	assert.T(t, who.name == "")
	for i, rev := range []int64{100, 1000, 2000} {
		id := fmt.Sprint("ID", i)
		err := journal.SaveSnapshot(journal.SnapshotPath(dir, rev), &journal.Head{Cluster: "c", Id: id, Rev: rev},
			func(func(store.File, error) bool) {})
		assert.Equal(t, nil, err)
		if i < 2 {
			assert.Equal(t, nil, j.Begin("c", id, rev))
			assert.Equal(t, nil, j.Append(&journal.Record{Rev: rev + 5, Changes: []*journal.Change{{Path: "/x"}}}))
			assert.Equal(t, nil, j.Commit())
		}
		assert.Equal(t, nil, j.Close())
		j, who = open()
		assert.Equal(t, id, who.place.ID)
		assert.T(t, who.name == "c" && who.place.Rev >= rev && len(who.place.Earlier) == i+1, who)
	}
	assert.Equal(t, nil, j.Close())
}

// A folder in which nothing was written after the first snapshot is not taken for an empty one.
func TestIdentityOfSnapshot(t *testing.T) {
	dir := t.TempDir()
	err := journal.SaveSnapshot(journal.SnapshotPath(dir, 7), &journal.Head{Cluster: "c", Id: "ID", Rev: 7},
		func(func(store.File, error) bool) {})
	assert.Equal(t, nil, err)
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	defer j.Close()
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	who := newClusterIdentity(j, a)
	assert.T(t, who.name == "c" && who.place.ID == "ID" && who.place.Rev == 7, who)
}

// A journal follows a cluster with its root after any number of recoveries that it has missed, also
// if it has never seen that root itself. A member's follows no earlier cluster.
//
// Promise: backups-survive-recoveries
func TestFollowsAfterMissedRecoveries(t *testing.T) {
	for _, member := range []bool{false, true} {
		dir := t.TempDir()
		id, err := journal.CreateID(dir, 0)
		assert.Equal(t, nil, err)
		n := fakenode.StartMember(t, "", id, 1000, servingFiles("B", "A 500", 1000))
		cfg := memberConfig(dir, n.Addr)
		cfg.Member = member
		stop := runWriter(t, cfg)
		awaitOnDisk(t, dir, "B", n.Put(t, "/x", "1"))
		n.End()

		n = fakenode.StartMember(t, n.Addr, id, 5000, servingFiles("D", "C 3000", 5000))
		awaitOnDisk(t, dir, "D", n.Put(t, "/x", "2"))
		assert.Equal(t, nil, stop())
		n.End()

		n = fakenode.StartMember(t, n.Addr, id, 9000, servingFiles("F", "E 7000", 9000))
		stop = runWriter(t, cfg)
		awaitOnDisk(t, dir, "F", n.Put(t, "/x", "3"))
		assert.Equal(t, nil, stop())
		n.End()
		if !member {
			continue
		}

		n = fakenode.StartMember(t, n.Addr, id, 6000, servingFiles("E", "D 5500", 6000))
		err = Run(t.Context(), *cfg)
		assert.Tf(t, errors.Is(err, errOtherCluster), "got %v, want the earlier cluster to be refused", err)
		n.End()
	}
}

// A backup that could not read its root at the start reads it when a cluster needs it.
func TestBackupReadsRootAgain(t *testing.T) {
	disk := memdisk.New(1)
	cfg := memberConfig(memoryDir, "")
	cfg.Member, cfg.storage = false, startOn(t, disk)
	assert.Equal(t, nil, cfg.storage.FS().MkdirAll(memoryDir, 0o700))
	saveSnapshotIn(t, cfg.storage, memoryDir, "B", 1000, servingFiles("B", "A 500", 1000))
	j, err := journal.Open(memoryDir, journal.Config{Log: cfg.Log, Disk: cfg.storage})
	assert.Equal(t, nil, err)
	defer j.Close()

	disk.Intercept(func(c memdisk.Call) error {
		if c.Op == memdisk.Read {
			return syscall.EIO
		}
		return nil
	})
	f, err := newTailer(cfg, j)
	assert.Equal(t, nil, err)
	disk.Intercept(nil)
	files := servingFiles("D", "C 3000", 5000)
	read := func(path string) ([]byte, int64, error) { return []byte(files[path]), 5000, nil }
	err = f.who.admitNode(t.Context(), read)
	assert.Tf(t, errors.Is(err, errLacksData), "got %v, want a cluster of the same origin", err)
}

// A backup whose first snapshot is unfinished has records, but no tree that names its root. It
// still refuses a foreign cluster.
func TestRefusesForeignClusterBeforeFirstSnapshot(t *testing.T) {
	dir := t.TempDir()
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.Begin("c", "OURS", 100))
	assert.Equal(t, nil, j.Append(&journal.Record{Rev: 101, Changes: []*journal.Change{{Path: "/x"}}}))
	assert.Equal(t, nil, j.Commit())
	assert.Equal(t, nil, j.Close())

	n := fakenode.StartMember(t, "", "", 5000, servingFiles("B", "A 500", 5000))
	defer n.End()
	cfg := memberConfig(dir, n.Addr)
	cfg.Member = false
	ctx, cancel := context.WithTimeout(t.Context(), awaitLimit)
	defer cancel()
	err = Run(ctx, *cfg)
	assert.Tf(t, errors.Is(err, errOtherCluster), "got %v, want the foreign cluster to be refused", err)
}

// servingFiles returns the tree of a recovered cluster with the root A that serves clients.
func servingFiles(id, origin string, first int64) map[string]string {
	files := fakenode.ClusterFiles(id, origin, "")
	files[ctl.Begun] = fmt.Sprintf("A %s %d serving", id, first)
	files[ctl.Lost] = fmt.Sprint(strings.Fields(origin)[1], " ", first)
	return files
}

// awaitOnDisk waits until the newest tree of a journal is of a cluster, and has a revision.
func awaitOnDisk(t *testing.T, dir, cluster string, rev int64) {
	t.Helper()
	awaitOn(t, journal.Disk{}, dir, cluster, rev)
}

// awaitOn is awaitOnDisk for any disk.
func awaitOn(t *testing.T, d journal.Disk, dir, cluster string, rev int64) {
	t.Helper()
	for late := time.Now().Add(awaitLimit); ; time.Sleep(5 * time.Millisecond) {
		l, err := d.LoadLatest(dir)
		if err == nil && l.Head.Id == cluster && l.Head.Rev >= rev {
			return
		}
		assert.Tf(t, time.Now().Before(late), "want revision %d of %s on disk (error: %v)", rev, cluster, err)
	}
}
