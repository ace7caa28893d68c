package btree

import (
	"iter"
	"slices"
	"strings"
)

// Entry is a key with its id.
type Entry struct {
	Key  string
	ID   uint32
	Kind Kind
}

// Build returns a tree with these entries, which must come in the order of their keys, and be at
// least one. It builds the tree from the leaves up. Inserting the entries one by one takes several
// times as long.
func Build(entries iter.Seq[Entry], edit uint64) *Node {
	var row []*Node
	leaf := make([]Entry, 0, Fan)
	for e := range entries {
		if len(leaf) == Fan {
			row = append(row, newLeaf(leaf, edit))
			leaf = leaf[:0]
		}
		leaf = append(leaf, e)
	}

	row = append(row, newLeaf(leaf, edit))
	for len(row) > 1 {
		var above []*Node
		for some := range slices.Chunk(row, Fan) {
			above = append(above, newInnerNode(some, edit))
		}
		row = above
	}
	return row[0]
}

// newLeaf returns a leaf with copies of the entries. The keys share one piece of memory. So they do not
// keep the caller's strings alive.
func newLeaf(entries []Entry, edit uint64) *Node {
	var all strings.Builder
	for _, e := range entries {
		all.WriteString(e.Key)
	}
	text, keys := all.String(), make([]string, len(entries))
	n := &Node{edit: edit, ids: make([]uint32, len(entries))}
	for i, e := range entries {
		keys[i], text = text[:len(e.Key)], text[len(e.Key):]
		n.ids[i] = e.ID
		n.setKind(i, e.Kind)
	}
	n.keys = newKeyset(keys)
	return n
}

// newInnerNode returns the parent of the nodes in row.
func newInnerNode(row []*Node, edit uint64) *Node {
	n := &Node{edit: edit, kids: make([]kid, len(row))}
	keys := make([]string, len(row))
	for i, k := range row {
		keys[i], n.kids[i] = k.keys.keys[0], kid{k, k.Count()}
		n.changed = max(n.changed, k.changed)
	}
	n.keys = newKeyset(keys)
	return n
}
