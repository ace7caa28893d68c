package keyspace

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
)

// proposal is the transaction of Doozer for a transaction of etcd. Its first steps check the
// outcome of the comparisons. All changes are unconditional, so the only other reason for a failure
// is a lease that is missing or sealed.
type proposal struct {
	client.Txn
	dir       Dir
	evaluated bool            // the first steps check that the keys of an evaluation have not changed since
	checks    int             // the number of these steps
	paths     map[string]bool // of deleted keys and checked leases
	leases    map[int]int64   // by the steps that check them
	writes    bool            // whether it changes anything
}

// newProposal returns the proposal for a transaction whose comparisons have an expected outcome. It
// writes nothing if the transaction only reads, or has to be evaluated first.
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

// needsEvaluation reports whether the changes of a transaction with a request depend on other keys
// than those that it compares. If it reads an earlier revision, etcd refuses all of it if that is
// gone.
func needsEvaluation(op *pb.RequestOp) bool {
	return op.GetRequestTxn() != nil || keepsPart(op.GetRequestPut()) || op.GetRequestRange().GetRevision() > 0
}

// compare adds a step for each comparison of a transaction or, if one is expected to fail, for that
// one. It returns false if no step can express a comparison.
func (p *proposal) compare(q *pb.TxnRequest, failing int) bool {
	compared, fails := q.Compare, client.Order(0)
	if failing != allHold {
		compared, fails = q.Compare[failing-1:failing], client.Not
	}
	return !slices.ContainsFunc(compared, func(c *pb.Compare) bool { return !addComparison(&p.Txn, p.dir, c, fails) })
}

// checkReadable adds a step for each key that the transaction reads. It always succeeds, but the
// cluster refuses the transaction if the user may not read the key. Without it, that would be
// noticed only after the changes.
func (p *proposal) checkReadable(ops []*pb.RequestOp) {
	for _, op := range ops {
		if q := op.GetRequestRange(); q != nil && RangeOf(q.Key, q.RangeEnd).IsSingle() && p.dir.fits(string(q.Key)) {
			p.Compare(p.dir.Path(string(q.Key)), client.Revision, client.Equal|client.Greater, 0)
		}
	}
}

// newProposal returns the proposal for a transaction that was evaluated.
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

// isFirst reports whether this is the first step of its kind for a path.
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

// outcomes has, for transactions of etcd, the first comparison that fails, counted from 1.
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

// addComparison adds the step for a comparison of etcd. If the comparison is to fail, so that the
// step succeeds then, fails is client.Not, and else 0. It returns false if no step can express the
// comparison: those of ranges and leases, and names and numbers that no key can have.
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

// orderOf returns the results with which a comparison succeeds, or 0 for an unknown comparison.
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

// propertyOf returns the number of a file that a comparison is about, and the one to compare with.
// The property is 0 if it is about a value or a lease.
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
