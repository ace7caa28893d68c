package durable

import (
	"sync"
	"sync/atomic"
)

// maxReports limits how many nodes are remembered. Each node has a new id when it starts again.
const maxReports = 256

// reports holds the revisions up to which the nodes say that their journals are on disk. Nodes send
// these reports directly, so they arrive sooner than the reports that journals write to the tree.
type reports struct {
	// durable is the durable revision, which the field rule computes from the reports in the field saved.
	durable atomic.Int64

	mu    sync.Mutex
	saved map[string]int64 // the last revision on each journal's disk, by node id
	rule  Rule
}

// NoteSaved notes that the journal next to a node is on disk up to revision rev. The node must
// belong to this cluster.
func (t *Tracker) NoteSaved(node string, rev int64) {
	if t != nil && t.reports.add(node, rev) {
		t.wakeWaiters()
	}
}

// add records that a node's journal has saved rev, and reports whether that is news.
func (r *reports) add(node string, rev int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, has := r.saved[node]
	if rev <= before {
		return false
	}
	if r.saved == nil || !has && len(r.saved) >= maxReports {
		r.saved = make(map[string]int64) // the nodes that still run will report again
	}
	r.saved[node] = rev
	r.durable.Store(r.rule(r.saved))
	return true
}

// setRule replaces the function that computes the durable revision from the reports. The caller has to
// do this after each change of the journals that count towards durability: a revision may be durable for
// the old journals, and not for the new ones.
func (r *reports) setRule(rule Rule) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rule = rule
	r.durable.Store(rule(r.saved))
}
