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
	seed   maphash.Seed   // so that no user can fill one bucket
	newest []atomic.Int64 // by bucket: the number of its newest row, plus 1
	older  []atomic.Int64 // by the number of a row, in a ring: the same for the next row of its chain
}

// growIndex replaces the index by one with room for twice the rows.
func (t *outcomes) growIndex() {
	size := max(outcomesPerChunk, 2*len(t.index.older))
	t.index = outcomeIndex{maphash.MakeSeed(), make([]atomic.Int64, size), make([]atomic.Int64, size)}
	for n := t.first; n < t.next; n++ {
		t.index.add(t.row(n).key, n)
	}
}

func (x *outcomeIndex) bucket(key WriteKey) *atomic.Int64 {
	return &x.newest[maphash.Comparable(x.seed, key)&uint64(len(x.newest)-1)]
}

func (x *outcomeIndex) link(n int64) *atomic.Int64 { return &x.older[n&int64(len(x.older)-1)] }

// add adds the newest row.
func (x *outcomeIndex) add(key WriteKey, n int64) {
	bucket := x.bucket(key)
	x.link(n).Store(bucket.Load())
	bucket.Store(n + 1)
}

// find returns the row with a key, or nil. A reader can miss a row that the writer has dropped.
func (t *outcomes) find(key WriteKey) *outcome {
	if t.first == t.next {
		return nil
	}
	for n := t.index.bucket(key).Load() - 1; n >= t.first; {
		if n < t.next && t.row(n).key == key {
			return t.row(n)
		}
		older := t.index.link(n).Load() - 1
		if older >= n { // the writer has dropped row n, and used its link again
			break
		}
		n = older
	}
	return nil
}
