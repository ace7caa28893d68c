package durable

import (
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Nodes of older releases show the newest state of which their store proves that it is durable.
// While such a node is registered, all nodes use only this proof: the reports of the journals in
// the tree, at a revision s. A linearizable read that begins after the answer to a write finds s,
// too. A node that has not learned yet that an older one has registered may still answer by other
// reports. So in its first moment the older node can miss a write.

// NeedsTree reports whether writes wait for the reports of the journals in the tree.
func (t *Tracker) NeedsTree() bool { return t.ByDefault() && t.treeOnly.Load() }

// hasOlderNodes reports whether a node may show the durable state of which its tree knows, and not
// wait for a newer one.
func hasOlderNodes(v store.View) bool {
	nodes, err := v.Entries(ctl.Nodes, 0)
	if err != nil {
		return false // there are none
	}
	for id := range nodes {
		reads, _ := v.Get(ctl.NodeFile(id, ctl.Reads))
		if _, registered := v.Get(ctl.NodeFile(id, ctl.Hostname)); registered > 0 && string(reads) != ctl.NewestReads {
			return true
		}
	}
	return false
}
