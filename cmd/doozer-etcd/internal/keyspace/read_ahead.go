package keyspace

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
)

// A round trip to the node costs far more than a read. So a call that needs several reads names them
// first, and its view makes them together. The code that uses the results is the same with and without
// this step: a read that was not named is made when it is needed.

// fetch returns the result of a read at the view's revision, and pins the view if it is not pinned yet.
func (v *View) fetch(rd client.Read) (client.Page, error) {
	result := v.ahead[rd]
	if result == nil {
		result = &v.Client.ReadAll(v.ctx, []client.Read{rd}, v.Opts...)[0]
	}
	if result.Err == nil {
		v.Choose(client.State{Rev: result.Rev})
	}
	return result.Page, result.Err
}

// readAhead makes reads in one round trip, and keeps their results and errors for fetch. It changes reads.
func (v *View) readAhead(reads ...client.Read) {
	if len(reads) < 2 || v.empty {
		return
	}
	if v.ahead == nil {
		v.ahead = make(map[client.Read]*client.ReadResult, len(reads))
	}
	results, missing := make([]client.ReadResult, len(reads)), reads[:0]
	for _, rd := range reads {
		if v.ahead[rd] == nil {
			v.ahead[rd], missing = &results[len(missing)], append(missing, rd)
		}
	}
	for i, result := range v.Client.ReadAll(v.ctx, missing, v.Opts...) {
		if results[i] = result; result.Err == nil && missing[i].At == 0 {
			v.Choose(client.State{Rev: result.Rev})
		}
	}
}

// readPlan collects the reads of keys that a view is about to need.
type readPlan struct {
	view    *View
	reads   []client.Read
	deleted rangeSet // the deletions that precede the next request of a transaction
}

// add adds the read that View.Read makes for a part of a range, if it makes exactly one.
func (p *readPlan) add(r Range, want Part) {
	if !p.view.Dir.isAlwaysEmpty(r) && !want.needsStart(r) {
		p.reads = append(p.reads, p.view.keysRead(r, want))
	}
}

// addBranch adds the reads for the responses of the branch of q that its comparisons select.
func (p *readPlan) addBranch(q *pb.TxnRequest, o outcomes) {
	for _, op := range o.branch(q) {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			if q := op.RequestRange; q.Revision <= 0 {
				p.addUndeleted(RangeOf(q.Key, q.RangeEnd), partOf(q))
			}
		case *pb.RequestOp_RequestPut:
			if q := op.RequestPut; q.PrevKv || keepsPart(q) {
				p.add(RangeOf(q.Key, nil), Part{})
			}
		case *pb.RequestOp_RequestDeleteRange:
			q := op.RequestDeleteRange
			r := RangeOf(q.Key, q.RangeEnd)
			p.addUndeleted(r, Part{NoKeys: !q.PrevKv})
			p.deleted.add(r)
		case *pb.RequestOp_RequestTxn:
			p.addBranch(op.RequestTxn, o)
		}
	}
}

// addUndeleted is add, unless an earlier deletion overlaps the range: evaluation.read then reads only the
// rest.
func (p *readPlan) addUndeleted(r Range, want Part) {
	if !p.deleted.overlaps(r) {
		p.add(r, want)
	}
}

// run makes the reads.
func (p *readPlan) run() { p.view.readAhead(p.reads...) }
