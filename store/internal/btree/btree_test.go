package btree

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// sorted is the reference model of a B-tree.
type sorted map[string]sortedEntry

type sortedEntry struct {
	id   uint32
	kind Kind
}

func randomEntry(r *rand.Rand) sortedEntry { return sortedEntry{r.Uint32(), Dir + Kind(r.IntN(2))} }

// TestEdits grows and shrinks a tree by thousands of keys, and compares it with the model. Roots of
// earlier edits must stay as they were.
func TestEdits(t *testing.T) {
	testenv.SkipIfRace(t)
	r := rand.New(rand.NewPCG(7, 7))
	testEdits(t, r, nil, sorted{})
	for _, n := range []int{1, Fan, Fan + 1, 2500} {
		model := sorted{}
		for i := range n {
			model[fmt.Sprintf("/dir-1/%d", i)] = randomEntry(r)
		}
		root := Build(func(yield func(Entry) bool) {
			for _, key := range slices.Sorted(maps.Keys(model)) {
				if !yield(Entry{key, model[key].id, model[key].kind}) {
					return
				}
			}
		}, 0)
		compareTree(t, root, model, r)
		testEdits(t, r, root, model)
	}
}

func testEdits(t *testing.T, r *rand.Rand, root *Node, model sorted) {
	type moment struct {
		root *Node
		want []Entry
		rev  int64
	}

	var held []moment
	for edit := uint64(1); edit <= 120; edit++ {
		grow := edit/20%2 == 0
		for range 100 {
			key := fmt.Sprintf("/dir-%d/%d", r.IntN(3), r.IntN(3000))
			if r.IntN(10) == 0 {
				key = fmt.Sprintf("/z/%08d", edit*100) // at the end
			}
			root = editKey(root, model, key, edit, grow, r)
		}
		if root != nil {
			compareTree(t, root, model, r)
			if edit%10 == 0 {
				held = append(held, moment{root, entriesOf(root), int64(edit)})
			}
			if len(held) > 0 {
				last := held[len(held)-1]
				compareChanged(t, root, last.want, last.rev, r)
			}
		}
	}

	for _, m := range held {
		assert.T(t, slices.Equal(m.want, entriesOf(m.root)))
	}
	for key := range model {
		root = removeKey(root, model, key, 1000)
	}
	assert.Equal(t, (*Node)(nil), root)
}

func editKey(root *Node, model sorted, key string, edit uint64, grow bool, r *rand.Rand) *Node {
	var s Cursor
	s.Seek(root, key)
	e, ok := model[key]
	switch {
	case !ok && (grow || r.IntN(4) == 0):
		e = randomEntry(r)
		model[key] = e
		return s.Insert(key, e.id, e.kind, int64(edit), edit)
	case ok && (grow || r.IntN(4) == 0):
		e.kind = Kind(r.IntN(3))
		model[key] = e
		return s.SetKind(e.kind, int64(edit), edit)
	case len(model) > 0:
		for key := range model { // any
			return removeKey(root, model, key, edit)
		}
	}
	return root
}

// TestRemoveFiles removes files in lots, from a random one on. Directories between them stay.
func TestRemoveFiles(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	model := sorted{}
	var root *Node
	for range 3000 {
		root = editKey(root, model, fmt.Sprintf("/dir-1/%d", r.IntN(3000)), 1, true, r)
	}

	for edit := uint64(2); edit < 50; edit++ {
		before := entriesOf(root)
		published, keys := root, slices.Sorted(maps.Keys(model))
		keys = keys[r.IntN(len(keys)):]
		left := r.IntN(100)
		var c Cursor
		for c.Seek(root, keys[0]); left > 0 && c.SkipToLiving(); {
			var done int
			root, done = c.RemoveFiles(left, int64(edit), edit)
			left -= done
			for _, key := range keys {
				if done > 0 && model[key].kind == File {
					model[key] = sortedEntry{model[key].id, Gone}
					done--
				}
			}
		}
		compareTree(t, root, model, r)
		compareChanged(t, root, before, int64(edit-1), r)
		assert.T(t, slices.Equal(before, entriesOf(published)))
	}
}

func removeKey(root *Node, model sorted, key string, edit uint64) *Node {
	var s Cursor
	s.Seek(root, key)
	if model[key].kind != Gone {
		s.SetKind(Gone, int64(edit), edit)
	}
	delete(model, key)
	return s.Remove(edit)
}

