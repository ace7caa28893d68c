package sim

import (
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/store"
)

// replica is a node's copy of the tree, in the product's own store.
type replica struct {
	*store.Store
	voters uint64 // the nodes in a slot that have an address, as bits
	addrs  uint64 // the nodes that have an address

	entries []store.Entry // not applied yet
}

// reader returns a file's value and revision, from a view or from the model.
type reader func(path string) ([]byte, int64)

// registeredNodes returns the nodes that have an address, as bits.
func (c *Cluster) registeredNodes(get reader) (set uint64) {
	for i, n := range c.nodes {
		if _, rev := get(n.addrFile); rev > 0 {
			set |= 1 << i
		}
	}
	return set
}

// findVoters returns the nodes in a slot that have an address, as bits.
func (c *Cluster) findVoters(get reader) (set uint64) {
	for slot := range uint8(maxSlots) {
		id, _ := get(slotPath(slot))
		if i, ok := c.indexOf(string(id)); ok {
			set |= 1 << i
		}
	}
	return set & c.registeredNodes(get)
}

// slotOf returns the first slot with node x and its revision, or -1. With x = -1, it returns the
// first empty slot.
func (n *node) slotOf(c *Cluster, x int) (slot int, rev int64) {
	var id consensus.ID
	if x >= 0 {
		id = c.nodes[x].id
	}
	v := n.store.View()
	for slot := range uint8(maxSlots) {
		if body, rev := v.Get(slotPath(slot)); rev > 0 && string(body) == id {
			return int(slot), rev
		}
	}
	return -1, 0
}

// readRegisters reads all registers.
func (n *node) readRegisters() (got [maxKeys]register) {
	v := n.store.View()
	for key := range uint8(maxKeys) {
		got[key] = registerOf(v.Get(keyPath(key)))
	}
	return got
}

// flushEntries applies the waiting entries, up to seqn to. The checker compares the results, and
// the changes that watchers see, with the log.
func (c *Cluster) flushEntries(n *node, to int64) {
	r, first := &n.store, len(n.codes)
	for i, err := range r.Apply(r.entries, to, nil) {
		n.codes = append(n.codes, codeOf(err))
		c.shown = max(c.shown, r.entries[i].Seqn)
	}
	c.check.checkChanges(n, n.codes[first:], r.Events(n.applied+1, to, nil))
	r.entries, n.applied = r.entries[:0], to
}

// updateVoters records the voters, and the seqn at which they change.
func (c *Cluster) updateVoters(n *node, seqn int64) {
	v := n.store.View()
	n.store.addrs = c.registeredNodes(v.Get)
	voters := c.findVoters(v.Get)
	if voters != n.store.voters {
		n.store.voters = voters
		n.changes = append(n.changes, consensus.Membership{From: seqn, Members: c.nodeIDs(voters)})
	}
}

// nodeIDs returns the ids of a set of nodes, sorted.
func (c *Cluster) nodeIDs(set uint64) []consensus.ID {
	var out []consensus.ID
	for i := range c.nodes {
		if set>>i&1 != 0 {
			out = append(out, c.nodes[i].id)
		}
	}
	slices.Sort(out)
	return out
}
