package store

import (
	"sync/atomic"
	"unsafe"

	"github.com/ha/doozer/store/internal/btree"
)

// versions is an array of the newest version of each path, indexed by the path's id. It is a value
// that shares pages with other states. The writer changes the pages of the current epoch in place,
// and copies older ones. So most overwrites take a single store. Views that see a version which is
// too new for them correct this with asOf.
type versions struct {
	tops []*page[page[page[page[version]]]] // the top-level pages, each covering 1<<16 ids
}

type page[T any] struct {
	edit uint64 // the copy-on-write generation (tree.edit) that created the page
	at   [pageSize]atomic.Pointer[T]
}

const (
	pageBits = 4
	pageSize = 1 << pageBits
)

// get returns the version of a path's id, or nil. Any id is allowed.
func (a *versions) get(id uint32) *version {
	top := id >> (4 * pageBits)
	if int(top) >= len(a.tops) {
		return nil
	}
	return kidOf(kidOf(kidOf(kidOf(a.tops[top], id>>(3*pageBits)), id>>(2*pageBits)), id>>pageBits), id)
}

// idLimit returns a multiple of 64 that is above all ids.
func (a *versions) idLimit() int { return len(a.tops) << (4 * pageBits) }

func kidOf[T any](p *page[T], i uint32) *T {
	if p == nil {
		return nil
	}
	return p.at[i%pageSize].Load()
}

// set stores the version of an id; nil removes it. The arguments own and edit are copy-on-write
// generations. A page with page.edit >= own is changed in place. An older page is copied, and the copy
// gets page.edit = edit.
func (a *versions) set(id uint32, v *version, own, edit uint64) {
	top := int(id >> (4 * pageBits))
	for top >= len(a.tops) {
		a.tops = append(a.tops, nil)
	}
	p := a.tops[top]
	if p == nil || p.edit < own {
		p = p.clone(edit)
		a.tops[top] = p
	}
	q := ownKid(p, id>>(3*pageBits), own, edit)
	r := ownKid(q, id>>(2*pageBits), own, edit)
	s := ownKid(r, id>>pageBits, own, edit)
	s.at[id%pageSize].Store(v)
}

// ownKid returns page i of p, which the caller may then write to. It copies the page if necessary.
// The caller must be allowed to write to p.
func ownKid[T any](p *page[page[T]], i uint32, own, edit uint64) *page[T] {
	kid := p.at[i%pageSize].Load()
	if kid == nil || kid.edit < own {
		kid = kid.clone(edit)
		p.at[i%pageSize].Store(kid)
	}
	return kid
}

// clone returns a copy of p, or an empty page if p is nil.
func (p *page[T]) clone(edit uint64) *page[T] {
	c := &page[T]{edit: edit}
	if p != nil {
		for i := range p.at {
			c.at[i].Store(p.at[i].Load())
		}
	}
	return c
}

// version is the content of a path from seqn on, until the next version. Its fields are set before
// it is published, and never after.
type version struct {
	seqn int64
	idx  int64 // the version's entry in the history, or unhistoric if it came from a snapshot
	// created is the revision that created the file, or 0 if that is unknown. In a version of a directory
	// or of its removal, it instead holds the last revision at which a file at this path changed: see
	// lastAsFile.
	created int64
	begin   *byte // the first byte of the version's record
	// sizes packs two numbers: the length of the record in the lowest lengthBits bits, and the file's
	// number of writes in the other bits.
	sizes uint64

	// jump and depth let a chain of n versions be searched in O(log n) steps. Besides its predecessor,
	// which its entry holds, a version has a shortcut to an older version, jump entries before its own.
	// Every stride-th version is an anchor. An anchor's shortcut leads to an earlier anchor, as in a
	// skew-binary random-access list. The shortcut of any other version leads to the latest anchor, and
	// can be computed from the predecessor alone. Reading older versions, which are not in the
	// processor's caches, would cost a fifth of the write throughput.
	jump  uint32 // 0 if there is no shortcut
	depth uint32 // the version's position in its chain, or renewalDepth
}

