package keyspace

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// evaluation computes the responses to the requests of an etcd transaction, in order. Each request sees
// the changes of the earlier requests.
type evaluation struct {
	before   *View // the keys before the transaction
	rev      int64 // the revision at which the transaction was committed, or 0
	outcomes outcomes

	dependencies []dependency // the reads that determined the comparisons and the changes

	// These fields hold the changes made by the requests evaluated so far. No key is written twice.
	written map[string]*mvccpb.KeyValue // the puts by key, without Version and CreateRevision
	deleted rangeSet
	changed []Range // the written keys and the ranges to delete, even empty ones, in request order
}

// dependency is a key range that a transaction has read, with the keys found in it. The transaction
// commits only if they are unchanged.
type dependency struct {
	keys  Range
	found []*mvccpb.KeyValue
}

// compare evaluates the comparisons of q, and of the nested transactions in the chosen branch, and
// stores the results in e.outcomes. All comparisons see the state before the transaction.
func (e *evaluation) compare(q *pb.TxnRequest) error {
	plan := readPlan{view: e.before}
	for _, c := range q.Compare {
		plan.add(RangeOf(c.Key, c.RangeEnd), comparedPart(c))
	}
	plan.run()

	e.outcomes[q] = allHold
	for i, c := range q.Compare {
		r := RangeOf(c.Key, c.RangeEnd)
		kvs, _, err := e.before.Read(r, comparedPart(c))
		if err == nil {
			err = e.before.checkComparison(e.before.ctx, r, len(kvs))
		}
		if err != nil {
			return err
		}
		e.dependencies = append(e.dependencies, dependency{r, kvs})
		if !holds(c, kvs) {
			e.outcomes[q] = i + 1
			break
		}
	}

	for _, op := range e.outcomes.branch(q) {
		if inner := op.GetRequestTxn(); inner != nil {
			if err := e.compare(inner); err != nil {
				return err
			}
		}
	}
	return nil
}

// comparedPart returns what a comparison needs of its keys.
func comparedPart(c *pb.Compare) Part { return Part{noValues: c.Target != pb.Compare_VALUE} }

// answer returns the response to a transaction. e.outcomes must already hold the results of its
// comparisons.
func (e *evaluation) answer(q *pb.TxnRequest) (*pb.TxnResponse, error) {
	plan := readPlan{view: e.before}
	plan.addBranch(q, e.outcomes)
	plan.run()

	answer, err := e.doBranch(q)
	if err != nil {
		return nil, err
	}

	rev := e.rev
	if !e.hasChanges() {
		is, err := e.before.State()
		if err != nil {
			return nil, err
		}
		rev = is.Changed
	}
	answer.Header = e.before.Header(rev)
	return answer, nil
}

func (e *evaluation) hasChanges() bool { return len(e.written) > 0 || !e.deleted.isEmpty() }

// header returns the header of one answer inside a transaction.
func (e *evaluation) header() *pb.ResponseHeader {
	if e.hasChanges() {
		return &pb.ResponseHeader{Revision: e.rev}
	}
	return &pb.ResponseHeader{Revision: cmp.Or(e.before.Is.Changed, e.before.Is.Rev)}
}

func (e *evaluation) doRange(q *pb.RangeRequest) (*pb.RangeResponse, error) {
	from, r, want := e, RangeOf(q.Key, q.RangeEnd), partOf(q)
	if q.Revision > 0 {
		past, err := e.before.pastFor(q.Revision, r, want)
		if err != nil {
			return nil, err
		}
		from = &evaluation{before: past}
	}

	kvs, count, err := from.read(r, want)
	if q.Revision > 0 {
		err = PastError(err)
	}
	if err != nil {
		return nil, err
	}

	answer := selectKeys(kvs, count, q)
	answer.Header = e.header()
	return answer, nil
}

