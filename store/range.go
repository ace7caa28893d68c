package store

import (
	"iter"
	"math"
	"math/bits"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/store/internal/btree"
)

// Range selects the files below the directory Dir, at any depth. From and To restrict it to the entries
// of Dir whose name n has From <= n < To, and to everything below those entries. An empty To means no
// upper limit. No range includes the files below /ctl.
type Range struct{ Dir, From, To string }

// Contains reports whether a file is in the range.
func (r Range) Contains(path string) bool {
	return isBelow(path, r.Dir) && !ctl.Contains(path) && r.hasNameOf(path)
}

// hasNameOf reports whether a path below r.Dir is at or below one of the names of the range.
func (r Range) hasNameOf(path string) bool {
	name, _, _ := strings.Cut(path[len(strings.TrimSuffix(r.Dir, "/"))+1:], "/")
	return r.hasName(name)
}

func (r Range) hasName(name string) bool { return name >= r.From && (r.To == "" || name < r.To) }

// commonStart returns the longest text with which all names of the range begin.
func (r Range) commonStart() string {
	shared := commonLen(r.From, r.To)
	for n := len(r.From); n > 0 && r.To != ""; n-- {
		next := r.From[n-1] + 1
		if next == '/' { // no name contains a slash
			next++
		}
		// The names that begin with From[:n] end at From[:n-1]+next. To differs from that at one byte.
		at, end := n-1, next
		if shared < at {
			at, end = shared, r.From[shared]
		}
		if next > 0 && r.To[at:] <= string([]byte{end}) {
			return r.From[:n]
		}
	}
	return ""
}

// check returns an error if a mutation of that format cannot have the range.
func (r Range) check(format int) error {
	for _, name := range []string{r.From, r.To} {
		if name != "" && (len(name) >= MaxPath || strings.Contains(name, "/") || !isPath("/"+name, format)) {
			return ErrBadPath
		}
	}
	if ctl.Contains(r.Dir) {
		return ErrBadStep
	}
	return nil
}

// newest returns a view of the tree that the writer changes. It is valid until the next change.
func (w *writer) newest() View {
	return View{st: &state{tree: w.tree, hist: w.hist}, at: math.MaxInt64}
}

// eachFile yields the files of a range with their ids, in the order of a walk.
func (t *tree) eachFile(r Range, yield func(path string, id uint32)) {
	prefix := dirPrefix(r.Dir)
	var c btree.Cursor
	for c.Seek(t.levelRoot(nameCount(r.Dir)+1), prefix+r.From); c.SkipToLiving(); c.Next() {
		work.Count(work.Visit)
		path, id := c.Entry()
		switch {
		case !strings.HasPrefix(path, prefix) || !r.hasName(path[len(prefix):]):
			return
		case path == ctl.Dir:
		case c.Kind() == btree.File:
			yield(path, id)
		default:
			t.eachFile(Range{Dir: path}, yield)
		}
	}
}

// holdsForAll reports whether a condition holds for each file of a range. It tests the files in any
// order. The view must be the newest one.
func (v View) holdsForAll(r Range, condition func(f *version) bool) bool {
	tree := &v.st.tree
	ids := tree.fileIDs(r)
	if words := tree.versions.idLimit() / 64; v.countFiles(r) >= words {
		ids = sortIDs(ids, words)
	}

	var lot [64]*version
	n := 0
	for id := range ids {
		lot[n] = tree.versions.get(id)
		if n++; n < len(lot) {
			continue
		}
		if !v.holdsForEach(lot[:], condition) {
			return false
		}
		n = 0
	}
	return v.holdsForEach(lot[:n], condition)
}

// holdsForEach reports whether condition holds for each of files, which must be newest versions. The
// first loop also prefetches them into the processor's caches, as batch.warmCaches does.
func (v View) holdsForEach(files []*version, condition func(f *version) bool) bool {
	for _, f := range files {
		if f.seqn > v.at {
			panic("store: a range in an old view")
		}
	}

	for _, f := range files {
		if !condition(f) {
			return false
		}
	}
	return true
}

// fileIDs yields the ids of the files in a range. It reads one depth after the other, as the tree
// keeps them, so many directories take hardly longer than one with as many files.
func (t *tree) fileIDs(r Range) iter.Seq[uint32] {
	return func(yield func(id uint32) bool) {
		files := t.regionOf(r)
		_, levels := t.countLevels(files)
		for _, level := range levels {
			for _, s := range files.spans {
				if !level.EachFileBetween(s.from, s.to, yield) {
					return
				}
			}
		}
	}
}

