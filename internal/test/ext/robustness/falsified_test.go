package robustness

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// checkFalsified changes one thing at a time in a history that has passed, before the renumbering,
// and expects the right complaint.
func checkFalsified(t *testing.T, passed *history) {
	for _, c := range []struct {
		name      string
		falsify   func(*history)
		complaint string
	}{
		{"a wrong value", falsifyValue, "linearization: Failure"},
		{"an old revision", falsifyRevision, "linearization: Failure"},
		{"an event that a client misses", dropEvent, "broke Reliable"},
		{"progress that goes back", falsifyProgress, "broke Bookmarkable"},
		{"a change that the witness misses", dropChange, "the witness has no change"},
	} {
		h := *passed
		h.reports = edited(h.reports, func(r *report.ClientReport) {
			r.KeyValue, r.Watch = slices.Clone(r.KeyValue), slices.Clone(r.Watch)
		})
		c.falsify(&h)
		err := h.validate(io.Discard)
		assert.T(t, err != nil && strings.Contains(err.Error(), c.complaint), c.name, err)
	}
}

// editEarliest edits the earliest answer that fits. To reject a later one, the checker would have
// to try many more orders.
func (h *history) editEarliest(
	fits func(model.EtcdRequest, model.MaybeEtcdResponse) bool, edit func(*model.MaybeEtcdResponse),
) {
	var first *porcupine.Operation
	for _, r := range h.reports {
		for i, op := range r.KeyValue {
			if fits(op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse)) &&
				(first == nil || op.Return < first.Return) {
				first = &r.KeyValue[i]
			}
		}
	}
	a := first.Output.(model.MaybeEtcdResponse)
	edit(&a)
	first.Output = a
}

// falsifyValue lets a read return a value that no client has written.
func falsifyValue(h *history) {
	h.editEarliest(func(q model.EtcdRequest, a model.MaybeEtcdResponse) bool {
		return a.Range != nil && len(a.Range.KVs) > 0 && q.Range.Revision == 0
	}, func(a *model.MaybeEtcdResponse) {
		a.Range = editedAt(a.Range, func(r *model.RangeResponse) {
			r.KVs = slices.Clone(r.KVs)
			r.KVs[0].Value = model.ToValueOrHash("falsified")
		})
	})
}

// falsifyRevision lets a put answer with the revision of an etcd without keys.
func falsifyRevision(h *history) {
	h.editEarliest(func(q model.EtcdRequest, a model.MaybeEtcdResponse) bool {
		return a.Txn != nil && !a.Txn.Failure && q.Txn.OperationsOnSuccess[0].Type == model.PutOperation
	}, func(a *model.MaybeEtcdResponse) { a.Revision = 1 })
}

// longestWatch returns the watch with the most answers that have events, and their positions. The
// caller may edit its answers.
func (h *history) longestWatch() (longest *model.WatchOperation, withEvents []int) {
	for _, r := range h.reports {
		for i, w := range r.Watch {
			var found []int
			for k, a := range w.Responses {
				if len(a.Events) > 0 {
					found = append(found, k)
				}
			}
			if len(found) > len(withEvents) {
				longest, withEvents = &r.Watch[i], found
			}
		}
	}
	longest.Responses = slices.Clone(longest.Responses)
	return longest, withEvents
}

// dropEvent removes one event from the middle of a watch.
func dropEvent(h *history) {
	w, withEvents := h.longestWatch()
	a := &w.Responses[withEvents[len(withEvents)/2]]
	a.Events = a.Events[1:]
}

// falsifyProgress ends a watch with a report of progress below its events.
func falsifyProgress(h *history) {
	w, _ := h.longestWatch()
	w.Responses = append(w.Responses, model.WatchResponse{IsProgressNotify: true, Revision: h.changes[0].Rev})
}

// dropChange removes a change that a client has seen from those of the witness.
func dropChange(h *history) {
	w, withEvents := h.longestWatch()
	seen := w.Responses[withEvents[0]].Events[0].Revision
	h.changes = slices.DeleteFunc(slices.Clone(h.changes), func(c change) bool { return c.Rev == seen })
}