func (e *evaluation) doPut(q *pb.PutRequest) (*pb.PutResponse, error) {
	kv := &mvccpb.KeyValue{Key: q.Key, Value: q.Value, ModRevision: e.rev, Lease: q.Lease}
	answer := new(pb.PutResponse)
	if q.PrevKv || keepsPart(q) {
		kvs, _, err := e.read(RangeOf(q.Key, nil), Part{})
		if err != nil {
			return nil, err
		}
		if keepsPart(q) {
			if err := e.keepParts(kv, q, kvs); err != nil {
				return nil, err
			}
		}
		if q.PrevKv && len(kvs) > 0 {
			answer.PrevKv = kvs[0]
		}
	}
	if e.written == nil {
		e.written = make(map[string]*mvccpb.KeyValue)
	}

	e.written[string(q.Key)] = kv
	e.changed = append(e.changed, RangeOf(q.Key, nil))
	answer.Header = e.header()
	return answer, nil
}

// keepsPart reports whether a put keeps the value or the lease of the old key.
func keepsPart(q *pb.PutRequest) bool { return q.GetIgnoreValue() || q.GetIgnoreLease() }

// keepParts implements IgnoreValue and IgnoreLease: it copies the value or the lease from the existing
// key in old to kv. Like etcd, it reports a missing lease before a missing key.
func (e *evaluation) keepParts(kv *mvccpb.KeyValue, q *pb.PutRequest, old []*mvccpb.KeyValue) error {
	if q.Lease != 0 && e.rev == 0 {
		if err := e.before.checkLease(q.Lease); err != nil {
			return err
		}
	}
	if len(old) == 0 {
		return rpctypes.ErrGRPCKeyNotFound
	}

	e.dependencies = append(e.dependencies, dependency{RangeOf(q.Key, nil), old})
	if q.IgnoreValue {
		kv.Value = old[0].Value
	}
	if q.IgnoreLease {
		kv.Lease = old[0].Lease
	}
	return nil
}

func (e *evaluation) doDelete(q *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	r := RangeOf(q.Key, q.RangeEnd)
	kvs, count, err := e.read(r, Part{NoKeys: !q.PrevKv})
	if err != nil {
		return nil, err
	}
	if count > 0 {
		e.deleted.add(r)
	}
	e.changed = append(e.changed, r) // an empty range can get keys before the commit

	answer := &pb.DeleteRangeResponse{Header: e.header(), Deleted: count}
	if q.PrevKv {
		answer.PrevKvs = kvs
	}
	return answer, nil
}

// doBranch evaluates the branch of q that its comparisons select. The response has an empty header, as
// in etcd's responses to nested transactions.
func (e *evaluation) doBranch(q *pb.TxnRequest) (*pb.TxnResponse, error) {
	answer := &pb.TxnResponse{Header: new(pb.ResponseHeader), Succeeded: e.outcomes[q] == allHold}
	for _, op := range e.outcomes.branch(q) {
		result, err := e.doOp(op)
		if err != nil {
			return nil, err
		}
		answer.Responses = append(answer.Responses, result)
	}
	return answer, nil
}

func (e *evaluation) doOp(op *pb.RequestOp) (*pb.ResponseOp, error) {
	switch q := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		a, err := e.doRange(q.RequestRange)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: a}}, err
	case *pb.RequestOp_RequestPut:
		a, err := e.doPut(q.RequestPut)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: a}}, err
	case *pb.RequestOp_RequestDeleteRange:
		a, err := e.doDelete(q.RequestDeleteRange)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: a}}, err
	case *pb.RequestOp_RequestTxn:
		a, err := e.doBranch(q.RequestTxn)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: a}}, err
	}
	return &pb.ResponseOp{}, nil
}

// partOf returns how much of a range must be read so that selectKeys can answer q. A limit above 32 bits
// counts as no limit: the cluster does not accept it, and never has that many keys.
func partOf(q *pb.RangeRequest) Part {
	want := Part{NoKeys: q.CountOnly, noValues: q.KeysOnly && q.SortTarget != pb.RangeRequest_VALUE}
	if q.Limit > 0 && q.Limit < math.MaxInt32 && !hasLimits(q) &&
		(q.SortOrder == pb.RangeRequest_NONE || q.SortTarget == pb.RangeRequest_KEY) {
		want.Limit, want.last = q.Limit+1, q.SortOrder == pb.RangeRequest_DESCEND
	}
	return want
}

