package journal

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

func fieldsOf(f store.File) string { return fmt.Sprintf("%s %d %d", f.Fields, f.Created, f.Writes) }

// A journal keeps who changed a file, and when, and its creation and number of writes: in its
// records, in snapshots, and in the tree from which a cluster recovers. Releases that do not know
// these fields refuse the files by their version.
func TestFieldsOfChanges(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	rev := revision(3)
	assert.Equal(t, nil, j.Append(&Record{Rev: rev, Changes: []*Change{
		{Path: "/f", Value: []byte("x"), Fields: []byte("web"), Created: 3, Writes: 300},
		{Path: "/old", Del: true, Fields: []byte("web")},
	}}))
	assert.Equal(t, nil, j.Commit())
	assert.Equal(t, nil, j.Append(&Record{Rev: rev + 1, Changes: []*Change{{Path: "/plain", Value: []byte("y")}}}))
	assert.Equal(t, nil, j.Commit())
	assert.Equal(t, nil, j.Close())

	a, err := Read(dir)
	assert.Equal(t, nil, err)
	h, err := a.Segments[len(a.Segments)-1].Head()
	assert.Equal(t, nil, err)
	assert.Equal(t, uint32(formatsVersion), h.Version)
	for r, err := range a.Records(rev, rev) {
		assert.Equal(t, nil, err)
		assert.Equal(t, "web", string(r.Changes[0].Fields))
		assert.T(t, r.Changes[0].Created == 3 && r.Changes[0].Writes == 300, r)
		assert.Equal(t, "web", string(r.Changes[1].Fields))
	}

	check := func(files map[string]string) {
		t.Helper()
		assert.Equal(t, "web 3 300", files["/f"])
		assert.Equal(t, " 0 0", files["/plain"])
	}
	fieldsIn := func(tree *Tree) map[string]string {
		files := make(map[string]string)
		for path, f := range tree.Files {
			files[path] = fieldsOf(f)
		}
		return files
	}
	tree, err := a.At(rev+1, nil)
	assert.Equal(t, nil, err)
	check(fieldsIn(tree))
	for range 2 { // from the records, and then from a snapshot
		latest, err := LoadLatest(dir)
		assert.Equal(t, nil, err)
		files := make(map[string]string)
		for f := range latest.Files() {
			files[f.Path] = fieldsOf(f)
		}
		check(files)
		assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, tree.Head.Rev), tree.Head, tree.Match(mustGlob(t, "/**"))))
	}
	saved, err := LoadSnapshot(SnapshotPath(dir, tree.Head.Rev))
	assert.Equal(t, nil, err)
	check(fieldsIn(saved))
	assert.Equal(t, uint32(formatsVersion), saved.Head.Version)
}
