package writer

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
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
