package durable

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Nodes of older releases show the newest state that the journals' reports in their own tree prove
// durable. While such a node is registered, all nodes use only this proof: the reports of the journals
// in the tree, at a revision s. A linearizable read that begins after the answer to a write finds s,
// too. A node that has not learned yet that an older one has registered may still answer by the reports
// that nodes send directly. So in its first moment the older node can miss a write.

// NeedsTree reports whether only the journals' reports in the tree count as proof that a write is
// durable. That is the case in the durable mode while a node of an older release is registered.
func (t *Tracker) NeedsTree() bool { return t.ByDefault() && t.treeOnly.Load() }

// hasOlderNodes reports whether a node of an older release is registered. Such a node answers reads from
// the latest state that its tree proves durable, and does not wait for a newer state.
func hasOlderNodes(v store.View) bool {
	nodes, err := v.Entries(ctl.Nodes, 0)
	if err != nil {
		return false // No nodes are registered.
	}
	for id := range nodes {
		reads, _ := v.Get(ctl.NodeFile(id, ctl.Reads))
		if _, registered := v.Get(ctl.NodeFile(id, ctl.Hostname)); registered > 0 && string(reads) != ctl.NewestReads {
			return true
		}
	}
	return false
}
