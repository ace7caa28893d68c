package store

import (
	"slices"
	"strings"

	"github.com/ha/doozer/store/internal/btree"
)

// tree is the newest version of every path, including the tombstones of the kept history. One
// B-tree for each depth maps the paths to ids, and an array maps the ids to versions. A tree is a
// value: the writer edits its own copy, in place where it owns the nodes, and publishes it with the
// state.
type tree struct {
	levels   []*btree.Node // levels[d-1]: the paths of d names
	versions versions
	edit     uint64 // the writer's copy-on-write generation; published nodes have a lower one
	// epoch is the value of edit when the current epoch began. The writer overwrites versions in place in
	// the pages that were created since then.
	epoch  uint64
	cache  *pathCache
	files  int
	bytes  int64 // the sum of the weights of all files and directories
	quotas quotas
	format int // the number in ctl.Format

	overhead int64 // the part of bytes for which isOverhead is true
	past     pastSizes
}

func newTree() tree { return tree{cache: newPathCache()} }

// beginEdit returns a copy of t that starts a new copy-on-write generation, so changes to the copy leave
// t as it is.
func (t tree) beginEdit() tree {
	t.levels = slices.Clone(t.levels)
	t.versions.tops = slices.Clone(t.versions.tops)
	t.quotas.all = slices.Clone(t.quotas.all)
	t.edit++
	return t
}

// levelRoot returns the root of the B-tree for paths of depth d, or nil if there are none.
func (t *tree) levelRoot(d int) *btree.Node {
	if d < 1 || d > len(t.levels) {
		return nil
	}
	return t.levels[d-1]
}

// newestVersion returns the newest version of a path, or nil. "/" and invalid paths have none.
func (t *tree) newestVersion(path string) *version {
	_, v := t.findPath(path)
	return v
}

// findPath returns the id and the newest version of a path, or nil.
func (t *tree) findPath(path string) (id uint32, v *version) {
	if id, v = t.cache.findVersion(path, &t.versions); v != nil {
		return id, v
	}
	var s btree.Cursor
	return t.searchPath(&s, path)
}

// searchPath looks up a path in the B-tree, bypassing the cache, and returns its id and newest version.
// It moves s to the path, or to where the path would be.
func (t *tree) searchPath(s *btree.Cursor, path string) (id uint32, v *version) {
	if s.Seek(t.levelRoot(nameCount(path)), path); !s.Found {
		return 0, nil
	}
	_, id = s.Entry()
	t.cache.storeID(path, id)
	return id, t.versions.get(id)
}

// pathID returns the id of path and its newest version. A new path gets an id, and a B-tree entry for
// its first version, next.
func (t *tree) pathID(path string, next *version, ids *pathIDs) (id uint32, v *version) {
	if id, v = t.cache.findVersion(path, &t.versions); v != nil {
		return id, v
	}
	var s btree.Cursor
	if id, v = t.searchPath(&s, path); v == nil {
		id = ids.takeID()
		d := nameCount(path)
		for len(t.levels) < d {
			t.levels = append(t.levels, nil)
		}
		// The key is a copy, so that it does not keep the first mutation of the path in memory.
		t.levels[d-1] = s.Insert(strings.Clone(path), id, next.entryKind(), next.seqn, t.edit)
		t.cache.growFor(ids.countUsed())
		t.cache.storeID(path, id)
	}
	return id, v
}

// setVersion replaces old by v, as the version of path with that id. The B-tree changes only if
// something appears or disappears at the path. The page of a new id is copied even within an epoch:
// for the views of this epoch, the id is free or belongs to another path.
func (t *tree) setVersion(path string, id uint32, old, v *version) {
	own := t.epoch
	switch {
	case old == nil:
		own = t.edit
		t.files += v.fileDelta()
	case old.entryKind() != v.entryKind():
		t.files += v.fileDelta()
		var s btree.Cursor
		d := nameCount(path)
		s.Seek(t.levels[d-1], path)
		t.levels[d-1] = s.SetKind(v.entryKind(), v.seqn, t.edit)
	}
	t.versions.set(id, v, own, t.edit)
	t.addBytes(path, v.weight()-old.weight(), v.seqn)
}

// addBytes adds the change of a path's weight at seqn to the totals.
func (t *tree) addBytes(path string, more, seqn int64) {
	t.bytes += more
	t.past.noteGrowth(more, seqn)
	if isOverhead(path) {
		t.overhead += more
	}
	t.quotas.addBytes(path, more, seqn)
}

// markDeleted marks n consecutive files as deleted at seqn in the B-tree, starting at the path first.
func (t *tree) markDeleted(seqn int64, first string, n int) {
	d := nameCount(first)
	var s btree.Cursor
	for s.Seek(t.levels[d-1], first); n > 0; s.SkipToLiving() {
		var done int
		t.levels[d-1], done = s.RemoveFiles(n, seqn, t.edit)
		n -= done
	}
}

// removeTombstone removes a deleted path from the tree, once no kept revision needs it. v is the path's
// tombstone. If the path has a newer version than v, it stays.
func (t *tree) removeTombstone(v *version, ids *pathIDs) {
	path := v.record().path()
	id, newest := t.findPath(path)
	if newest != v {
		return
	}

	var s btree.Cursor
	d := nameCount(path)
	s.Seek(t.levels[d-1], path)
	t.levels[d-1] = s.Remove(t.edit)
	for n := len(t.levels); n > 0 && t.levels[n-1] == nil; n-- {
		t.levels = t.levels[:n-1]
	}
	t.versions.set(id, nil, t.edit, t.edit) // copies the page, since views of this epoch may need the tombstone
	ids.freeID(id)
}

// entryRange returns the position of a directory's living entries among those of their depth: n
// entries from number first on.
func (t *tree) entryRange(dir string) (level *btree.Node, first, n int) {
	level = t.levelRoot(nameCount(dir) + 1)
	if dir == "/" {
		return level, 0, level.Count().Living
	}
	first = level.CountBefore(dir + "/").Living
	return level, first, level.CountBefore(dir+"0").Living - first // "0" is the byte that follows "/"
}
