package membership

import (
	"net"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer/internal/handshake"
)

func TestPredecessorOfNodeThatDoesNotAnswerItself(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	assert.Equal(t, nil, err)
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()

	st, set := writableStore(t)
	set(ctl.NodeFile("OLD", ctl.Addr), l.Addr().String())
	set(ctl.NodeFile("OLD", ctl.Journal), "J")
	for journal, want := range map[string]int{"J": 1, "OTHER": 0, "": 0} {
		me := &handshake.Identity{ID: "NEW", Addr: l.Addr().String(), Journal: journal, Secrets: new(access.Secrets)}
		k := &Keeper{Config: Config{Me: me, Store: st, Returns: true}}
		assert.Equal(t, want, len(k.endedPredecessors(t.Context())), journal)
	}
}

// While its name leads elsewhere, a node with a new disk is not ready, and keeps asking. That ends.
func TestNodeClaimsSlotAtItsAddressForLimitedTime(t *testing.T) {
	st, set := writableStore(t)
	old := handshake.NewID()
	set(ctl.NodeFile(old, ctl.Addr), "pod:1")
	set(ctl.SlotFile("0"), old)
	for addr, claims := range map[string]bool{"pod:1": true, "spare:1": false} {
		var now int64
		me := &handshake.Identity{ID: "NEW", Addr: addr}
		k := &Keeper{Config: Config{Me: me, Store: st, Returns: true, Now: func() int64 { return now }}}
		for _, now = range []int64{0, int64(claimTime) - 1, int64(claimTime)} {
			k.settleReturn()
			want := claims && now < int64(claimTime)
			assert.Equal(t, []bool{want, want}, []bool{k.IsJoining(), !k.returned}, addr, now)
		}
	}
}
