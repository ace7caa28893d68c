package consensus

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestLogIsBoundedAndTellsAll(t *testing.T) {
	k := appliedLog{maxBytes: 50 * (entryBytes + 4), maxSeqns: 1000}
	for s := int64(1); s <= 10_000; s++ {
		if s%3 == 0 {
			k.add(Entry{Seqn: s, Value: []byte("four")})
		}
		k.trim(s)
		assert.T(t, k.bytes <= k.maxBytes && s-k.floor <= k.maxSeqns)
		next := k.floor/3*3 + 3
		for i := k.firstFrom(k.floor + 1); i < k.next; i++ {
			assert.Equal(t, next, k.at(i).Seqn)
			next += 3
		}
		assert.T(t, next > s, next, s)
		assert.T(t, len(k.chunks) <= 2, len(k.chunks))
	}
}

func TestLogComesInPieces(t *testing.T) {
	m := Machine{log: appliedLog{maxBytes: 1 << 20, maxSeqns: 100}, applied: 150}
	for s := int64(2); s <= 148; s += 2 {
		m.log.add(Entry{Seqn: s, Value: make([]byte, 68)})
	}

	m.log.trim(m.applied)
	_, _, ok := m.Log(50, 1000)
	assert.T(t, !ok, "50 is kept no more")
	for lo := int64(51); lo <= m.applied; {
		some, to, ok := m.Log(lo, 1000)
		assert.T(t, ok && len(some) <= 10 && to >= lo, lo)
		for i, e := range some {
			assert.Equal(t, (lo+1)/2*2+int64(2*i), e.Seqn)
		}
		assert.T(t, to == m.applied || to == some[len(some)-1].Seqn, to)
		lo = to + 1
	}
	some, to, ok := m.Log(151, 1000)
	assert.T(t, ok && len(some) == 0 && to == 150)
}
