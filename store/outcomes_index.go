package store

import (
	"hash/maphash"
	"sync/atomic"
)

// outcomeIndex is a hash table of the rows of outcomes. Each bucket is a chain from its newest row to
// its oldest one. The oldest rows leave the table first, so none is ever removed from a chain: a search
// stops at the table's first row. A Go map takes five times the memory under such a turnover.
//
// Readers share the index with the writer, so it can have rows that their states lack.
type outcomeIndex struct {
	seed maphash.Seed // random, so that no user can choose keys that collide
	// newest has a word for each bucket. The low filterBits bits are the bucket's Bloom filter, and the
	// other bits are the number of its newest row plus 1.
	newest []atomic.Int64
	// older is a ring indexed by row number. It holds the number, plus 1, of the next older row in the
	// same bucket.
	older []atomic.Int64
}

// growIndex replaces the index by one with room for twice the rows.
func (t *outcomes) growIndex() {
	size := max(outcomesPerChunk, 2*len(t.index.older))
	t.index = outcomeIndex{maphash.MakeSeed(), make([]atomic.Int64, size), make([]atomic.Int64, size)}
	for n := t.first; n < t.next; n++ {
		t.indexRow(n)
	}
}

// filterBits is the size of a bucket's Bloom filter. Nearly all keys are new, and the filter shows
// that without a cache miss for each row of the chain.
const filterBits = 16

// bucket returns the bucket of a key, and the key's bit in its filter.
func (x *outcomeIndex) bucket(key WriteKey) (bucket *atomic.Int64, bit int64) {
	hash := maphash.Comparable(x.seed, key)
	return &x.newest[hash/filterBits&uint64(len(x.newest)-1)], 1 << (hash % filterBits)
}

func (x *outcomeIndex) link(n int64) *atomic.Int64 { return &x.older[n&int64(len(x.older)-1)] }

// indexRow adds row n to the index. Rows must be added from oldest to newest.
func (t *outcomes) indexRow(n int64) {
	bucket, filter := t.index.bucket(t.row(n).key)
	chain := bucket.Load()
	if chain>>filterBits > t.first { // keep the old filter bits only if the bucket still has a row
		filter |= chain & (1<<filterBits - 1)
	}
	t.index.link(n).Store(chain >> filterBits)
	bucket.Store((n+1)<<filterBits | filter)
}

// warmIndex loads the buckets of a batch into the processor's caches, as batch.warmCaches does.
func (t *outcomes) warmIndex(entries []Entry) {
	for _, e := range entries {
		if t.first < t.next && hasID(e.Mutation) {
			bucket, _ := t.index.bucket(WriteKey(e.Mutation[idKeyAt:]))
			bucket.Load()
		}
	}
}

// find returns the row with a key, or nil. A reader can miss a row that the writer has dropped.
func (t *outcomes) find(key WriteKey) *outcome {
	if t.first == t.next {
		return nil
	}
	bucket, bit := t.index.bucket(key)
	chain := bucket.Load()
	if chain&bit == 0 {
		return nil
	}
	for n := chain>>filterBits - 1; n >= t.first; {
		if n < t.next && t.row(n).key == key {
			return t.row(n)
		}
		older := t.index.link(n).Load() - 1
		if older >= n { // the writer has dropped row n, and reused its link for a newer row
			break
		}
		n = older
	}
	return nil
}
