package durable

import (
	"sync"
	"sync/atomic"
)

// maxTold limits how many nodes are remembered. Each node has a new id when it starts again.
const maxTold = 256

// told has the reports that nodes have sent about the journals next to them. They arrive sooner
// than the reports in the tree.
type told struct {
	durable atomic.Int64 // rule(saved)

	mu    sync.Mutex
	saved map[string]int64 // by the id of a node: up to which revision its journal is on disk
	rule  Rule
}

// NoteSaved notes that the journal next to a node is on disk up to revision rev. The node must
// belong to this cluster.
func (t *Tracker) NoteSaved(node string, rev int64) {
	if t != nil && t.told.add(node, rev) {
		t.wakeWaiters()
	}
}

// add reports whether the revision is new.
func (d *told) add(node string, rev int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	before, has := d.saved[node]
	if rev <= before {
		return false
	}
	if d.saved == nil || !has && len(d.saved) >= maxTold {
		d.saved = make(map[string]int64) // the nodes that still run will report again
	}
	d.saved[node] = rev
	d.durable.Store(d.rule(d.saved))
	return true
}

// setRule replaces the rule. The caller has to do this after each change of the journals that
// count: a revision may be durable for the old journals, and not for the new ones.
func (d *told) setRule(rule Rule) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rule = rule
	d.durable.Store(rule(d.saved))
}
