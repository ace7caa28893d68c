package recovery

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/store"
)

// treeOf returns a tree with these files, each at the next revision.
func treeOf(t *testing.T, files ...string) store.View {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		at := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	}
	return st.View()
}

func TestStateOf(t *testing.T) {
	off := treeOf(t, ctl.ID, "ID1", "/a", "1")
	assert.Equal(t, State{Root: "ID1", Cluster: "ID1", Rev: 2, Fast: true}, StateOf(off))
	assert.T(t, IsRecorded(off))

	groups := []JournalGroup{{"A", "B"}, {"B", "C"}}
	marked := treeOf(t, ctl.ID, "ID2", ctl.Origin, "ID1 7", ctl.Journals, string(FormatGroups(groups)), ctl.Begun,
		"ID0 ID2 1")
	line := lineage.Line{{From: "ID1", Last: 7, To: "ID2", Kind: ctl.ForkRestored}}
	assert.Equal(t, State{Root: "ID0", Cluster: "ID2", First: 1, Rev: 4, Groups: groups, Fast: true, Line: line}, StateOf(marked))
	assert.T(t, IsRecorded(marked))

	// The report of B is from before the founding record, and that of C is about another cluster.
	reported := treeOf(t, ctl.ID, "ID2", ctl.Journals, string(FormatGroups(groups)), ctl.Begun,
		"ID0 ID2 1", ctl.Durable, "true\n",
		ctl.Saved+"/A", "3 ID2", ctl.Saved+"/B", "2 ID2", ctl.Saved+"/C", "5 ID0")
	assert.Equal(t,
		State{
			Root:    "ID0",
			Cluster: "ID2",
			First:   1,
			Rev:     7,
			Groups:  groups,
			Fast:    true,
			Saved:   map[string]int64{"A": 3},
		}, StateOf(reported))
	onDisk := treeOf(t, ctl.ID, "ID2", ctl.Journals, "A B", ctl.Begun, "ID0 ID2 1",
		ctl.Durable, "true\n",
		ctl.Saved+"/A", "4 ID2", ctl.Saved+"/B", "4 ID2")
	assert.T(t, !StateOf(onDisk).Fast)

	unmarked := treeOf(t, ctl.ID, "ID3", ctl.Origin, "ID2 70", ctl.Journals, "A", ctl.Begun,
		"ID0 ID2 1", ctl.Saved+"/A", "5 ID3")
	line = lineage.Line{{From: "ID2", Last: 70, To: "ID3", Kind: ctl.ForkRestored}}
	assert.Equal(t,
		State{Root: "ID0", Cluster: "ID2", First: 1, Rev: 70, Groups: []JournalGroup{{"A"}}, Fast: true, Line: line},
		StateOf(unmarked))
	assert.T(t, !IsRecorded(unmarked))
}

// The report of A is a late one, about the previous cluster.
func TestModeFromBeforeFoundingIsOnDisk(t *testing.T) {
	files := []string{ctl.Durable, "true", ctl.ID, "ID2", ctl.Journals, "A", ctl.Saved + "/A", "1 ID0"}
	for _, record := range []string{"ID0 ID2 2", "ID0 ID2 2 serving"} {
		assert.T(t, !isFast(treeOf(t, append(files, ctl.Begun, record)...)), record)
		assert.T(t, isFast(treeOf(t, append(files, ctl.Begun, record, ctl.Durable, "true")...)), record)
	}
}

