package journal

import (
	"bytes"
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// TestSuccessorWithoutSnapshot: a record can have the first tree of a cluster that continues the
// journal's.
func TestSuccessorWithoutSnapshot(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{Quick: true})
	put(t, j, 1, 3, 1)
	at := revision(3)
	for i, path := range []string{"/ctl/id", "/ctl/node/A/addr"} { // the second one does not come back
		assert.Equal(t, nil,
			j.Append(&Record{Rev: at + int64(i), Changes: []*Change{{Path: path, Value: []byte("ID")}}}))
	}
	assert.Equal(t, nil, j.Commit())
	saveWithCtl := func(rev int64) { // a snapshot whose files below /ctl are replaced, too
		files := model(2)
		files["/ctl/id"] = store.File{Path: "/ctl/id", Value: []byte("ID"), Rev: at}
		files["/ctl/node/A/addr"] = store.File{Path: "/ctl/node/A/addr", Value: []byte("ID"), Rev: at + 1}
		var list []store.File
		for _, f := range files {
			list = append(list, f)
		}
		assert.Equal(t, nil, SaveSnapshot(SnapshotPath(dir, rev), &Head{Cluster: "local", Id: "ID", Rev: rev, Time: 1},
			filesOf(list...)))
	}
	first := &Record{Rev: at + 1000, Time: 5, Id: "ID2", Changes: []*Change{
		{Path: "/ctl/id", Value: []byte("ID2"), Rev: at + 900},
		{Path: "/ctl/node/B/addr", Value: []byte("b"), Rev: at + 1000},
	}}
	assert.Equal(t, nil, j.Append(first))
	assert.Equal(t, nil, j.Commit())

	want := model(2)
	want["/ctl/id"] = store.File{Path: "/ctl/id", Value: []byte("ID2"), Rev: at + 900}
	want["/ctl/node/B/addr"] = store.File{Path: "/ctl/node/B/addr", Value: []byte("b"), Rev: at + 1000}
	check := func() {
		t.Helper()
		l, err := LoadLatest(dir)
		assert.Equal(t, nil, err)
		sameTree(t, want, treeOf(l))
		assert.Equal(t, "ID2", l.Head.Id)
		a, err := Read(dir)
		assert.Equal(t, nil, err)
		tree, err := a.At(l.Head.Rev, nil)
		assert.Equal(t, nil, err)
		sameTree(t, want, tree)
		assert.Equal(t, "ID2", tree.Head.Id)
		n, all := harms(t, dir)
		assert.Equal(t, 0, n, all)
	}
	check()
	saveWithCtl(at + 1)
	check()

	assert.Equal(t, nil, j.Close())
	j = open(t, dir, Config{Quick: true})
	defer j.Close()
	_, id := j.Cluster()
	assert.Equal(t, "ID2", id)
	assert.Equal(t, at+1000, j.Rev())
	last := &Record{Rev: at + 1001, Time: 6, Changes: []*Change{{Path: "/new", Value: []byte("n")}}}
	assert.Equal(t, nil, j.Append(last))
	assert.Equal(t, nil, j.Commit())
	want["/new"] = store.File{Path: "/new", Value: []byte("n"), Rev: at + 1001}
	check()
	a, err := Read(dir)
	assert.Equal(t, nil, err)
	assert.Equal(t, "ID2", a.LatestID())
	var versions []uint32
	for i := range a.Segments {
		h, err := a.Segments[i].Head()
		assert.Equal(t, nil, err)
		versions = append(versions, h.Version)
	}
	// older programs refuse the second one
	assert.Equal(t, []uint32{formatVersion, successorVersion, formatVersion}, versions)
}

// TestQuickOpen: only the ends of a snapshot count.
func TestQuickOpen(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{})
	put(t, j, 1, 3, 1)
	assert.Equal(t, nil, j.Close())
	path := SnapshotPath(dir, begin)
	whole := mustRead(t, path)
	for name, c := range map[string]struct {
		content []byte
		rev     int64
	}{
		"whole":            {whole, revision(2)},
		"a longer end":     {append(whole[:len(whole):len(whole)], 0), 0},
		"cut off":          {whole[:len(whole)-1], 0},
		"without its foot": {whole[:len(whole)-headerLen-2], 0},
		"the head alone":   {whole[:headerLen+4], 0},
		"empty":            {nil, 0},
	} {
		mustWrite(t, path, c.content)
		j := open(t, dir, Config{Quick: true})
		assert.Equal(t, c.rev, j.Rev(), name)
		assert.Equal(t, nil, j.Close())
	}

	mustWrite(t, path, whole)
	flip(t, path, bytes.Index(whole, []byte("/old")))
	j = open(t, dir, Config{Quick: true})
	defer j.Close()
	assert.Equal(t, revision(2), j.Rev())
	_, err := LoadLatest(dir)
	assert.T(t, errors.Is(err, ErrLost), err)
}
