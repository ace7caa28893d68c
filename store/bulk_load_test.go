package store

import (
	"fmt"
	"slices"
	"testing"
	"unsafe"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store/internal/btree"
)

func manyFiles(n int) []File {
	files := make([]File, n)
	for i := range files {
		files[i] = File{Path: fmt.Sprintf("/dir/%07d", i), Value: []byte("x"), Rev: int64(i + 1)}
	}
	return files
}

// TestRestoredHints checks that the path cache has room for the files of a snapshot, so that each
// is searched once.
func TestRestoredHints(t *testing.T) {
	files := manyFiles(10_000)
	s, err := Restore(Config{}, 10_000, 10_000, slices.Values(files))
	assert.Equal(t, nil, err)
	tree := &s.now.Load().tree
	for _, f := range files {
		tree.newestVersion(f.Path)
	}

	found := 0
	for _, f := range files {
		if _, v := tree.cache.findVersion(f.Path, &tree.versions); v != nil {
			found++
		}
	}
	assert.T(t, found > len(files)*9/10, found)
}

// TestRestoredKeys checks that a path's key does not keep the file's value in memory, for leaves of
// any size.
func TestRestoredKeys(t *testing.T) {
	for _, n := range []int{1, 2, btree.Fan + 1} {
		s, err := Restore(Config{}, 100, 100, slices.Values(manyFiles(n)))
		assert.Equal(t, nil, err)
		tree := &s.now.Load().tree
		for _, root := range tree.levels {
			var c btree.Cursor
			for c.Seek(root, ""); c.SkipToEntry(); c.Next() {
				key, id := c.Entry()
				path := tree.versions.get(id).record().path()
				assert.T(t, unsafe.StringData(key) != unsafe.StringData(path), path)
			}
		}
	}
}
