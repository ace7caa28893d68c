package consensus

import "sort"

// appliedLog stores the latest applied mutations, for nodes that are behind. It has all mutations
// above floor. Every other seqn between floor and the applied one is a nop. It is limited in bytes
// and in seqns. It may be long, so it grows and shrinks in chunks, and entries are not moved.
type appliedLog struct {
	floor    int64 // nothing is stored at or below this seqn
	chunks   []*appliedChunk
	head     int // the entries are at [head, next), counted from the first one of chunks[0]
	next     int
	bytes    int64
	added    int64 // the total size of all entries ever added
	maxBytes int64
	maxSeqns int64
}

const appliedChunkSize = 512

type appliedChunk struct {
	entries [appliedChunkSize]Entry
	offsets [appliedChunkSize]int64 // the value of appliedLog.added before each entry was added
}

// entryBytes is about the memory of an entry, without its value.
const entryBytes = 32

func (k *appliedLog) at(i int) *Entry {
	return &k.chunks[i/appliedChunkSize].entries[i%appliedChunkSize]
}

// bytesIn returns the bytes of the stored mutations in [lo, hi).
func (k *appliedLog) bytesIn(lo, hi int64) int64 { return k.offsetOf(hi) - k.offsetOf(lo) }

func (k *appliedLog) offsetOf(s int64) int64 {
	if i := k.firstFrom(s); i < k.next {
		return k.chunks[i/appliedChunkSize].offsets[i%appliedChunkSize]
	}
	return k.added
}

func (k *appliedLog) add(e Entry) {
	if k.next == len(k.chunks)*appliedChunkSize {
		k.chunks = append(k.chunks, new(appliedChunk))
	}
	*k.at(k.next) = e
	k.chunks[k.next/appliedChunkSize].offsets[k.next%appliedChunkSize] = k.added
	k.next++
	size := int64(len(e.Value)) + entryBytes
	k.bytes += size
	k.added += size
}

// trim drops the oldest entries until the log is within its limits.
func (k *appliedLog) trim(applied int64) {
	k.raiseFloor(applied - k.maxSeqns)
	for k.bytes > k.maxBytes && k.head < k.next {
		k.raiseFloor(k.at(k.head).Seqn)
	}
}

// raiseFloor drops the entries at and below s.
func (k *appliedLog) raiseFloor(s int64) {
	k.floor = max(k.floor, s)
	for k.head < k.next && k.at(k.head).Seqn <= k.floor {
		e := k.at(k.head)
		k.bytes -= int64(len(e.Value)) + entryBytes
		*e = Entry{}
		k.head++
	}
	if n := k.head / appliedChunkSize; n > 0 {
		clear(k.chunks[:n])
		k.chunks = k.chunks[n:]
		k.head -= n * appliedChunkSize
		k.next -= n * appliedChunkSize
	}
}

// endsWith reports whether there is a mutation at s. It searches backwards from the end.
func (k *appliedLog) endsWith(s int64) bool {
	i := k.next - 1
	for i >= k.head && k.at(i).Seqn > s {
		i--
	}
	return i >= k.head && k.at(i).Seqn == s
}

// firstFrom returns the index of the first mutation at or above s, which must be above the floor.
func (k *appliedLog) firstFrom(s int64) int {
	return k.head + sort.Search(k.next-k.head, func(i int) bool { return k.at(k.head+i).Seqn >= s })
}

// reset drops all entries, as after a snapshot at seqn applied.
func (k *appliedLog) reset(applied int64) {
	*k = appliedLog{floor: applied, maxBytes: k.maxBytes, maxSeqns: k.maxSeqns}
}

// Log returns the mutations that were applied from seqn lo on, in order: at least one if there are any,
// and about as many as fit into the given bytes. All other seqns up to to are nops. ok is false if some
// of the entries are no longer stored. The caller may modify the slice, but not the values.
func (m *Machine) Log(lo, bytes int64) (entries []Entry, to int64, ok bool) {
	if lo <= m.log.floor {
		return nil, 0, false
	}
	for i := m.log.firstFrom(lo); i < m.log.next; i++ {
		e := *m.log.at(i)
		entries = append(entries, e)
		if bytes -= int64(len(e.Value)) + entryBytes; bytes <= 0 {
			return entries, e.Seqn, true
		}
	}
	return entries, m.applied, true
}