// unhistoric stands in for the history entry number of a version that has no entry, such as one loaded
// from a snapshot.
const unhistoric = -1

// A version takes 48 bytes, because the length of its record and the number of writes share a word.
const (
	lengthBits = 22
	maxWrites  = 1<<(64-lengthBits) - 1
)

func newVersion(seqn int64, r record) *version {
	return &version{seqn: seqn, begin: unsafe.SliceData(r), sizes: uint64(len(r))}
}

func (v *version) record() record { return unsafe.Slice(v.begin, v.sizes&(1<<lengthBits-1)) }

// writes returns how often the file was set since its creation, or 0 if that is unknown.
func (v *version) writes() int64 { return int64(v.sizes >> lengthBits) }

// setOrigin sets the revision that created the file, and the number of writes since. It must be called
// before any reader can see v.
func (v *version) setOrigin(created, writes int64) {
	v.created = created
	v.sizes = v.sizes&(1<<lengthBits-1) | uint64(writes)<<lengthBits
}

// follow derives v's creation revision and count of writes from old, the version that v replaces. Both
// stay unknown for a file that was created before format 1, because trees of format 0 were copied and
// stored without them.
func (v *version) follow(old *version) {
	switch {
	case !old.isFile():
		v.setOrigin(v.seqn, 1)
	case old.created > 0:
		v.setOrigin(old.created, min(old.writes()+1, maxWrites))
	}
}

// lastAsFile returns the latest revision, up to that of v, at which a file at v's path was set or
// deleted. The path may have become a directory since. It returns 0 if the kept history had no such
// change.
func (v *version) lastAsFile() int64 {
	switch {
	case v == nil:
		return 0
	case v.isFile(), v.kind() == kindDel:
		return v.seqn
	}
	return v.created
}

// stride is the distance between the versions of a path that serve as targets of shortcuts
// (version.jump). A path with fewer versions has no shortcuts, since following its chain is quicker.
const stride = 16

// kind returns the kind of the record, or kindGone if v is nil.
func (v *version) kind() byte {
	if v == nil {
		return kindGone
	}
	return *v.begin &^ kindBits
}

func (v *version) isFile() bool   { return v.kind() == kindSet }
func (v *version) isDir() bool    { return v.kind() == kindDir }
func (v *version) isLiving() bool { return v.isFile() || v.isDir() }

// entryKind returns what the path's entry in the B-tree is while v is the newest version.
func (v *version) entryKind() btree.Kind {
	switch v.kind() {
	case kindSet:
		return btree.File
	case kindDir:
		return btree.Dir
	}
	return btree.Gone
}

// fileDelta returns the change in the number of files, if v created or deleted something: 1, -1, or
// 0 for directories.
func (v *version) fileDelta() int {
	switch v.kind() {
	case kindSet:
		return 1
	case kindDel:
		return -1
	}
	return 0
}

// EntryWeight is the number of bytes that each file or directory adds to the tree's size, in addition to
// the bytes of its path and value. It is close to the memory that the store needs for it.
const EntryWeight = 150

// freeFields is how many bytes of a file's metadata EntryWeight covers. The time, the longest author and a
// tag fit, so only long notes and reasons exceed it.
const freeFields = 128

// WeightOf returns the bytes that a file or directory adds to the size of the tree, and to quotas. fields is
// the metadata of a file.
func WeightOf(path string, value, fields []byte) int64 {
	return int64(EntryWeight + len(path) + len(value) + max(len(fields)-freeFields, 0))
}

// weight returns WeightOf for v, or 0 unless v is a file or directory.
func (v *version) weight() int64 {
	if !v.isLiving() {
		return 0
	}
	r := v.record()
	path, value, _ := r.split()
	if len(r)-len(path)-len(value) <= freeFields {
		return WeightOf(path, value, nil)
	}
	return WeightOf(path, value, r.fields())
}

