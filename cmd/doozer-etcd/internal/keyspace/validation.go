package keyspace

import (
	"maps"
	"slices"
	"sort"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// MaxOps is the default of -max-txn-ops, as in etcd. See checkOps for how the limit applies.
const MaxOps = 128

func checkRange(q *pb.RangeRequest) error {
	_, order := pb.RangeRequest_SortOrder_name[int32(q.SortOrder)]
	_, target := pb.RangeRequest_SortTarget_name[int32(q.SortTarget)]
	switch {
	case len(q.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case !order || !target:
		return rpctypes.ErrGRPCInvalidSortOption
	}
	return nil
}

func checkPut(q *pb.PutRequest) error {
	switch {
	case len(q.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case q.IgnoreValue && len(q.Value) > 0:
		return rpctypes.ErrGRPCValueProvided
	case q.IgnoreLease && q.Lease != 0:
		return rpctypes.ErrGRPCLeaseProvided
	}
	return nil
}

func checkDelete(q *pb.DeleteRangeRequest) error {
	if len(q.Key) == 0 {
		return rpctypes.ErrGRPCEmptyKey
	}
	return nil
}

// checkOps returns an error for a transaction with an invalid request, or with more than ops entries in
// one of its lists: the comparisons, or either branch. The limit for a nested transaction is ops minus
// the length of its parent's longest list.
func checkOps(q *pb.TxnRequest, ops int) error {
	most := max(len(q.Compare), len(q.Success), len(q.Failure))
	if most > ops {
		return rpctypes.ErrGRPCTooManyOps
	}

	for _, c := range q.Compare {
		if len(c.Key) == 0 {
			return rpctypes.ErrGRPCEmptyKey
		}
	}

	for _, branch := range [][]*pb.RequestOp{q.Success, q.Failure} {
		for _, op := range branch {
			if err := checkOp(op, ops-most); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkOp(op *pb.RequestOp, ops int) error {
	switch q := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return checkRange(q.RequestRange)
	case *pb.RequestOp_RequestPut:
		return checkPut(q.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		return checkDelete(q.RequestDeleteRange)
	case *pb.RequestOp_RequestTxn:
		return checkOps(q.RequestTxn, ops)
	}
	return rpctypes.ErrGRPCKeyNotFound // etcd returns this error for an empty operation
}

// writes is the keys that some requests can write, and the ranges that they can delete. Nested
// transactions can have 100,000 keys, so these are in a set.
type writes struct {
	puts    map[string]bool
	deleted []Range // sorted, and apart from each other
}

func (w *writes) deletes(key string) bool {
	after := sort.Search(len(w.deleted), func(i int) bool { return w.deleted[i].From > key })
	return after > 0 && w.deleted[after-1].Contains(key)
}

// overlaps reports whether one of w and other puts a key that the other one puts or deletes. Two
// deletions of the same key do not conflict.
func (w *writes) overlaps(other *writes) bool {
	for key := range other.puts {
		if w.puts[key] || w.deletes(key) {
			return true
		}
	}
	if len(other.deleted) == 0 {
		return false
	}
	for key := range w.puts {
		if other.deletes(key) {
			return true
		}
	}
	return false
}

func (w *writes) add(more *writes) {
	maps.Copy(w.puts, more.puts)
	if len(more.deleted) > 0 {
		w.deleted = joinRanges(append(w.deleted, more.deleted...))
	}
}

// joinRanges sorts ranges, and joins those that overlap. It reuses the slice.
func joinRanges(ranges []Range) []Range {
	ranges = slices.DeleteFunc(ranges, Range.isEmpty)
	slices.SortFunc(ranges, func(a, b Range) int { return strings.Compare(a.From, b.From) })
	joined := ranges[:0]
	for _, r := range ranges {
		switch last := len(joined) - 1; {
		case last < 0 || !joined[last].Contains(r.From):
			joined = append(joined, r)
		case r.To == "" || joined[last].To != "" && joined[last].To < r.To:
			joined[last].To = r.To
		}
	}
	return joined
}

// WritesOf returns the writes of both branches of a transaction, or an error if a branch writes a
// key twice. Only one branch is executed, so both can write the same key.
func WritesOf(q *pb.TxnRequest) (*writes, error) {
	all := &writes{puts: make(map[string]bool)}
	for _, branch := range [][]*pb.RequestOp{q.Success, q.Failure} {
		w := &writes{puts: make(map[string]bool)}
		for _, op := range branch {
			more := new(writes)
			switch q := op.Request.(type) {
			case *pb.RequestOp_RequestPut:
				more.puts = map[string]bool{string(q.RequestPut.Key): true}
			case *pb.RequestOp_RequestDeleteRange:
				more.deleted = []Range{RangeOf(q.RequestDeleteRange.Key, q.RequestDeleteRange.RangeEnd)}
			case *pb.RequestOp_RequestTxn:
				var err error
				if more, err = WritesOf(q.RequestTxn); err != nil {
					return nil, err
				}
			}
			if w.overlaps(more) {
				return nil, rpctypes.ErrGRPCDuplicateKey
			}
			w.add(more)
		}
		all.add(w)
	}
	return all, nil
}

// MaxRequest is the size of the largest request, in bytes, as in etcd.
const MaxRequest = 2 << 20
