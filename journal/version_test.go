package journal

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// A segment or snapshot has the lowest version with which a program can read the
// right tree from it.
func TestVersionOfNewNames(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	at := revision(3)
	for i, path := range []string{"/a:b", "/plain"} {
		assert.Equal(t, nil,
			j.Append(&Record{Rev: at + int64(i), Changes: []*Change{{Path: path, Value: []byte("x")}}}))
		assert.Equal(t, nil, j.Commit())
	}
	assert.Equal(t, nil, j.Close())
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	var versions []uint32
	for i := range a.Segments {
		h, err := a.Segments[i].Head()
		assert.Equal(t, nil, err)
		versions = append(versions, h.Version)
	}
	assert.Equal(t, []uint32{formatVersion, formatsVersion}, versions)

	for rev, version := range map[int64]uint32{at - 1: formatVersion, at + 1: formatsVersion} {
		tree, err := a.At(rev, nil)
		assert.Equal(t, nil, err)
		path := t.TempDir() + "/tree.snap"
		assert.Equal(t, nil, SaveSnapshot(path, tree.Head, tree.Match(mustGlob(t, "/**"))))
		saved, err := LoadSnapshot(path)
		assert.Equal(t, nil, err)
		assert.Equal(t, version, saved.Head.Version)
		sameTree(t, tree.Files, saved)
	}
	err = checkVersion(formatsVersion+1, "x")
	assert.T(t, err != nil &&
		strings.Contains(err.Error(), "the format's version is 4, and this program knows 1 to 3"), err)
	assert.Equal(t, uint32(formatsVersion), VersionFor(1))
	assert.Equal(t, uint32(formatVersion), VersionFor(0))
}

func mustGlob(t *testing.T, pattern string) store.Glob {
	g, err := store.CompileGlob(pattern)
	assert.Equal(t, nil, err)
	return g
}
