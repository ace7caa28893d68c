package store

import (
	"slices"
	"sort"
)

// history is the list of kept changes, in order. Entry i is change number i since the store began. A
// history is a value: the writer works on its own copy and publishes it with the state. Published
// entries are never written again; the writer only fills entries and chunk pointers beyond their end.
type history struct {
	chunks []*chunk // chunks[0] begins with entry base*chunkSize
	base   int64
	first  int64 // entries [first, next) are kept
	next   int64
	tidied int64 // the tree still has the tombstones of the dropped entries [tidied, first)

	epoch *epoch // gives access to the entries that the writer adds after this history is published
	gaps  []Gap  // gaps are in ascending order, and none begins below the floor. The elements are never modified.

	renewals renewals // the latest renewals of sessions, which take no history entries

	// founded is the revision after which the cluster began, or 0 if that is unknown. While it equals
	// floor, the history has all changes of the cluster.
	founded int64

	// floor is the newest seqn whose changes were dropped. Reads work at seqns >= floor, and watches at
	// seqns > floor.
	floor  int64
	last   int64 // the seqn of the newest change; floor if none is kept
	events int   // the number of kept entries that change a file rather than a directory
	bytes  int64 // the sum of the kept entries' costs

	dropped int64 // the sum of the dropped entries' costs: see Kept
}

// emptyHistory returns a history without changes that begins after revision rev. The number of its first
// entry is from, rounded up to the start of a chunk.
func emptyHistory(from, rev int64) history {
	at := (from + chunkSize - 1) &^ (chunkSize - 1)
	return history{base: at >> chunkBits, first: at, next: at, tidied: at, floor: rev, last: rev}
}

// clone returns a history with the same changes, which a writer can extend independently of h. The copy
// has no renewals.
func (h history) clone() history {
	h.chunks, h.epoch, h.renewals = slices.Clone(h.chunks), nil, renewals{}
	if h.next%chunkSize != 0 {
		last := new(chunk)
		copy(last[:h.next%chunkSize], h.chunks[len(h.chunks)-1][:])
		h.chunks[len(h.chunks)-1] = last
	}
	return h
}

// chunkSize is small because memory is freed by the chunk. So the history stays
// close to its limit in bytes, with large values too.
const (
	chunkBits = 5
	chunkSize = 1 << chunkBits
)

type chunk [chunkSize]historyEntry

// historyEntry is one change in the history: the new version of a path, and the version that it replaced.
// So the replaced version remains readable even after its own entry was dropped.
type historyEntry struct {
	cur, old *version
	cost     uint32 // bytes that the history keeps alive for this entry
	event    bool   // the entry changes a file, not a directory, so watches report it
	dead     bool   // the change deletes the file or directory
	joined   bool   // the next entry has the same seqn; both are dropped together
}

// historyEntryCost is the memory of an entry without the bytes of its records: entry, version
// and the allocator's rounding.
const historyEntryCost = 96

// entry returns history entry number i. The entry may lie beyond the end of h, if the writer has added it
// since h was published, and h.epoch lists it.
func (h *history) entry(i int64) *historyEntry {
	if i >= h.next {
		return &h.epoch.chunks[h.epoch.chunkIndex(i)][i&(chunkSize-1)]
	}
	return &h.chunks[i>>chunkBits-h.base][i&(chunkSize-1)]
}

// add appends an entry for v, which replaces old. The seqn of v is h.last or higher.
func (h *history) add(v, old *version) {
	v.idx = h.next
	h.linkVersions(v, old.withoutRenewals())
	if h.next&(chunkSize-1) == 0 {
		c := new(chunk)
		h.chunks = append(h.chunks, c)
		h.epoch.chunks[h.epoch.chunkIndex(h.next)] = c
	}

	s := h.entry(v.idx)
	s.cur, s.old = v, old
	s.event = v.kind() == kindSet || v.kind() == kindDel
	s.dead = !v.isLiving()
	s.cost = historyEntryCost
	if old != nil {
		s.cost += uint32(len(old.record()))
	}
	if s.dead {
		s.cost += uint32(len(v.record()))
	}
	if h.next > h.first && h.last == v.seqn {
		h.entry(h.next - 1).joined = true
	}

	if s.event {
		h.events++
	}
	h.bytes += int64(s.cost)
	h.last = v.seqn
	h.next++
}

// dropOldest drops the entries of the oldest seqn. The tree keeps their tombstones until
// removeTombstones.
func (h *history) dropOldest() {
	for more := true; more; h.first++ {
		s := h.entry(h.first)
		h.bytes -= int64(s.cost)
		h.dropped += int64(s.cost)
		if s.event {
			h.events--
		}
		if more = s.joined; !more {
			h.floor = s.cur.seqn
		}
	}
}

// freeChunks frees the chunks whose entries are dropped, and whose tombstones have been removed. It has to
// copy the slice, because old views use it. Since the slice is long, this waits until 1/64 of the chunks
// are empty.
func (h *history) freeChunks() {
	n := int(h.tidied>>chunkBits - h.base)
	if n == 0 || n < len(h.chunks)/64 {
		return
	}
	h.chunks = append(make([]*chunk, 0, len(h.chunks)-n+len(h.chunks)/32+1), h.chunks[n:]...)
	h.base += int64(n)
}

// chunkSlack estimates the memory of the entries that only share a chunk with the history's first or last
// entry. It assumes that they are as large as the kept entries.
func (h *history) chunkSlack() int64 { return 2 * chunkSize * h.bytes / max(1, h.next-h.first) }

// firstEntryFrom returns the first kept entry whose seqn is at least seqn.
func (h *history) firstEntryFrom(seqn int64) int64 {
	if seqn > h.last {
		return h.next
	}
	n := sort.Search(int(h.next-h.first), func(i int) bool {
		return h.entry(h.first+int64(i)).cur.seqn >= seqn
	})
	return h.first + int64(n)
}

// lastChange returns the seqn of the newest change up to revision at, or the floor if that change
// is not kept.
func (h *history) lastChange(at int64) int64 {
	if at >= h.last {
		return h.last
	}
	if i := h.firstEntryFrom(at + 1); i > h.first {
		return h.entry(i - 1).cur.seqn
	}
	return h.floor
}
