package snapshot

import (
	"errors"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// treeOf is a store at revision 10, with files at revisions 1, 2, 3...
func treeOf(t *testing.T, paths ...string) store.View {
	t.Helper()
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	var log []store.Entry
	for i, path := range paths {
		mutation, err := store.EncodeSet(path, []byte(path), store.Missing)
		assert.Equal(t, nil, err)
		log = append(log, store.Entry{Seqn: int64(i + 1), Mutation: mutation})
	}
	st.Apply(log, 10, nil)
	return st.View()
}

// A snapshot is a later state of a tree only if the tree has all of the snapshot's files that are
// as old as the tree. If the tree holds data, the snapshot must still have one of the tree's files.
func TestSnapshotContinues(t *testing.T) {
	file := func(path, value string, rev int64) store.File {
		return store.File{Path: path, Value: []byte(value), Rev: rev}
	}
	name := file(ctl.Name, ctl.Name, 1)
	data, empty := treeOf(t, ctl.Name, "/b", "/c"), treeOf(t, ctl.Name, "/ctl/b")
	known := treeOf(t, ctl.ID, "/b")
	for i, c := range []struct {
		view  store.View
		files []store.File
		same  bool
	}{
		{data, []store.File{name, file("/b", "/b", 2), file("/c", "/c", 3), file("/d", "", 11)}, true},
		{data, []store.File{file("/b", "other", 11), file("/c", "/c", 3)}, true}, // overwritten, deleted
		{data, []store.File{name, file("/c", "/c", 2)}, false},
		{data, []store.File{name, file("/b", "/b", 2), file("/c", "other", 3)}, false},
		{data, []store.File{name, file("/b", "/b", 2), file("/d", "", 10)}, false},
		{data, []store.File{name, file("/b", "/b", 11)}, false},
		{data, nil, false},
		{empty, []store.File{name, file("/b", "/b", 11)}, true},
		{empty, []store.File{file(ctl.Name, "other", 1)}, false},
		{empty, []store.File{name, file(ctl.ID, "another", 11)}, false}, // of a restored cluster, say
		{known, []store.File{file(ctl.ID, ctl.ID, 1), file("/b", "other", 11)}, true},
		{known, []store.File{file(ctl.ID, "another", 11)}, false},
	} {
		snap := Tree{chunks: slices.Values([][]store.File{c.files})}
		if err := snap.CheckContinues(c.view); (err == nil) != c.same || err != nil && !errors.Is(err, ErrOtherTree) {
			t.Errorf("%d: %v: %v", i, c.files, err)
		}
	}
}