// sortIDs yields ids below 64*words in ascending order. That is the order of their versions in
// memory, at least of the pointers to them. In the order of paths, each file of a large range would
// miss the processor's caches twice.
func sortIDs(ids iter.Seq[uint32], words int) iter.Seq[uint32] {
	set := make([]uint64, words)
	ids(func(id uint32) bool {
		set[id/64] |= 1 << (id % 64)
		return true
	})

	return func(yield func(id uint32) bool) {
		for i, word := range set {
			for ; word != 0; word &= word - 1 {
				if !yield(uint32(64*i + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

// countFiles returns the number of files in a range. It takes O(log n) steps, and the view must be
// the newest one.
func (v View) countFiles(r Range) int {
	return v.st.tree.countIn(v.st.tree.regionOf(r)).Files
}

// selects reports whether path matches s.Glob, and lies within s.From and s.To.
func (s *Search) selects(path string) bool {
	return s.Glob.Match(path) && Range{s.Glob.Dir(), s.From, s.To}.hasNameOf(path)
}

// hasNewer reports whether a file in the range has a revision above rev. It searches either the changes
// since rev or the files of the range, whichever are fewer. The result does not depend on how much
// history there is. The view must be the newest one.
func (v View) hasNewer(r Range, rev int64) bool {
	h := &v.st.hist
	if rev >= h.last {
		return false
	}
	if rev >= h.floor {
		if i := h.firstEntryFrom(rev + 1); h.next-i <= int64(v.countFiles(r)) {
			return v.hasChangesFrom(r, i)
		}
	}
	return !v.holdsForAll(r, func(f *version) bool { return f.seqn <= rev })
}

// hasChangesFrom reports whether a file in the range was set by a change from history entry i on, and
// still exists.
func (v View) hasChangesFrom(r Range, i int64) bool {
	for ; i < v.st.hist.next; i++ {
		work.Count(work.Visit)
		s := v.st.hist.entry(i)
		if !s.event || s.dead {
			continue
		}
		if path := s.cur.record().path(); r.Contains(path) && v.st.tree.newestVersion(path).isFile() {
			return true
		}
	}
	return false
}

// usualDepth is the depth up to which new directories cost nothing extra.
const usualDepth = 8

// ExtraCost returns what applying a mutation costs in addition to its length, in bytes. That is
// EntryWeight for each step above MaxStepsOfFormat0, and the size of the new directories of deep paths.
// RangeCost has the cost of its ranges.
func (s *Store) ExtraCost(mutation []byte) (cost int) {
	v, steps := s.View(), 0
	_ = eachStep(mutation, func(o op, _ []byte) error {
		if steps++; steps > MaxStepsOfFormat0 {
			cost += EntryWeight
		}
		if deep := nameCount(o.path) - usualDepth; deep > 0 && o.rec.kind() == kindSet && !v.versionOf(parentDir(o.path)).isDir() {
			cost += deep * (EntryWeight + len(o.path))
		}
		return nil
	})
	return cost
}

// rangeFile is a file that a range deletion has found.
type rangeFile struct {
	path string
	id   uint32
}

// deleteRange deletes the files of a range at seqn, and returns their directories, each of them
// once.
func (w *writer) deleteRange(seqn int64, r Range, fields []byte) (dirs []string) {
	// Collect the files first, because the tree must not change while it is searched.
	files := make([]rangeFile, 0, w.newest().countFiles(r))
	w.tree.eachFile(r, func(path string, id uint32) { files = append(files, rangeFile{path, id}) })

	var around []string // the directories in dirs that contain the present file
	for len(files) > 0 {
		path := files[0].path
		dir := parentDir(path)
		if n := countSiblings(files, dir); n > 0 {
			w.deleteSiblings(seqn, files[:n], fields)
			files = files[n:]
			continue
		}
		files = files[1:]
		_ = w.applyOp(seqn, op{makeRecord(kindDel, path, fields, nil), path, Clobber}) // cannot fail for a file
		for len(around) > 0 && !isBelow(path, around[len(around)-1]) {
			around = around[:len(around)-1]
		}
		if len(around) == 0 || around[len(around)-1] != dir {
			around, dirs = append(around, dir), append(dirs, dir)
		}
	}
	return dirs
}

// maxSiblings is the most files that one call of deleteSiblings deletes. Their tombstones share their
// allocations, which are freed only when none of them is needed. With a higher limit, one tombstone that
// is still needed would keep more memory alive.
const maxSiblings = 16

// countSiblings returns how many files at the start of the list are in dir and are followed by another
// file in dir, at most maxSiblings. Deleting those files cannot leave dir empty.
func countSiblings(files []rangeFile, dir string) (n int) {
	for n < min(maxSiblings, len(files)-1) && parentDir(files[n+1].path) == dir {
		n++
	}
	return n
}

// deleteSiblings deletes files of one directory, which must not become empty. The effect is that of
// deleting them one by one. Each loop handles all the files, so that the processor loads their data in
// parallel, as in batch.warmCaches.
func (w *writer) deleteSiblings(seqn int64, files []rangeFile, fields []byte) {
	var old [maxSiblings]*version
	size, freed := 0, int64(0)
	for i, f := range files {
		old[i] = w.tree.versions.get(f.id)
		size += recordSize(f.path, fields, nil)
	}
	for i := range files {
		freed += old[i].weight()
	}

	versions, records := make([]version, len(files)), make([]byte, 0, size)
	for i, f := range files {
		begin := len(records)
		records = appendRecord(records, kindDel, f.path, fields, nil)
		versions[i] = *newVersion(seqn, record(records[begin:]))
	}

	for i, f := range files {
		w.renewEpoch()
		w.hist.add(&versions[i], old[i]) // update the history before the tree: see putVersion
		w.tree.versions.set(f.id, &versions[i], w.tree.epoch, w.tree.edit)
	}
	w.tree.markDeleted(seqn, files[0].path, len(files))
	w.tree.files -= len(files)
	w.tree.addBytes(files[0].path, -freed, seqn) // siblings all fall under the same quotas
}

// deleteLinks deletes the links of the files that were deleted at seqn in a range: see
// cascadeDelete.
func (w *writer) deleteLinks(seqn int64, r Range) {
	var links []string
	w.tree.eachFile(Range{ctl.Links + strings.TrimSuffix(r.Dir, "/"), r.From, r.To}, func(link string, _ uint32) {
		if f := w.tree.newestVersion(link[len(ctl.Links):]); f.kind() == kindDel && f.seqn == seqn {
			links = append(links, link)
		}
	})
	for _, link := range links {
		w.cascadeChange(seqn, kindDel, link)
	}
}
