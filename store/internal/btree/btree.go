// Package btree maps strings to ids. Its trees are copied on write, so a reader can use a root for
// as long as it likes, while one writer makes new trees from it. They count their living entries
// and their files, so finding the n-th entry, or the number of files between two keys, takes O(log
// n) steps. An entry is living if it is a file or a directory, and not the tombstone of a deleted one.
// An edit is a copy-on-write generation: the writer changes only nodes of its own edit in place.
// Each node also knows the last revision that changed its counts, so a reader can find the few parts of
// a tree whose counts do not hold for an older revision.
package btree

import (
	"math/bits"
	"runtime"
	"slices"

	"github.com/ha/doozer/internal/sys/work"
)

// Fan is the maximum number of entries of a node. It is small enough that a leaf's bit sets each fit in
// one word.
const Fan = 32

// Kind says what an entry is in the newest revision.
type Kind byte

// The kinds of entries. Dir and File entries are called living. Gone marks a deleted path.
const (
	Gone Kind = iota
	Dir
	File
)

// Count holds two numbers for a part of a tree: its living (not deleted) entries, and the files among
// them.
type Count struct{ Living, Files int }

func (c *Count) add(d Count) {
	c.Living += d.Living
	c.Files += d.Files
}

// minus returns the difference between two counts.
func (c Count) minus(d Count) Count { return Count{c.Living - d.Living, c.Files - d.Files} }

// Node is a node of a tree. The root stands for the tree; nil is the empty tree. Each node has the
// number of the copy-on-write generation (edit) that created it. The writer changes nodes of its current
// generation in place. Other nodes are published, and are copied before a change.
type Node struct {
	edit    uint64
	changed int64 // the latest revision that inserted an entry below this node, or changed its kind
	keys    *keyset

	ids   []uint32 // in a leaf, the id of each key
	live  uint64   // in a leaf, bit i is set if key i is a file or directory in the newest revision
	files uint64   // in a leaf, bit i is set if key i is a file

	kids []kid // the children of an inner node; for i > 0, keys[i] <= the lowest key in kids[i]
}

type kid struct {
	*Node
	count Count
}

func (n *Node) isLeaf() bool { return n.kids == nil }

// Count counts the entries below n, which may be nil.
func (n *Node) Count() (sum Count) {
	if n == nil {
		return sum
	}
	if n.isLeaf() {
		return n.countFirst(len(n.ids))
	}
	for i := range n.kids {
		sum.add(n.kids[i].count)
	}
	return sum
}

// countFirst counts the first entries of a leaf.
func (n *Node) countFirst(entries int) Count {
	mask := uint64(1)<<entries - 1
	return Count{bits.OnesCount64(n.live & mask), bits.OnesCount64(n.files & mask)}
}

// clone returns a copy of n for the copy-on-write generation edit. It shares the keyset, which is
// immutable.
func (n *Node) clone(edit uint64) *Node {
	c := *n
	c.edit, c.ids, c.kids = edit, slices.Clone(n.ids), slices.Clone(n.kids)
	return &c
}

// EachLeaf calls fn with the ids of each leaf, at most Fan, in the order of the keys, until fn returns
// false. The ids include those of deleted entries. It returns false if fn did.
func (n *Node) EachLeaf(fn func(ids []uint32) bool) bool {
	if n == nil {
		return true
	}
	if n.isLeaf() {
		return fn(n.ids)
	}
	for i := range n.kids {
		if !n.kids[i].EachLeaf(fn) {
			return false
		}
	}
	return true
}

// Cursor is a position in a tree: the nodes from the root to a leaf, and the index in each. With
// this fan-out, a tree that fits into memory is always lower than maxHeight.
type Cursor struct {
	nodes  [maxHeight]*Node
	at     [maxHeight]int
	height int
	Found  bool // whether the latest Seek or SeekNth has found an entry
}

const maxHeight = 16

// Seek moves to key, or to the position where it would be inserted.
func (c *Cursor) Seek(root *Node, key string) {
	work.Count(work.Search + work.Bytes(len(key)))
	c.height, c.Found = 0, false
	for n := root; n != nil; {
		at, found := n.keys.search(key)
		if !n.isLeaf() && !found && at > 0 {
			at--
		}
		c.nodes[c.height], c.at[c.height] = n, at
		c.height++
		if n.isLeaf() {
			c.Found = found
			return
		}
		n = n.kids[at].Node
	}
}

// leafPosition returns the leaf and the index in it.
func (c *Cursor) leafPosition() (*Node, int) {
	return c.nodes[c.height-1], c.at[c.height-1]
}

