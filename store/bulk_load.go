package store

import (
	"errors"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store/internal/btree"
)

// bulkLoader builds a tree from the files of a snapshot. It collects the paths of each depth, and
// then builds the B-trees from the leaves up. Inserting each file, as the writer does, takes
// several times as long.
type bulkLoader struct {
	levels []level // levels[d-1] has the paths of d names
}

// level is the files and directories of one depth.
type level struct {
	versions []*version
	last     string // the path that was added last
	unsorted bool   // the versions are out of order, or a path was added twice
}

func (l *level) addVersion(v *version) {
	path := v.record().path()
	l.unsorted = l.unsorted || path <= l.last
	l.last = path
	if len(l.versions) == cap(l.versions) {
		// double the capacity; append grows in smaller steps
		l.versions = slices.Grow(l.versions, max(64, len(l.versions)))
	}
	l.versions = append(l.versions, v)
}

// sortVersions sorts by path, and returns an error if a path came twice. Usually nearly all
// versions are in order, and a stable sort is the fastest then.
func (l *level) sortVersions() error {
	if !l.unsorted {
		return nil
	}
	slices.SortStableFunc(l.versions, func(v, w *version) int {
		return strings.Compare(v.record().path(), w.record().path())
	})
	for i, v := range l.versions[1:] {
		switch before := l.versions[i]; {
		case v.record().path() != before.record().path():
		case v.kind() != before.kind():
			return snapshotError(v.record().path(), ErrNotDir)
		default:
			return snapshotError(v.record().path(), errTwice)
		}
	}
	return nil
}

var errTwice = errors.New("duplicate path")

// addFile checks and adds a file.
func (l *bulkLoader) addFile(f File) error {
	rec, err := f.toRecord()
	if err == nil {
		v := newVersion(f.Rev, rec)
		v.setOrigin(f.Created, f.Writes)
		l.addVersion(v)
	}
	return err
}

func (l *bulkLoader) addVersion(v *version) {
	v.idx = unhistoric
	d := nameCount(v.record().path())
	for len(l.levels) < d {
		l.levels = append(l.levels, level{})
	}
	l.levels[d-1].addVersion(v)
}

// build returns the tree, and assigns ids to its paths.
func (l *bulkLoader) build(ids *pathIDs) (tree, error) {
	t := newTree()
	paths := 0
	for d := len(l.levels); d > 0; d-- {
		b := &l.levels[d-1]
		if err := b.sortVersions(); err != nil {
			return t, err
		}
		if d > 1 {
			l.addDirs(b.versions)
		}
		paths += len(b.versions)
	}

	t.cache.growFor(paths)
	for i := range l.levels {
		t.levels = append(t.levels, t.buildLevel(l.levels[i].versions, ids))
	}

	t.format = formatIn(t.newestVersion(ctl.Format))
	return t, nil
}

// addDirs adds the parent directories of versions. These are sorted, so the entries of a directory
// are neighbours.
func (l *bulkLoader) addDirs(versions []*version) {
	last := ""
	for _, v := range versions {
		if dir := parentDir(v.record().path()); dir != last {
			l.addVersion(newVersion(v.seqn, makeRecord(kindDir, dir, nil, nil)))
			last = dir
		}
	}
}

// buildLevel builds the B-tree of one depth.
func (t *tree) buildLevel(versions []*version, ids *pathIDs) *btree.Node {
	return btree.Build(func(yield func(btree.Entry) bool) {
		for _, v := range versions {
			id := ids.takeID()
			t.files += v.fileDelta()
			t.addBytes(v.record().path(), v.weight(), v.seqn)
			t.versions.set(id, v, t.edit, t.edit)
			path := v.record().path()
			t.cache.storeID(path, id) // cheaper here than when the path is read
			if !yield(btree.Entry{Key: path, ID: id, Kind: v.entryKind()}) {
				return
			}
		}
	}, t.edit)
}
