package keyspace

import (
	"bytes"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// read is like View.Read, but also sees the changes made by the requests evaluated so far. It reads no
// more keys and values than View.Read, apart from one key for each change in the range.
func (e *evaluation) read(r Range, want Part) ([]*mvccpb.KeyValue, int64, error) {
	if r.IsSingle() {
		return e.readKey(r, want)
	}
	var written []string
	for key := range e.written {
		if r.Contains(key) {
			written = append(written, key)
		}
	}
	if len(written) == 0 && !e.deleted.overlaps(r) {
		return e.before.Read(r, want)
	}
	return e.readChanged(r, want, written)
}

// readKey is read for a single key.
func (e *evaluation) readKey(r Range, want Part) ([]*mvccpb.KeyValue, int64, error) {
	if e.deleted.overlaps(r) {
		return nil, 0, nil
	}
	kvs, count, err := e.before.Read(r, want)
	if kv := e.written[r.From]; kv != nil && err == nil {
		return []*mvccpb.KeyValue{successor(firstOf(kvs), kv)}, 1, nil
	}
	return kvs, count, err
}

// readChanged is read for a range in which the transaction has deleted keys, or put the keys in written.
func (e *evaluation) readChanged(r Range, want Part, written []string) (kvs []*mvccpb.KeyValue, count int64, err error) {
	pieces, holes := remainderOf(r, e.deleted)
	ofPiece, isWhole := want, want.Limit == 0 && !want.NoKeys
	if want.Limit > 0 {
		ofPiece.Limit += int64(len(holes))
	}
	plan := readPlan{view: e.before}
	for _, piece := range pieces {
		plan.add(piece, ofPiece.within(piece))
	}
	if !isWhole {
		for _, key := range written {
			plan.add(RangeOf([]byte(key), nil), Part{noValues: true})
		}
	}
	plan.run()

	old := make(map[string]*mvccpb.KeyValue)
	for _, piece := range pieces {
		found, n, err := e.before.Read(piece, ofPiece.within(piece))
		if err != nil {
			return nil, 0, err
		}
		count += n
		for _, kv := range found {
			if e.written[string(kv.Key)] != nil {
				old[string(kv.Key)] = kv
			} else if !holes[string(kv.Key)] {
				kvs = append(kvs, kv)
			}
		}
	}

	for _, key := range written {
		if old[key] == nil && !isWhole {
			found, _, err := e.before.Read(RangeOf([]byte(key), nil), Part{noValues: true})
			if err != nil {
				return nil, 0, err
			}
			old[key] = firstOf(found)
		}
		if old[key] == nil {
			count++
		}
		kvs = append(kvs, successor(old[key], e.written[key]))
	}
	slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
	return want.of(kvs), count - int64(len(holes)), nil
}

// remainderOf returns what deletions leave of a range: its pieces between the deleted ranges, and the
// holes, which are the single keys that were deleted within these pieces.
func remainderOf(r Range, deleted rangeSet) (pieces []Range, holes map[string]bool) {
	pieces, holes = []Range{r}, make(map[string]bool)
	for _, d := range deleted.ranges {
		var rest []Range
		for _, piece := range pieces {
			rest = append(rest, piece.without(d)...)
		}
		pieces = rest
	}
	for key := range deleted.keys {
		if slices.ContainsFunc(pieces, func(piece Range) bool { return piece.Contains(key) }) {
			holes[key] = true
		}
	}
	return pieces, holes
}

// firstOf returns the first key, or nil.
func firstOf(kvs []*mvccpb.KeyValue) *mvccpb.KeyValue {
	if len(kvs) == 0 {
		return nil
	}
	return kvs[0]
}

// successor returns a written key as it is after the transaction. old is the key before, or nil.
func successor(old, written *mvccpb.KeyValue) *mvccpb.KeyValue {
	kv := &mvccpb.KeyValue{
		Key: written.Key, Value: written.Value, Lease: written.Lease,
		CreateRevision: written.ModRevision, ModRevision: written.ModRevision, Version: old.GetVersion() + 1,
	}
	if old != nil {
		kv.CreateRevision = old.CreateRevision
	}
	return kv
}
