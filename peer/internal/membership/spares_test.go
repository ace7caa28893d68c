package membership

import (
	"strconv"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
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

// A spare takes a slot for a member of version 1.1.0 only if that one's stop would cost quorum.
func TestAwaitedMember(t *testing.T) {
	// Each member has stopped (s), is leaving (l), or runs (r).
	for members, takes := range map[string]bool{
		"slr": true, "sslrr": true, "srr": false, "lrr": false, "llr": false, "ssr": false, "slrrr": false,
	} {
		st, set := writableStore(t)
		states := make(map[string]rune)
		for i, state := range members {
			id := handshake.NewID()
			states[id] = state
			set(ctl.SlotFile(strconv.Itoa(i)), id)
			set(ctl.NodeFile(id, ctl.Addr), "h:1")
			if state != 'r' {
				set(ctl.NodeFile(id, ctl.Leaving), "true")
			}
			if state != 's' {
				set(ctl.NodeFile(id, ctl.Writable), "true")
			}
		}
		now := int64(1)
		k := New(Config{Me: &handshake.Identity{ID: handshake.NewID()}, Store: st, Now: func() int64 { return now }})
		set(ctl.NodeFile(k.Me.ID, ctl.Journal), "J")

		id, again := k.awaitedMember(st.View())
		assert.Equal(t, "", id, members)
		assert.Equal(t, takes, again > 0, members)
		now += int64(time.Second)
		id, _ = k.awaitedMember(st.View())
		assert.Equal(t, takes, id != "", members)
		assert.Equal(t, takes, states[id] == 's', members)
	}
}
