package keyspace

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
)

// proposal is the Doozer transaction that carries out an etcd transaction. Its first steps check the
// outcome of the comparisons. All changes are unconditional, so the only other reason for a failure is a
// lease that is missing, or marked as being revoked (sealed).
type proposal struct {
	client.Txn
	dir Dir
	// evaluated is set if the gateway has evaluated the transaction itself. The first steps then check
	// that the keys it read are unchanged.
	evaluated bool
	checks    int             // the number of leading steps that only check conditions
	paths     map[string]bool // the paths already deleted, and the lease files already checked
	leases    map[int]int64   // maps the index of a step to the lease ID that it checks
	writes    bool            // the proposal has a put or a delete
}

// newProposal translates the etcd transaction q to a Doozer transaction, on the assumption that its
// comparisons have the expected outcome. In the result, proposal.writes is false if q only reads, or if
// the gateway has to evaluate q first.
func newProposal(dir Dir, q *pb.TxnRequest, expected outcomes) *proposal {
	p := &proposal{dir: dir, paths: make(map[string]bool)}
	ops := expected.branch(q)
	if slices.ContainsFunc(ops, needsEvaluation) || !p.compare(q, expected[q]) {
		return p
	}

	p.checkReadable(ops)
	p.checks = p.Len()
	for _, op := range ops {
		switch q := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			p.put(string(q.RequestPut.Key), q.RequestPut.Value, q.RequestPut.Lease)
		case *pb.RequestOp_RequestDeleteRange:
			p.deleteRange(RangeOf(q.RequestDeleteRange.Key, q.RequestDeleteRange.RangeEnd))
		}
	}
	return p
}

// needsEvaluation reports whether the gateway must evaluate a transaction that contains op before
// committing it. A nested transaction, and a put that keeps the old value or lease, depend on keys
// beyond the compared ones. A read at a past revision fails the whole transaction, as in etcd, if that
// revision is compacted.
func needsEvaluation(op *pb.RequestOp) bool {
	return op.GetRequestTxn() != nil || keepsPart(op.GetRequestPut()) || op.GetRequestRange().GetRevision() > 0
}

// compare adds a step for each comparison of q if failing is allHold. Otherwise it adds only the
// negation of comparison number failing, counted from 1. It returns false if a comparison cannot be
// expressed as a step.
func (p *proposal) compare(q *pb.TxnRequest, failing int) bool {
	compared, fails := q.Compare, client.Order(0)
	if failing != allHold {
		compared, fails = q.Compare[failing-1:failing], client.Not
	}
	return !slices.ContainsFunc(compared, func(c *pb.Compare) bool { return !addComparison(&p.Txn, p.dir, c, fails) })
}

// checkReadable adds an always-true comparison for each single key that ops read. The cluster then
// refuses the transaction if the user may not read the key. Otherwise the missing permission would be
// noticed only after the commit.
func (p *proposal) checkReadable(ops []*pb.RequestOp) {
	for _, op := range ops {
		if q := op.GetRequestRange(); q != nil && RangeOf(q.Key, q.RangeEnd).IsSingle() && p.dir.fits(string(q.Key)) {
			p.Compare(p.dir.Path(string(q.Key)), client.Revision, client.Equal|client.Greater, 0)
		}
	}
}

// newProposal returns a proposal that commits the changes computed by e, provided that the keys read by
// e are unchanged.
func (e *evaluation) newProposal() *proposal {
	p := &proposal{dir: e.before.Dir, paths: make(map[string]bool), evaluated: true}
	for _, d := range e.dependencies {
		switch {
		case p.dir.isAlwaysEmpty(d.keys):
		case !d.keys.IsSingle():
			p.CheckRange(p.dir.files(d.keys), e.before.Is.Rev, len(d.found))
		case len(d.found) == 0:
			p.Check(p.dir.Path(d.keys.From), client.Missing)
		default:
			p.Check(p.dir.Path(d.keys.From), d.found[0].ModRevision)
		}
	}

	p.checks = p.Len()
	for _, r := range e.changed { // watches see the changes in this order
		if kv := e.written[r.From]; kv != nil && r.IsSingle() {
			p.put(r.From, kv.Value, kv.Lease)
		} else {
			p.deleteRange(r)
		}
	}
	return p
}

