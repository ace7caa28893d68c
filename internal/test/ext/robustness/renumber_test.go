package robustness

import (
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// renumber returns a copy of the clients' reports with the revisions that an etcd would have used:
// 1 without keys, and n+1 for the n-th change. It changes nothing else.
//
// Only the start of a watch can lie between two changes, and becomes the later one. Any other
// revision without a change is an error, so rounding cannot hide a wrong answer.
func renumber(reports []report.ClientReport, changes []change) ([]report.ClientReport, error) {
	n := &numbering{revs: []int64{1}}
	for _, c := range changes {
		if last := n.revs[len(n.revs)-1]; c.Rev <= last {
			return nil, fmt.Errorf("the witness has revision %d after %d", c.Rev, last)
		}
		n.revs = append(n.revs, c.Rev)
	}

	reports = edited(reports, func(r *report.ClientReport) {
		r.KeyValue, r.Watch = edited(r.KeyValue, n.operation), edited(r.Watch, n.watch)
	})
	if len(n.unknown) > 0 {
		return nil, fmt.Errorf("clients have revision %d, at which the witness has no change", slices.Min(n.unknown))
	}
	return reports, nil
}

// edited returns a copy of a slice, after edit was called for each element.
func edited[T any](list []T, edit func(*T)) []T {
	list = slices.Clone(list) // the checker tells nil from empty, and Clone keeps that
	for i := range list {
		edit(&list[i])
	}
	return list
}

// editedAt returns a pointer to an edited copy of a value, or nil for nil.
func editedAt[T any](p *T, edit func(*T)) *T {
	if p == nil {
		return nil
	}
	return &edited([]T{*p}, edit)[0]
}

// numbering replaces revisions. Its methods copy all that their arguments point to before they
// change it.
type numbering struct {
	revs    []int64 // revs[i] becomes i+1
	unknown []int64 // that were not in revs
}

// start replaces a revision with the number of the first change from there on. Numbers below 1 are
// no revisions, and stay.
func (n *numbering) start(rev *int64) (isChange bool) {
	if *rev < 1 {
		return true
	}
	i, found := slices.BinarySearch(n.revs, *rev)
	*rev = int64(i + 1)
	return found
}

// exact replaces the revision of a change.
func (n *numbering) exact(rev *int64) {
	if old := *rev; !n.start(rev) {
		n.unknown = append(n.unknown, old)
	}
}

func (n *numbering) operation(op *porcupine.Operation) {
	q := op.Input.(model.EtcdRequest)
	q.Range = editedAt(q.Range, func(r *model.RangeRequest) { n.exact(&r.Revision) })
	q.Compact = editedAt(q.Compact, func(c *model.CompactRequest) { n.exact(&c.Revision) })
	q.Txn = editedAt(q.Txn, func(t *model.TxnRequest) {
		t.Conditions = edited(t.Conditions, func(c *model.EtcdCondition) { n.exact(&c.ExpectedRevision) })
	})

	a := op.Output.(model.MaybeEtcdResponse)
	n.exact(&a.Revision)
	a.Range = editedAt(a.Range, n.keys)
	a.Txn = editedAt(a.Txn, func(t *model.TxnResponse) {
		t.Results = edited(t.Results, func(r *model.EtcdOperationResult) { n.keys(&r.RangeResponse) })
	})
	op.Input, op.Output, op.Metadata = q, a, a
}

func (n *numbering) keys(r *model.RangeResponse) {
	r.KVs = edited(r.KVs, func(kv *model.KeyValue) { n.exact(&kv.ModRevision) })
}

func (n *numbering) watch(w *model.WatchOperation) {
	n.start(&w.Request.Revision)
	w.Responses = edited(w.Responses, func(a *model.WatchResponse) {
		n.exact(&a.Revision)
		a.Events = edited(a.Events, func(ev *model.WatchEvent) {
			n.exact(&ev.Revision)
			ev.PrevValue = editedAt(ev.PrevValue, func(v *model.ValueRevision) { n.exact(&v.ModRevision) })
		})
	})
}
