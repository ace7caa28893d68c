package membership

import (
	"net"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto/access"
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