// Entry returns the key and the id at the cursor, which must be at an entry.
func (c *Cursor) Entry() (string, uint32) {
	n, at := c.leafPosition()
	return n.keys.keys[at], n.ids[at]
}

// Kind returns what the entry at the cursor is.
func (c *Cursor) Kind() Kind {
	n, at := c.leafPosition()
	return n.kindAt(at)
}

// kindAt returns what an entry of a leaf is.
func (n *Node) kindAt(at int) Kind { return Kind(n.live>>at&1 + n.files>>at&1) }

// makeWritable copies the nodes on the cursor's path that are not from the copy-on-write generation
// edit, so that they may be changed. It returns the root.
func (c *Cursor) makeWritable(edit uint64) *Node {
	for i, n := range c.nodes[:c.height] {
		if n.edit == edit {
			continue
		}
		c.nodes[i] = n.clone(edit)
		if i > 0 {
			c.nodes[i-1].kids[c.at[i-1]].Node = c.nodes[i]
		}
	}
	return c.nodes[0]
}

// SetKind changes what the entry at the cursor is from revision rev on, and returns the root. The cursor
// stays valid.
func (c *Cursor) SetKind(kind Kind, rev int64, edit uint64) *Node {
	root := c.makeWritable(edit)
	n, at := c.leafPosition()
	before := n.Count()
	n.setKind(at, kind)
	c.recordChange(n.Count().minus(before), rev)
	return root
}

// RemoveFiles marks up to limit files as deleted at revision rev, from the cursor to the end of its leaf,
// and moves the cursor past them. It returns the root, and the number of files that it changed.
func (c *Cursor) RemoveFiles(limit int, rev int64, edit uint64) (root *Node, done int) {
	root = c.makeWritable(edit)
	n, at := c.leafPosition()
	for ; at < len(n.ids) && done < limit; at++ {
		if n.files>>at&1 == 1 {
			n.setKind(at, Gone)
			done++
		}
	}
	c.at[c.height-1] = at
	c.recordChange(Count{-done, -done}, rev)
	return root, done
}

// setKind sets the bits of an entry of a leaf.
func (n *Node) setKind(at int, kind Kind) {
	n.live &^= 1 << at
	n.files &^= 1 << at
	if kind != Gone {
		n.live |= 1 << at
	}
	if kind == File {
		n.files |= 1 << at
	}
}

// recordChange records a change of the leaf at revision rev in all nodes on the cursor's path. It adds
// the difference to the counts above the leaf.
func (c *Cursor) recordChange(more Count, rev int64) {
	for i, n := range c.nodes[:c.height] {
		n.changed = max(n.changed, rev)
		if !n.isLeaf() {
			n.kids[c.at[i]].count.add(more)
		}
	}
}

// Insert inserts an entry of revision rev at the cursor, which Seek did not find, and returns the root.
func (c *Cursor) Insert(key string, id uint32, kind Kind, rev int64, edit uint64) *Node {
	if c.height == 0 {
		root := newLeaf([]Entry{{key, id, kind}}, edit)
		root.changed = rev
		return root
	}

	c.makeWritable(edit)
	n, at := c.leafPosition()
	n.keys = n.keys.insert(at, key)
	if at == len(n.ids) {
		n.ids = append(n.ids, id)
	} else {
		n.ids = insertAt(n.ids, at, id)
	}

	n.live, n.files = insertBit(n.live, at), insertBit(n.files, at)
	root := c.SetKind(kind, rev, edit)

	for i := c.height - 1; len(c.nodes[i].keys.keys) > Fan; i-- {
		left, right := c.nodes[i], c.nodes[i].split(c.at[i])
		if i == 0 {
			return newInnerNode([]*Node{left, right}, edit)
		}
		up, at := c.nodes[i-1], c.at[i-1]
		up.kids[at].count = left.Count()
		up.kids = insertAt(up.kids, at+1, kid{right, right.Count()})
		up.keys = up.keys.splitEntry(at, left.keys.keys[0], right.keys.keys[0])
		c.at[i-1] = at + 1
	}
	return root
}

// split moves the upper half of n to a new node, after an insertion at position at. An insertion at the
// end is probably part of an ascending series. In that case only the new entry moves, and n stays full.
func (n *Node) split(at int) *Node {
	mid := (Fan + 1) / 2
	if at == Fan {
		mid = Fan
	}

	right := &Node{edit: n.edit, changed: n.changed, live: n.live >> mid, files: n.files >> mid}
	n.keys, right.keys = n.keys.splitAt(mid)
	if n.isLeaf() {
		n.ids, right.ids = slices.Clone(n.ids[:mid]), slices.Clone(n.ids[mid:])
		n.live &= 1<<mid - 1
		n.files &= 1<<mid - 1
	} else {
		n.kids, right.kids = slices.Clone(n.kids[:mid]), slices.Clone(n.kids[mid:])
	}
	return right
}