// selectKeys builds the response to q: it filters, sorts and limits kvs, which were read with partOf(q).
// count is the number of all keys in the range.
func selectKeys(kvs []*mvccpb.KeyValue, count int64, q *pb.RangeRequest) *pb.RangeResponse {
	answer := &pb.RangeResponse{Count: count}
	if q.CountOnly {
		return answer
	}
	if hasLimits(q) {
		kvs = slices.DeleteFunc(kvs, func(kv *mvccpb.KeyValue) bool {
			return !isBetween(kv.ModRevision, q.MinModRevision, q.MaxModRevision) ||
				!isBetween(kv.CreateRevision, q.MinCreateRevision, q.MaxCreateRevision)
		})
	}
	if q.SortOrder == pb.RangeRequest_NONE && !hasLimits(q) && q.Limit > 0 && int64(len(kvs)) > q.Limit {
		kvs = kvs[:q.Limit+1] // without a sort order, etcd applies the limit before it sorts
	}

	sortKeys(kvs, q.SortTarget, q.SortOrder)
	if answer.More = q.Limit > 0 && int64(len(kvs)) > q.Limit; answer.More {
		kvs = kvs[:q.Limit]
	}
	if q.KeysOnly {
		for _, kv := range kvs {
			kv.Value = nil
		}
	}

	answer.Kvs = kvs
	return answer
}

// hasLimits reports whether a request excludes keys by their revisions.
func hasLimits(q *pb.RangeRequest) bool {
	return q.MinModRevision != 0 || q.MaxModRevision != 0 || q.MinCreateRevision != 0 || q.MaxCreateRevision != 0
}

// isBetween reports whether least <= rev <= most. A bound of 0 means no bound.
func isBetween(rev, least, most int64) bool { return rev >= least && (most == 0 || rev <= most) }

func sortKeys(kvs []*mvccpb.KeyValue, by pb.RangeRequest_SortTarget, order pb.RangeRequest_SortOrder) {
	if by == pb.RangeRequest_KEY && order != pb.RangeRequest_DESCEND {
		return // kvs is already in ascending key order
	}
	target := by.String()
	slices.SortStableFunc(kvs, func(a, b *mvccpb.KeyValue) int {
		if order == pb.RangeRequest_DESCEND {
			a, b = b, a
		}
		return compareBy(target, a, b)
	})
}

// compareBy compares two key-value pairs by the field that target names. etcd uses the same names for
// sort targets and comparison targets.
func compareBy(target string, a, b *mvccpb.KeyValue) int {
	switch target {
	case "VERSION":
		return cmp.Compare(a.Version, b.Version)
	case "CREATE":
		return cmp.Compare(a.CreateRevision, b.CreateRevision)
	case "MOD":
		return cmp.Compare(a.ModRevision, b.ModRevision)
	case "VALUE":
		return bytes.Compare(a.Value, b.Value)
	case "LEASE":
		return cmp.Compare(a.Lease, b.Lease)
	}
	return bytes.Compare(a.Key, b.Key)
}

// holds reports whether the comparison c succeeds for each key in kvs. An empty kvs counts as one key
// whose version, revisions and lease are 0, and for which any comparison of the value fails.
func holds(c *pb.Compare, kvs []*mvccpb.KeyValue) bool {
	if len(kvs) == 0 {
		return c.Target != pb.Compare_VALUE && holdsFor(c, new(mvccpb.KeyValue))
	}
	return !slices.ContainsFunc(kvs, func(kv *mvccpb.KeyValue) bool { return !holdsFor(c, kv) })
}

func holdsFor(c *pb.Compare, kv *mvccpb.KeyValue) bool {
	order := compareBy(c.Target.String(), kv, &mvccpb.KeyValue{
		Key: kv.Key, Value: c.GetValue(), Lease: c.GetLease(),
		CreateRevision: c.GetCreateRevision(), ModRevision: c.GetModRevision(), Version: c.GetVersion(),
	})

	switch c.Result {
	case pb.Compare_EQUAL:
		return order == 0
	case pb.Compare_NOT_EQUAL:
		return order != 0
	case pb.Compare_GREATER:
		return order > 0
	case pb.Compare_LESS:
		return order < 0
	}
	return true
}