// asOf returns the version in v's chain that was current at revision at, or nil. The revision must
// not be below the floor.
func (h *history) asOf(v *version, at int64) *version {
	for v != nil && v.seqn > at {
		if r := v.asRenewal(); r != nil {
			v = h.renewals.versionBefore(r, at)
		} else if j := h.jumpTarget(v); j.seqn > at && j != v {
			v = j
		} else {
			v = h.entry(v.idx).old
		}
	}
	return v
}

// oldestFrom returns the oldest version in v's chain whose entry is i or later. v's own entry must be i or
// later.
func (h *history) oldestFrom(v *version, i int64) *version {
	for {
		next := h.jumpTarget(v)
		if next == v || next.idx < i {
			next = h.entry(v.idx).old
		}
		if next == nil || next.idx < i {
			return v
		}
		v = next
	}
}

// jumpTarget returns the version that v.jump leads to, or v itself if there is none in the kept
// history.
func (h *history) jumpTarget(v *version) *version {
	if i := v.idx - int64(v.jump); v.jump != 0 && i >= h.first {
		return h.entry(i).cur
	}
	return v
}

// linkVersions sets the depth and the jump of v, which replaces old. The caller has set v.idx.
func (h *history) linkVersions(v, old *version) {
	if old == nil || old.idx < h.first {
		return
	}
	if v.depth = (old.depth + 1) % renewalDepth; v.depth < stride {
		return
	}
	if v.depth%stride != 0 {
		v.jump = uint32(v.idx - old.idx)
		if old.depth%stride != 0 {
			v.jump += old.jump
		}
		return
	}

	last := h.jumpTarget(old)
	a := h.jumpTarget(last)
	b := h.jumpTarget(a)
	to := last
	if last.depth-a.depth == a.depth-b.depth {
		to = b
	}
	v.jump = uint32(v.idx - to.idx)
}

// pathIDs assigns ids to paths. Only the writer uses it. An id is free again when its path leaves
// the tree.
type pathIDs struct {
	next uint32
	free []uint32
}

func (p *pathIDs) takeID() uint32 {
	if last := len(p.free) - 1; last >= 0 {
		id := p.free[last]
		p.free = p.free[:last]
		return id
	}
	p.next++
	return p.next - 1
}

func (p *pathIDs) freeID(id uint32) { p.free = append(p.free, id) }

// countUsed returns the number of ids in use.
func (p *pathIDs) countUsed() int { return int(p.next) - len(p.free) }

// epoch is a part of the history during which the writer overwrites versions in place, in pages
// that the views of this epoch see. Such a view may find a version that is newer than itself. It
// then goes back through the entries since, which the epoch lists. A view keeps the entries of its
// epoch in memory, so an epoch ends when its first entry is dropped. This way a view that is held
// for long keeps at most one history beyond its own.
type epoch struct {
	start int64 // the number of the epoch's first history entry
	// chunks holds the epoch's history chunks, beginning with number start>>chunkBits. Each element is
	// set before readers can see the versions in it.
	chunks []*chunk
}

// maxEpoch is the maximum number of history chunks in one epoch.
const maxEpoch = 1 << 15

// renewEpoch begins a new epoch, a run of history entries during which the writer overwrites versions in
// place. It does nothing while the current epoch has room, and its first entry is still kept. In a new
// epoch, the writer has to copy each older page before changing it.
func (w *writer) renewEpoch() {
	h := &w.hist
	if e := h.epoch; e != nil && h.first <= e.start && e.chunkIndex(h.next) < len(e.chunks) {
		return
	}

	e := &epoch{start: h.next, chunks: make([]*chunk, min(w.cfg.History/chunkSize+64, maxEpoch))}
	if h.next%chunkSize != 0 {
		e.chunks[0] = h.chunks[len(h.chunks)-1]
	}
	h.epoch = e
	w.tree.edit++
	w.tree.epoch = w.tree.edit
}

// chunkIndex returns the index in e.chunks of the chunk with entry i.
func (e *epoch) chunkIndex(i int64) int { return int(i>>chunkBits - e.start>>chunkBits) }
