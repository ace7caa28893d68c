package writer

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/fakenode"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// A journal follows a successor without a new snapshot if it has exactly the state from which that
// continues. A restored cluster has other revisions, so it needs a snapshot.
func TestContinueWithoutSnapshot(t *testing.T) {
	dir := t.TempDir()
	id, err := journal.CreateID(dir, 0)
	assert.Equal(t, nil, err)
	files := fakenode.ClusterFiles("A", "", "A")
	files[ctl.Dir+"/node/X/addr"] = "x:1"
	n := fakenode.StartMember(t, "", id, 1000, files)
	stop := runMember(t, dir, n.Addr)
	awaitSaved(t, n, dir, id, "A", n.Put(t, "/x", "1"))
	first := int64(5000)

	for _, c := range []struct {
		id, from  string
		ahead     int64 // of the journal
		snapshots int   // new ones
		restored  bool
	}{
		{"B", "A", 0, 0, false},
		{"C", "B", 1, 1, false},
		{"D", "C", 0, 1, true},
	} {
		assert.Equal(t, nil, stop())
		n.End()
		before, snapshots := stateIn(t, dir)
		files := fakenode.ClusterFiles(c.id, fmt.Sprintf("%s %d", c.from, before.Head.Rev+c.ahead), "")
		files[ctl.Begun] = "A " + c.from + " 1" // clients are not served yet
		files[ctl.Lost] = fmt.Sprint(before.Head.Rev+c.ahead, " ", first)
		if c.restored {
			delete(files, ctl.Lost)
		}
		files[ctl.Dir+"/node/Y/addr"] = "y:1"
		n = fakenode.StartMember(t, n.Addr, id, first, files)
		stop = runMember(t, dir, n.Addr)
		awaitSaved(t, n, dir, id, c.id, first)
		awaitSaved(t, n, dir, id, c.id, n.Put(t, "/y", c.id)) // as a client once it is served
		first += 5000

		now, after := stateIn(t, dir)
		assert.Equal(t, snapshots+c.snapshots, after)
		tree := make(map[string]store.File)
		for f := range now.Files() {
			tree[f.Path] = f
		}
		assert.Equal(t, c.id, string(tree["/y"].Value))
		assert.Equal(t, first-5000, tree[ctl.ID].Rev)
		assert.Equal(t, "", tree[ctl.Dir+"/node/X/addr"].Path)
		assert.Equal(t, "y:1", string(tree[ctl.Dir+"/node/Y/addr"].Value))
		assert.Equal(t, c.snapshots == 0, tree["/x"].Rev > 0) // this node's tree lacks the file
	}
	assert.Equal(t, nil, stop())
	n.End()
}

// stateIn returns the newest state of a journal, and the number of snapshots.
func stateIn(t *testing.T, dir string) (*journal.Latest, int) {
	t.Helper()
	l, err := journal.LoadLatest(dir)
	assert.Equal(t, nil, err)
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	return l, len(a.Snapshots)
}

// recovering is a node whose cluster recovers, and keeps its history.
type recovering struct {
	*fakenode.Member
	t        *testing.T
	id, lost string
	written  map[int64]string // the values of /x that no recovery has dropped
}

// write writes /x.
func (n *recovering) write() {
	value := fmt.Sprint(n.id, len(n.written))
	n.written[n.Put(n.t, "/x", value)] = value
}

// succeed begins a cluster that lacks the last revisions of this one. Without isRecovery it is a
// restored one.
func (n *recovering) succeed(dropped int64, isRecovery bool) {
	origin := n.Store.View().Applied() - dropped
	first, from := origin+1000, n.id
	n.Do(func() { n.Store.Apply(nil, first, nil) })
	n.id += "'"
	n.Put(n.t, ctl.ID, n.id)
	n.Put(n.t, ctl.Origin, fmt.Sprint(from, " ", origin))
	if isRecovery {
		n.lost += fmt.Sprintln(origin, first)
		n.Put(n.t, ctl.Lost, n.lost)
	}

	record := fmt.Sprint("A ", n.id, " ", first)
	n.Put(n.t, ctl.Begun, record)
	n.Put(n.t, ctl.Begun, record+" serving")
	n.write()
	n.Put(n.t, ctl.Begun, record+" serving granting")
}

// Promise: A backup notes a gap at a recovery only if it lacks changes that no node has in its
// history, or has a write that the recovery dropped.
func TestBackupGapAfterRecoveries(t *testing.T) {
	for _, c := range []struct {
		name     string
		format   string
		meantime func(n *recovering)
		gaps     int
	}{
		{"the same revision", "2", func(n *recovering) { n.succeed(0, true) }, 0},
		{"later writes", "2", func(n *recovering) { n.write(); n.write(); n.succeed(0, true) }, 0},
		{"a dropped change of a node", "2", func(n *recovering) { n.succeed(1, true) }, 0},
		{"three recoveries", "2", func(n *recovering) {
			n.succeed(1, true)
			n.succeed(0, true)
			n.write()
			n.succeed(0, true)
		}, 0},
		{"a dropped write", "2", func(n *recovering) { n.succeed(2, true) }, 1},
		{"a tree without a format", "0", func(n *recovering) { n.succeed(0, true) }, 1},
		{"a restore, and a recovery", "2", func(n *recovering) { n.succeed(0, false); n.succeed(0, true) }, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			files := fakenode.ClusterFiles("A", "", "A")
			files[ctl.Format] = c.format
			n := &recovering{fakenode.StartMember(t, "", "", 100_000, files), t, "A", "", map[int64]string{}}
			defer n.End()
			cfg := memberConfig(dir, n.Addr)
			cfg.Member = false
			stop := runWriter(t, cfg)
			awaitOnDisk(t, dir, "A", 100_000)
			n.write()
			awaitOnDisk(t, dir, "A", n.Put(t, ctl.NodeFile("X", ctl.Applied), "1"))
			assert.Equal(t, nil, stop())

			c.meantime(n)
			stop = runWriter(t, cfg)
			awaitOnDisk(t, dir, n.id, n.Put(t, "/y", ""))
			assert.Equal(t, nil, stop())

			s, err := status.Read(fsenv.OS{}, dir)
			assert.Equal(t, nil, err)
			assert.Equal(t, c.gaps, int(s.Gaps))
			assertSound(t, dir)
			if c.gaps == 0 {
				assertValues(t, dir, n.written)
			}
		})
	}
}

// assertValues fails the test unless a journal has these values of /x, by revision.
func assertValues(t *testing.T, dir string, values map[int64]string) {
	t.Helper()
	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	for rev, want := range values {
		tree, err := a.At(rev, nil)
		assert.Equal(t, nil, err)
		assert.Equal(t, want, string(tree.Files["/x"].Value))
		assert.Equal(t, string(tree.Files[ctl.ID].Value), tree.Head.Id)
	}
}
