package membership

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
)

// A member of a diskless cluster has no journal to lose when it gets its first one.
func TestFirstJournalIsNotReported(t *testing.T) {
	st, set := writableStore(t)
	old := handshake.NewID()
	set(ctl.Slots+"/0", old)
	set(ctl.NodeFile(old, ctl.Addr), "a:1")
	me := &handshake.Identity{ID: "NEW", Addr: "a:1", Journal: "K"}
	k := &Keeper{Config: Config{Me: me, Store: st, ExpectsDisk: true}}
	assert.Equal(t, "", k.expectedJournal(st.View()))

	set(ctl.NodeFile(old, ctl.Journal), "J")
	assert.Equal(t, "J", k.expectedJournal(st.View()))
}