func entriesOf(root *Node) (list []Entry) {
	var s Cursor
	for s.Seek(root, ""); s.SkipToEntry(); s.Next() {
		key, id := s.Entry()
		list = append(list, Entry{key, id, s.Kind()})
	}
	return list
}

// compareChanged checks that EachChangedLeaf yields, in a random range, all entries that the tree did not
// have at revision rev, when its entries were those of before.
func compareChanged(t *testing.T, root *Node, before []Entry, rev int64, r *rand.Rand) {
	from, to := fmt.Sprintf("/dir-%d/%d", r.IntN(2), r.IntN(3000)), fmt.Sprintf("/dir-%d/%d", 1+r.IntN(3), r.IntN(3000))
	known := make(map[Entry]bool)
	root.EachChangedLeaf(from, to, rev, func(l Leaf) bool {
		for i := range l.Len() {
			e := l.Entry(i)
			assert.T(t, from <= e.Key && e.Key < to && !known[e], e, from, to)
			known[e] = true
		}
		return true
	})
	for _, e := range before {
		known[e] = true
	}
	for _, e := range entriesOf(root) {
		assert.T(t, known[e] || e.Key < from || e.Key >= to, e, rev)
	}
	assert.T(t, root.EachChangedLeaf("", "\xff", root.changed, func(Leaf) bool { return false }))
}

// checkNode checks the form of the tree below n, whose keys are from low to below high. It returns
// its height, and counts its entries.
func checkNode(t *testing.T, n *Node, low, high string) (height int, count Count) {
	keys := n.keys.keys
	assert.T(t, slices.IsSorted(keys) && len(keys) > 0 && len(keys) <= Fan, keys)
	if n.isLeaf() {
		assert.Equal(t, len(keys), len(n.ids))
		assert.T(t, keys[0] >= low && keys[len(keys)-1] < high, keys, low, high)
		return 1, n.Count()
	}

	assert.Equal(t, len(keys), len(n.kids))
	for i, k := range n.kids {
		l, h := low, high
		if i > 0 {
			l = keys[i]
		}
		if i+1 < len(keys) {
			h = keys[i+1]
		}
		kidHeight, kidCount := checkNode(t, k.Node, l, h)
		assert.Equal(t, k.count, kidCount)
		assert.T(t, height == 0 || height == kidHeight)
		height = kidHeight
		count.add(kidCount)
	}
	return height + 1, count
}

func compareTree(t *testing.T, root *Node, model sorted, r *rand.Rand) {
	var want []Entry
	var living, files []string
	var wantIDs, fileIDs []uint32
	for _, key := range slices.Sorted(maps.Keys(model)) {
		e := model[key]
		want, wantIDs = append(want, Entry{key, e.id, e.kind}), append(wantIDs, e.id)
		if e.kind != Gone {
			living = append(living, key)
		}
		if e.kind == File {
			files, fileIDs = append(files, key), append(fileIDs, e.id)
		}
	}

	assert.T(t, slices.Equal(want, entriesOf(root)))
	assert.Equal(t, Count{len(living), len(files)}, root.Count())
	checkNode(t, root, "", "\xff")
	var ids []uint32
	root.EachLeaf(func(some []uint32) bool {
		ids = append(ids, some...)
		return true
	})

	assert.T(t, slices.Equal(wantIDs, ids))
	for range 50 {
		key := fmt.Sprintf("/dir-%d/%d", r.IntN(4), r.IntN(3000))
		rank, _ := slices.BinarySearch(living, key)
		fileRank, _ := slices.BinarySearch(files, key)
		assert.Equal(t, Count{rank, fileRank}, root.CountBefore(key))

		to := fmt.Sprintf("/dir-%d/%d", r.IntN(4), r.IntN(3000))
		toRank, _ := slices.BinarySearch(files, to)
		wantBetween := fileIDs[fileRank:max(fileRank, toRank)]
		between := make([]uint32, 0, len(wantBetween))
		assert.T(t, root.EachFileBetween(key, to, func(id uint32) bool { between = append(between, id); return true }))
		assert.T(t, slices.Equal(wantBetween, between), key, to)
		assert.Equal(t, len(between) == 0, root.EachFileBetween(key, to, func(uint32) bool { return false }))

		var s Cursor
		_, ok := model[key]
		s.Seek(root, key)
		assert.Equal(t, ok, s.Found)
		i := r.IntN(len(living) + 2)
		s.SeekNth(root, i)
		assert.Equal(t, i < len(living), s.Found)
		if s.Found {
			key, _ := s.Entry()
			assert.Equal(t, living[i], key)
		}
	}
}
