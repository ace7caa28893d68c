package journal

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/store"
)

func streamedTree(t *testing.T, a *Archive, rev int64) *Tree {
	t.Helper()
	head, files, err := a.StreamAt(rev, nil)
	assert.Equal(t, nil, err)
	tree := &Tree{head, make(map[string]store.File)}
	for f, err := range files {
		assert.Equal(t, nil, err)
		f.Value = bytes.Clone(f.Value)
		tree.Files[f.Path] = f
	}
	return tree
}

// largeValues writes a segment for each record, and a snapshot after the tenth.
func largeValues(t *testing.T, records int) (a *Archive, last int64) {
	dir := memoryDir(t)
	j := based(t, dir, Config{SegmentBytes: 1})
	for i := 1; i <= records; i++ {
		last = revision(i)
		value := func(name string, n int) []byte { return []byte(strings.Repeat(fmt.Sprint(name, i, " "), n)) }
		assert.Equal(t, nil, j.Append(&Record{Rev: last, Changes: []*Change{
			{Path: "/shrinks", Value: value("s", 1+i%2*leftOnDisk)},
			{Path: fmt.Sprint("/f/", i), Value: value("f", leftOnDisk), Fields: value("by", 1), Created: last, Writes: 1},
			{Path: "/grows", Value: value("g", 1+(i+1)%2*leftOnDisk)},
			{Path: fmt.Sprint("/f/", i/20), Del: true},
		}}))
		assert.Equal(t, nil, j.Commit())
		if i == 10 || i == records {
			var err error
			a, err = Read(dir)
			assert.Equal(t, nil, err)
		}
		if i == 10 {
			head, files, err := a.StreamAt(last, nil)
			assert.Equal(t, nil, err)
			assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, last), head, files))
		}
	}
	return a, last
}

func TestStreamHasTheTreeWithoutHoldingLargeValues(t *testing.T) {
	a, last := largeValues(t, maxOpenFiles+20)
	got := streamedTree(t, a, last)
	index, err := a.loadAt(last, partOfTree{isIndex: true}, nil)
	assert.Equal(t, nil, err)
	for _, f := range index.Files {
		require.Less(t, len(f.Value), leftOnDisk, f.Path)
	}

	a.Snapshots = a.Snapshots[:1]
	want, err := a.At(last, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, want.Files, got.Files)
}

func TestValueThatChangesOnDiskReachesNoSnapshot(t *testing.T) {
	for name, harm := range map[string]func(path string){
		"flipped": func(path string) { flipAt(t, path, "f12 f12") },
		"cut":     func(path string) { assert.Equal(t, nil, os.Truncate(path, 200)) },
	} {
		a, last := largeValues(t, 12)
		head, files, err := a.StreamAt(last, nil)
		assert.Equal(t, nil, err)
		harm(a.Segments[len(a.Segments)-1].Path)

		err = SaveSnapshot(SnapshotPath(a.Dir, last), head, files)
		assert.T(t, isDamage(err), name, err)
		_, err = os.Stat(SnapshotPath(a.Dir, last))
		require.ErrorIs(t, err, os.ErrNotExist, name)
	}
}

func TestStreamSkipsSnapshotWithInvalidFile(t *testing.T) {
	a, last := largeValues(t, 12)
	want := streamedTree(t, a, last)
	head, err := a.Snapshots[1].Head()
	assert.Equal(t, nil, err)
	b := appendFrame(nil, place{}, kindHead, head)
	b = appendFrame(b, place{offset: int64(len(b))}, kindFile, &File{Path: "no path", Rev: 1})
	mustWrite(t, a.Snapshots[1].Path, appendFrame(b, place{offset: int64(len(b))}, kindFoot, &Foot{Files: 1}))

	assert.Equal(t, want.Files, streamedTree(t, a, last).Files)
}
