package membership

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// writableStore returns an empty store, and a function that sets a file at the next revision.
func writableStore(t *testing.T) (st *store.Store, set func(path, value string)) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return st, func(path, value string) {
		m, err := store.EncodeSet(path, []byte(value), store.Clobber)
		assert.Equal(t, nil, err)
		seqn := st.View().Applied() + 1
		st.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil)
	}
}

// A recovery needs the journal of a member that has given away its slot, until the end of the first
// group is on the disks of the second one. So the member stays for that long.
func TestFormerMemberAwaitsGroupOnDisk(t *testing.T) {
	st, set := writableStore(t)
	set(ctl.ID, "K")
	set(ctl.NodeFile("A", ctl.Journal), "OLD")
	next := func() handoverAction {
		o := observationFrom("S")
		o.recoverable, o.settled, o.leaving["A"] = true, true, 1
		o.plan = planSpares(&Cluster{View: st.View()}, "A")
		return after(time.Second, "A", o).do
	}
	save := func(journal string) {
		set(ctl.Saved+"/"+journal, string(ctl.SavedReport{Rev: st.View().Rev(), Cluster: "K", Format: store.Format}.Bytes()))
	}

	set(ctl.Journals, "OLD\nNEW\n")
	save("OLD")
	save("NEW")
	assert.Equal(t, keepWaiting, next())
	set(ctl.Journals, "NEW\n")
	save("OLD")
	assert.Equal(t, keepWaiting, next())
	save("NEW")
	assert.Equal(t, handedOver, next())
}