// insertBit makes room for a bit at position at.
func insertBit(word uint64, at int) uint64 {
	low := word & (1<<at - 1)
	return (word&^low)<<1 | low
}

// insertAt is slices.Insert without spare capacity, because most nodes never grow again.
func insertAt[T any](s []T, at int, x T) []T {
	t := make([]T, len(s)+1)
	copy(t, s[:at])
	t[at] = x
	copy(t[at+1:], s[at:])
	return t
}

// Remove removes the entry at the cursor, which must be marked as deleted (Gone). It returns the root,
// or nil if the tree is empty now.
func (c *Cursor) Remove(edit uint64) *Node {
	root := c.makeWritable(edit)
	n, at := c.leafPosition()
	n.keys = n.keys.remove(at)
	n.ids = removeAt(n.ids, at)
	n.live, n.files = removeBit(n.live, at), removeBit(n.files, at)
	for i := c.height - 1; i > 0; i-- {
		if !c.nodes[i-1].shrinkKid(c.at[i-1], edit) {
			break
		}
	}

	if root.keys == nil {
		return nil
	}
	for !root.isLeaf() && len(root.kids) == 1 {
		root = root.kids[0].Node
	}
	return root
}

// shrinkKid removes kid i if it is empty, and merges it with a neighbour if both are small. It
// reports whether n has fewer kids now.
func (n *Node) shrinkKid(i int, edit uint64) bool {
	k := n.kids[i]
	if k.keys == nil {
		n.removeKid(i)
		return true
	}
	if len(k.keys.keys) > Fan/4 || len(n.kids) == 1 {
		return false
	}

	left := max(i-1, 0)
	a, b := n.kids[left], n.kids[left+1]
	if len(a.keys.keys)+len(b.keys.keys) > Fan/2 {
		return false
	}

	bound := n.keys.keys[left+1]
	if b.isLeaf() {
		bound = b.keys.keys[0]
	}

	merged := a.mergeWith(b.Node, bound, edit)
	n.kids[left] = kid{merged, merged.Count()}
	n.removeKid(left + 1)
	return true
}

// removeKid removes kid i and its key.
func (n *Node) removeKid(i int) {
	n.keys = n.keys.remove(i)
	n.kids = removeAt(n.kids, i)
}

// mergeWith returns a new node with the entries of n, followed by those of next, which are all at or
// above bound. The first key of an inner node need not be a lower bound of its entries, so bound
// replaces the first key of next.
func (n *Node) mergeWith(next *Node, bound string, edit uint64) *Node {
	return &Node{
		edit:    edit,
		changed: max(n.changed, next.changed),
		keys:    newKeyset(slices.Concat(n.keys.keys, []string{bound}, next.keys.keys[1:])),
		ids:     slices.Concat(n.ids, next.ids),
		live:    n.live | next.live<<len(n.ids),
		files:   n.files | next.files<<len(n.ids),
		kids:    slices.Concat(n.kids, next.kids),
	}
}

// removeBit removes the bit at position at.
func removeBit(word uint64, at int) uint64 {
	low := word & (1<<at - 1)
	return word>>1&^(1<<at-1) | low
}

func removeAt[T any](s []T, at int) []T {
	t := make([]T, 0, len(s)-1)
	return append(append(t, s[:at]...), s[at+1:]...)
}

// CountBefore counts the entries whose keys are less than key.
func (n *Node) CountBefore(key string) (sum Count) {
	work.Count(work.Search + work.Bytes(len(key)))
	for n != nil {
		at, found := n.keys.search(key)
		if n.isLeaf() {
			sum.add(n.countFirst(at))
			return sum
		}
		if !found && at > 0 {
			at--
		}
		for i := range at {
			sum.add(n.kids[i].count)
		}
		n = n.kids[at].Node
	}
	return sum
}

// CountBetween counts the entries e with from <= e < to.
func (n *Node) CountBetween(from, to string) Count {
	if from >= to {
		return Count{}
	}
	return n.CountBefore(to).minus(n.CountBefore(from))
}

// EachFileBetween yields the ids of the files f with from <= f < to, in order. It returns false if
// yield did. It reads no keys, except on the way to both ends.
func (n *Node) EachFileBetween(from, to string, yield func(id uint32) bool) bool {
	return n == nil || n.eachFile(n.CountBefore(from).Files, n.CountBefore(to).Files, yield)
}

