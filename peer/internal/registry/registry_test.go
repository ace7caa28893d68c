package registry

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// treeOf returns a tree with these files, in pairs of a path and a value. The first file has
// revision 1.
func treeOf(t *testing.T, files ...string) store.View {
	t.Helper()
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		seqn := int64(i/2 + 1)
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil))
	}
	return st.View()
}

func TestMembers(t *testing.T) {
	a, b, c := "AAAAAAAAAAAAAAAA", "BBBBBBBBBBBBBBBB", "CCCCCCCCCCCCCCCC"
	v := treeOf(t,
		ctl.SlotFile("0"), b, ctl.SlotFile("1"), a, ctl.SlotFile("2"), a,
		ctl.SlotFile("3"), "", ctl.SlotFile("4"), c, ctl.SlotFile("5"), "a-typo",
		ctl.SlotFile("dir/6"), c, ctl.NodeFile(a, ctl.Addr), "x", ctl.NodeFile(b, ctl.Addr), "y",
		ctl.NodeFile(c, ctl.Addr), "", ctl.NodeFile("a-typo", ctl.Addr), "z")
	assert.Equal(t, []string{a, b}, Members(v))
	assert.Equal(t, 0, len(Members(treeOf(t))))
}

// A slot is free if it is empty or blank. Other text that is not a node's id is a mistake of an
// operator, and stays.
func TestFreeSlots(t *testing.T) {
	v := treeOf(t, ctl.SlotFile("0"), "a-typo", ctl.SlotFile("1"), "\n", ctl.SlotFile("2"), "")
	_, has := SlotOf(v, "AAAAAAAAAAAAAAAA")
	assert.T(t, !has)
	free, ok := SlotOf(v, "")
	assert.T(t, ok)
	assert.Equal(t, Slot{Path: ctl.SlotFile("1"), Rev: 2}, free)
}