func TestIsServing(t *testing.T) {
	begun := "ID0 ID2 1"
	files := []string{ctl.ID, "ID2", ctl.Journals, "A", ctl.Begun, begun}
	marked := treeOf(t, append(files, ctl.Saved+"/A", "2 ID2")...)
	assert.T(t, IsRecorded(marked) && !mayServe(marked) && !IsServing(marked))
	saved := treeOf(t, append(files, ctl.Saved+"/A", "3 ID2")...)
	assert.T(t, mayServe(saved) && !IsServing(saved))
	serving := treeOf(t, append(files, ctl.Begun, begun+" serving")...)
	assert.T(t, IsServing(serving) && IsRecorded(serving))
	assert.Equal(t, int64(1), StateOf(serving).First)
	assert.T(t, !MayGrant(serving))
	granting := treeOf(t, append(files, ctl.Begun, begun+" serving granting")...)
	assert.T(t, MayGrant(granting) && IsServing(granting) && IsRecorded(granting))
	assert.Equal(t, begun+" serving granting", string(ctl.FormatBegun(FoundingAt(serving, ctl.PhaseGranting))))

	first := treeOf(t, ctl.ID, "ID1", ctl.Journals, "A", ctl.Begun, "ID1 ID1 1")
	assert.T(t, IsServing(first) && MayGrant(first) && IsServing(treeOf(t, ctl.ID, "ID1")))
	assert.T(t, !IsServing(treeOf(t, ctl.ID, "ID1", ctl.Journals, "A", ctl.Begun, "damaged")))
}

func TestDurable(t *testing.T) {
	assert.Equal(t, int64(0), Durable(treeOf(t, ctl.ID, "ID1")))
	files := []string{
		ctl.ID, "ID1", ctl.Journals, "A B C", ctl.Saved + "/A", "10 ID1", ctl.Saved + "/B", "30 ID0", ctl.Saved + "/C",
		"20 ID1",
	}
	assert.Equal(t, int64(10), Durable(treeOf(t, files...))) // B was last of another cluster
	files = append(files, ctl.Saved+"/B", "30 ID1")
	assert.Equal(t, int64(20), Durable(treeOf(t, files...)))
	assert.Equal(t, int64(0), Durable(treeOf(t, append(files, ctl.Journals, "A B C\nB C D E")...)))
	assert.Equal(t, int64(5),
		Durable(treeOf(t, append(files, ctl.Journals, "A B C\nB C D E", ctl.Saved+"/D", "5 ID1")...)))
}

// The groups in a tree decide which nodes may be members.
func TestGroupsOfTreeAllow(t *testing.T) {
	allows := func(v store.View, members []string) bool {
		s := StatusOf(v)
		s.Serving = true
		return s.Allows(JournalsOf(v, members))
	}
	nodes := []string{ctl.ID, "ID1"}
	for _, id := range []string{"A", "B", "C", "D"} {
		nodes = append(nodes, ctl.NodeFile(id+"1", ctl.Journal), id)
	}

	off := treeOf(t, nodes...)
	assert.T(t, allows(off, []string{"D1", "X1"}))
	one := treeOf(t, append(nodes, ctl.Journals, "A B C")...)
	changing := append(nodes, ctl.Journals, "A B C\nA B D")
	written := treeOf(t, append(changing, ctl.Saved+"/A", "5 ID1", ctl.Saved+"/B", "6 ID1")...)
	saved := treeOf(t, append(changing, ctl.Saved+"/A", "6 ID1", ctl.Saved+"/B", "7 ID1")...)
	for _, c := range []struct {
		name    string
		v       store.View
		members []string
		may     bool
	}{
		{"all", one, []string{"A1", "B1", "C1"}, true},
		{"two of three", one, []string{"A1", "C1"}, true},
		{"one of three", one, []string{"A1"}, false},
		{"a node without a journal", one, []string{"A1", "B1", "X1"}, false},
		{"a journal that is not in the Set", one, []string{"A1", "B1", "D1"}, false},
		{"the same journal twice", one, []string{"A1", "A1", "B1"}, false},
		{"before the next Set is on disk", written, []string{"A1", "B1", "D1"}, false},
		{"once the next Set is on disk", saved, []string{"A1", "B1", "D1"}, true},
		{"a mix of both Sets", saved, []string{"A1", "C1", "D1"}, false},
	} {
		assert.Equal(t, c.may, allows(c.v, c.members), c.name)
	}
}