// eachFile yields the ids of the files in n's subtree whose positions, counted from 0, are in [first,
// end).
func (n *Node) eachFile(first, end int, yield func(id uint32) bool) bool {
	work.Count(work.Visit * max(min(end, Fan), 1))
	for files := n.files; files != 0 && end > 0; files &= files - 1 { // runs only if n is a leaf
		if first <= 0 && !yield(n.ids[bits.TrailingZeros64(files)]) {
			return false
		}
		first, end = first-1, end-1
	}

	if end-max(first, 0) > Fan*Fan/4 {
		n.warmKids()
	}
	for i := 0; i < len(n.kids) && end > 0; i++ {
		files := n.kids[i].count.Files
		if max(first, 0) < files && !n.kids[i].eachFile(first, end, yield) {
			return false
		}
		first, end = first-files, end-files
	}
	return true
}

// warmKids loads the kids of a node, and then their ids, into the processor's caches. The loads of
// one loop are independent, so the memory serves several at once.
func (n *Node) warmKids() {
	var sum uint64
	for _, k := range n.kids {
		sum += k.edit + uint64(len(k.kids))
	}

	for _, k := range n.kids {
		if last := len(k.ids) - 1; last >= 0 {
			sum += uint64(k.ids[0] + k.ids[last])
		}
	}
	runtime.KeepAlive(sum)
}

// SeekNth moves to entry number i, counted from 0 and leaving out deleted entries. It sets Found to
// false if there are too few.
func (c *Cursor) SeekNth(n *Node, i int) {
	c.height, c.Found = 0, false
	for n != nil {
		at := 0
		if n.isLeaf() {
			at = nthBit(n.live, i)
			c.Found = at < len(n.ids)
		} else {
			for at < len(n.kids)-1 && i >= n.kids[at].count.Living {
				i -= n.kids[at].count.Living
				at++
			}
		}
		c.nodes[c.height], c.at[c.height] = n, at
		c.height++
		if n.isLeaf() {
			return
		}
		n = n.kids[at].Node
	}
}

// nthBit returns the position of the i-th set bit, counted from 0, or 64 if there are fewer.
func nthBit(word uint64, i int) int {
	for ; i > 0; i-- {
		word &= word - 1
	}
	return bits.TrailingZeros64(word)
}

// SkipToEntry moves a cursor that is past the end of its leaf to the next entry. It reports whether
// there is one.
func (c *Cursor) SkipToEntry() bool {
	i := c.height - 1
	if i < 0 {
		return false
	}
	if c.at[i] < len(c.nodes[i].ids) {
		return true
	}

	for i--; i >= 0 && c.at[i]+1 >= len(c.nodes[i].kids); i-- {
	}
	if i < 0 {
		return false
	}

	c.at[i]++
	for n := c.nodes[i]; !n.isLeaf(); i++ {
		n = n.kids[c.at[i]].Node
		c.nodes[i+1], c.at[i+1] = n, 0
	}
	return true
}

// Next moves the cursor by one position. Call SkipToEntry before the next use.
func (c *Cursor) Next() { c.at[c.height-1]++ }

// SkipToLiving moves the cursor past any deleted entries, and reports whether it then is at an entry. It
// takes O(log n) steps, however many entries it passes.
func (c *Cursor) SkipToLiving() bool {
	i := c.height - 1
	if i < 0 {
		return false
	}
	if n, at := c.leafPosition(); n.live>>at != 0 {
		c.at[i] += bits.TrailingZeros64(n.live >> at)
		return true
	}

	for i--; i >= 0; i-- {
		if c.at[i] = c.nodes[i].nextLivingKid(c.at[i] + 1); c.at[i] < len(c.nodes[i].kids) {
			break
		}
	}

	if i < 0 {
		c.height = 0
		return false
	}

	for n := c.nodes[i].kids[c.at[i]].Node; ; n = n.kids[c.at[i]].Node {
		i++
		c.nodes[i] = n
		if n.isLeaf() {
			c.at[i] = bits.TrailingZeros64(n.live)
			return true
		}
		c.at[i] = n.nextLivingKid(0)
	}
}

// nextLivingKid returns the index of the first child, from index i on, that contains an existing file or
// directory. If there is none, it returns the number of children.
func (n *Node) nextLivingKid(i int) int {
	for i < len(n.kids) && n.kids[i].count.Living == 0 {
		i++
	}
	return i
}
