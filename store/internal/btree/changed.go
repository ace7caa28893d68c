package btree

import "github.com/ha/doozer/internal/sys/work"

// Leaf is consecutive entries of one leaf of a tree.
type Leaf struct {
	node       *Node
	first, end int
}

// Len returns the number of entries, including the deleted ones.
func (l Leaf) Len() int { return l.end - l.first }

// Entry returns entry number i, counted from 0.
func (l Leaf) Entry(i int) Entry {
	n, at := l.node, l.first+i
	return Entry{n.keys.keys[at], n.ids[at], n.kindAt(at)}
}

// EachChangedLeaf yields the entries e with from <= e < to, in order, but only of the leaves in which an
// entry was inserted or changed its kind after revision rev. All other entries had their present kind at
// rev. It returns false if yield did. n may be nil.
func (n *Node) EachChangedLeaf(from, to string, rev int64, yield func(Leaf) bool) bool {
	if n == nil || n.changed <= rev {
		return true
	}
	work.Count(work.Search + work.Bytes(len(from)+len(to)))
	first, found := n.keys.search(from)
	end, _ := n.keys.search(to)
	if n.isLeaf() {
		return first >= end || yield(Leaf{n, first, end})
	}

	if !found && first > 0 {
		first--
	}
	for i := first; i < max(end, 1); i++ { // the first child can have entries below the first key
		if !n.kids[i].EachChangedLeaf(from, to, rev, yield) {
			return false
		}
	}
	return true
}
