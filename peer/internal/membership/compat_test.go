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

// A spare takes a slot for a member of version 1.1.0 only if that one's stop would cost quorum.
func TestAwaitedMember(t *testing.T) {
	// Each member has stopped (s), is leaving (l), or runs (r).
	for members, takes := range map[string]bool{
		"slr": true, "sslrr": true, "srr": false, "lrr": false, "llr": false, "ssr": false, "slrrr": false,
	} {
		st, err := store.New(store.Config{})
		assert.Equal(t, nil, err)
		set := func(path, value string) {
			m, err := store.EncodeSet(path, []byte(value), store.Clobber)
			assert.Equal(t, nil, err)
			seqn := st.View().Applied() + 1
			st.Apply([]store.Entry{{Seqn: seqn, Mutation: m}}, seqn, nil)
		}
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
