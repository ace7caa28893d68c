package snapshot

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// set sets files in a tree, each at the next revision.
func set(t *testing.T, st *store.Store, files ...string) {
	t.Helper()
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		at := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	}
}

// recoverable returns the tree of a first cluster with recovery.
func recoverable(t *testing.T) *store.Store {
	t.Helper()
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	set(t, st, ctl.ID, "FIRST", ctl.Journals, "A B C", ctl.Begun, string(recovery.FormatBegun("FIRST", "FIRST", 1)),
		ctl.Dir+"/node/X/addr", "x:1", ctl.Lease, "3s", "/a/b", "1", "/a/c", "2")
	return st
}

// recoveredFrom returns the first tree of a cluster that continues the one of a tree.
func recoveredFrom(t *testing.T, old *store.Store) *store.Store {
	t.Helper()
	v := old.View()
	st, err := old.Fork(store.Config{}, 1000, 1000, []store.File{{Path: ctl.Dir + "/node/X/addr"}})
	assert.Equal(t, nil, err)
	set(t, st, ctl.ID, "SECOND", ctl.Origin, fmt.Sprintf("FIRST %d", v.Rev()), ctl.Dir+"/node/Y/addr", "y:1",
		ctl.Lost, fmt.Sprint(v.Rev(), " 1000"))
	return st
}

// received returns the files below /ctl as a node receives them.
func received(v store.View) *Tree {
	files, bytes := v.Totals()
	tree := &Tree{Applied: v.Applied(), Rev: v.Rev(), shared: &proto.Shared{Files: int64(files), Bytes: bytes}}
	var chunk []store.File
	v.Walk(CtlFiles, func(path string, value []byte, rev int64) bool {
		chunk = append(chunk, store.File{Path: path, Value: value, Rev: rev})
		return true
	})
	tree.chunks = slices.Values([][]store.File{chunk})
	return tree
}

func TestSharedFiles(t *testing.T) {
	founder, other := recoverable(t), recoverable(t)
	next := recoveredFrom(t, founder)
	has := StateToShare(other.View())
	assert.T(t, SharesFiles(next.View(), has))
	st, err := received(next.View()).BuildShared(store.Config{}, other)
	assert.Equal(t, nil, err)
	assert.Equal(t, filesIn(next.View()), filesIn(st.View()))
	assert.Equal(t, next.View().Applied(), st.View().Applied())
	assert.T(t, StateToShare(next.View()) == nil, "the tree of a successor without a mark is none of a known state")

	// Any other state, and a recovered cluster that clients may have changed, takes the whole tree.
	assert.T(t, !SharesFiles(next.View(), nil))
	assert.T(t, !SharesFiles(founder.View(), has))
	set(t, other, "/a/c", "3")
	assert.T(t, !SharesFiles(next.View(), StateToShare(other.View())))
	mark := recovery.FormatBegun("FIRST", "SECOND", 1001)
	set(t, next, ctl.Begun, string(mark))
	assert.T(t, SharesFiles(next.View(), has))
	set(t, next, ctl.Begun, string(recovery.FormatServing(mark)))
	assert.T(t, !SharesFiles(next.View(), has))
}

// The files of a restored cluster have new revisions, so a node with the tree from which it was
// restored copies all of them.
func TestRestoredClusterSharesNoFiles(t *testing.T) {
	old := recoverable(t)
	restored, err := store.NewAt(store.Config{}, 1000)
	assert.Equal(t, nil, err)
	set(t, restored, ctl.ID, "SECOND", ctl.Origin, fmt.Sprintf("FIRST %d", old.View().Rev()),
		ctl.Journals, "D", ctl.Begun, string(recovery.FormatBegun("FIRST", "SECOND", 1001)))
	assert.T(t, !SharesFiles(restored.View(), StateToShare(old.View())), "want the whole tree to be sent")
}

// TestFilesThatAreNotShared: a node notices that it has other files than the sender meant.
func TestFilesThatAreNotShared(t *testing.T) {
	next := recoveredFrom(t, recoverable(t))
	other := recoverable(t)
	set(t, other, "/a/d", "4")
	_, err := received(next.View()).BuildShared(store.Config{}, other)
	assert.T(t, errors.Is(err, ErrNotShared), err)
	tree := received(next.View())
	assert.Equal(t, nil, tree.Collect())
	tree.chunks = slices.Values([][]store.File{slices.Collect(tree.Files()), {{Path: "/a/b", Rev: 1001}}})
	_, err = tree.BuildShared(store.Config{}, recoverable(t))
	assert.T(t, errors.Is(err, ErrMalformed), err)
}

func filesIn(v store.View) (files []string) {
	v.Files(func(path string, value []byte, rev int64) bool {
		files = append(files, fmt.Sprintf("%s %q %d", path, value, rev))
		return true
	})
	return files
}
