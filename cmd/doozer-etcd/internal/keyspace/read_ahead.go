package keyspace

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/reads"
)

// A round trip to the node costs far more than a read. So a call that needs several reads names them
// first, and its view makes them together. The code that uses the results is the same with and without
// this step: a read that was not named is made when it is needed.

// fetch returns the result of a read at the view's revision, and pins the view if it is not pinned yet.
func (v *View) fetch(rd client.Read) (client.Page, error) {
	result := v.ahead[rd]
	if result == nil {
		result = &fetched{ReadResult: v.Client.ReadAll(v.ctx, []client.Read{rd}, v.Opts...)[0]}
	}
	if errors.Is(result.Err, reads.ErrNoRoom) {
		v.estimate(rd.Search)
	}
	if result.Err != nil {
		return client.Page{}, result.Err
	}
	// A search has charged its files as they arrived. Each further use is another copy in the response.
	if rd.Path != "" || result.isUsed {
		if err := reads.Of(v.ctx).Keep(len(result.Files), bytesOf(result.Files)); err != nil {
			return client.Page{}, err
		}
	}
	result.isUsed = true
	v.Choose(client.State{Rev: result.Rev})
	return result.Page, nil
}

// fetched is the result of a read.
type fetched struct {
	client.ReadResult
	isUsed bool // fetch has returned it
}

func bytesOf(files []client.File) (bytes int) {
	for i := range files {
		bytes += len(files[i].Path) + len(files[i].Value)
	}
	return bytes
}

// estimate counts the files of a search that has found no room, so that its next attempt waits for enough memory.
func (v *View) estimate(search client.Search) {
	limit := search.Limit
	search.NoFiles, search.Count, search.Limit = true, true, 0
	page, err := v.Client.Search(v.ctx, search, v.Opts...)
	if err != nil {
		return // The next attempt reports the error.
	}
	if limit > 0 {
		page.Count = min(page.Count, limit)
	}
	reads.Of(v.ctx).Expect(page.Count, search.MaxBytes)
}

// readAhead makes reads in one round trip, and keeps their results and errors for fetch. It changes wanted.
func (v *View) readAhead(wanted ...client.Read) {
	if len(wanted) < 2 || v.empty {
		return
	}
	if v.ahead == nil {
		v.ahead = make(map[client.Read]*fetched, len(wanted))
	}
	results, missing := make([]fetched, len(wanted)), wanted[:0]
	for _, rd := range wanted {
		if v.ahead[rd] == nil {
			v.ahead[rd], missing = &results[len(missing)], append(missing, rd)
		}
	}
	for i, result := range v.Client.ReadAll(v.ctx, missing, v.Opts...) {
		if results[i].ReadResult = result; result.Err == nil && missing[i].At == 0 {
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