// isFirst marks path as used by the proposal, and reports whether it was unused before.
func (p *proposal) isFirst(path string) bool {
	used := p.paths[path]
	p.paths[path] = true
	return !used
}

// put writes a key. Its lease must exist.
func (p *proposal) put(key string, value []byte, lease int64) {
	if lease != 0 && p.isFirst(p.dir.SessionFile(lease)) {
		if p.leases == nil {
			p.leases = make(map[int]int64)
		}
		p.leases[p.Len()] = lease
		p.dir.requireUnsealed(&p.Txn, lease)
	}
	p.dir.AddPut(&p.Txn, key, value, lease)
	p.writes = true
}

// deleteRange deletes a range, unless it is a key that the proposal deletes already: a path can be
// written only once.
func (p *proposal) deleteRange(r Range) {
	switch {
	case p.dir.isAlwaysEmpty(r):
		return
	case !r.IsSingle():
		p.DelRange(p.dir.files(r), client.Clobber)
	case p.isFirst(p.dir.Path(r.From)):
		p.Del(p.dir.Path(r.From), client.Clobber)
	}
	p.writes = true
}

// allHold is the outcome of a transaction whose comparisons all succeed.
const allHold = 0

// outcomes maps an etcd transaction to the number of its first failing comparison, counted from 1, or to
// allHold.
type outcomes map[*pb.TxnRequest]int

// branch returns the requests that a transaction executes.
func (o outcomes) branch(q *pb.TxnRequest) []*pb.RequestOp {
	if o[q] == allHold {
		return q.Success
	}
	return q.Failure
}

// onlyReads reports whether a comparison of a transaction has failed, and the other branch only
// reads keys.
func (o outcomes) onlyReads(q *pb.TxnRequest) bool {
	return o[q] != allHold &&
		!slices.ContainsFunc(q.Failure, func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil })
}

// addComparison adds to t the step for the etcd comparison c. fails is client.Not to negate the
// comparison, or else 0. It returns false if no step can express c: if c is about a range, a lease, an
// overlong key or a negative number, or has an unknown operator.
func addComparison(t *client.Txn, dir Dir, c *pb.Compare, fails client.Order) bool {
	r, is := RangeOf(c.Key, c.RangeEnd), orderOf(c.Result)
	property, n := propertyOf(c)
	switch {
	case is == 0, n < 0, !r.IsSingle(), !dir.fits(r.From):
		return false
	case property != 0:
		t.Compare(dir.Path(r.From), property, is|fails, n)
	case c.Target == pb.Compare_VALUE:
		t.CompareValue(dir.Path(r.From), is|fails, c.GetValue())
	default:
		return false
	}
	return true
}

// orderOf converts an etcd comparison operator to a client.Order. It returns 0 for an unknown operator.
func orderOf(result pb.Compare_CompareResult) client.Order {
	switch result {
	case pb.Compare_EQUAL:
		return client.Equal
	case pb.Compare_NOT_EQUAL:
		return client.Less | client.Greater
	case pb.Compare_LESS:
		return client.Less
	case pb.Compare_GREATER:
		return client.Greater
	}
	return 0
}

// propertyOf returns the numeric property of a file that c tests, and the operand. The property is 0 if
// c tests a value or a lease.
func propertyOf(c *pb.Compare) (client.Property, int64) {
	switch c.Target {
	case pb.Compare_VERSION:
		return client.Writes, c.GetVersion()
	case pb.Compare_CREATE:
		return client.Created, c.GetCreateRevision()
	case pb.Compare_MOD:
		return client.Revision, c.GetModRevision()
	}
	return 0, 0
}
