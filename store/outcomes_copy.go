package store

import (
	"encoding/binary"
	"fmt"
	"math"
)

// A node that copies another node's tree also copies its table of outcomes. The encoding is the
// floor, and then for each row the key, the distance from the revision before, and the result code.
// Numbers are uvarints.

const (
	usualRowLen = len(WriteKey{}) + 2

	// MaxOutcomesLen limits the length of an encoded table.
	MaxOutcomesLen = (maxOutcomes + 1) * (len(WriteKey{}) + binary.MaxVarintLen64 + binary.MaxVarintLen32)
)

// OutcomesLen estimates the length of the result of EncodeOutcomes.
func (v View) OutcomesLen() int { return int(v.st.outcomes.next-v.st.outcomes.first) * usualRowLen }

// EncodeOutcomes encodes the remembered results of writes with ids, for a node that copies this store. v
// must come from Store.View. It returns nil if the tree's format is below IDsFormat.
func (v View) EncodeOutcomes() []byte {
	if v.st.tree.format < IDsFormat {
		return nil
	}
	t := &v.st.outcomes
	b := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+v.OutcomesLen()), uint64(t.floor))
	for n, before := t.first, t.floor; n < t.next; n++ {
		o := t.row(n)
		b = binary.AppendUvarint(append(b, o.key[:]...), uint64(o.rev-before))
		b = binary.AppendUvarint(b, uint64(o.code))
		before = o.rev
	}
	return b
}

// RestoreOutcomes installs the table of outcomes in a store that was built from another store's view.
// encoded is that view's EncodeOutcomes. Call it before the first Apply. Error: ErrBadSnapshot, also for
// a missing table.
func (s *Store) RestoreOutcomes(encoded []byte) error {
	st := *s.now.Load()
	if st.tree.format < IDsFormat {
		return nil
	}
	var ok bool
	if st.outcomes, ok = decodeOutcomes(encoded, st.applied); !ok {
		return fmt.Errorf("%w: the outcomes of the latest writes are invalid", ErrBadSnapshot)
	}
	s.now.Store(&st)
	return nil
}

// decodeOutcomes decodes the table of a store at the revision applied.
func decodeOutcomes(b []byte, applied int64) (t outcomes, ok bool) {
	if t.floor, b, ok = cutNumber(b, applied); !ok {
		return t, false
	}
	for rev := t.floor; len(b) > len(WriteKey{}); {
		key := WriteKey(b)
		distance, rest, _ := cutNumber(b[len(key):], applied-rev)
		code, rest, ok := cutNumber(rest, math.MaxInt32) // fails, too, if distance is invalid
		if !ok || distance == 0 || t.next == maxOutcomes || t.find(key) != nil {
			return t, false
		}
		rev, b = rev+distance, rest
		t.add(outcome{key, rev, int32(code)})
	}
	return t, len(b) == 0
}

// cutNumber splits b into a leading uvarint and the rest. ok is false if the number is invalid or above
// limit.
func cutNumber(b []byte, limit int64) (number int64, rest []byte, ok bool) {
	x, n := binary.Uvarint(b)
	if n <= 0 || x > uint64(limit) {
		return 0, nil, false
	}
	return int64(x), b[n:], true
}
