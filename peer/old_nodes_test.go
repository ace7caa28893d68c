package peer

import (
	"fmt"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
)

// refusalOfOld returns the sentence by which the node at addr is refused if it runs release 1.10.0.
func refusalOfOld(addr string) string {
	return addr + " runs v1.10.0: stop all nodes, or roll to 1.11.0 first"
}

// A majority of the journals does not recover the cluster while a member runs that is too old. It does
// once that member has been upgraded, too.
func TestNoRecoveryNextToOldNode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		hosts := newJournalHosts(t, 3)
		for _, h := range hosts {
			h.on()
			h.report()
		}
		first := hosts[0].await()
		for _, h := range hosts[1:] {
			h.await()
		}
		poll.Until(t, "all are members", func() bool { return len(registry.Members(first.Store.View())) == 3 })

		// One process ends, and an old node takes its address. The survivors give up their trees when a
		// second process starts again.
		old := hosts[2]
		old.off()
		old.cfg.Version = "v1.10.0"
		old.on()
		hosts[1].off()
		hosts[1].on()
		want := refusalOfOld(old.cfg.Addr)
		poll.Until(t, "both logs name the step", func() bool {
			return hosts[1].logs.count("an upgrade: "+want) > 0 && old.logs.count(want) > 0
		})
		time.Sleep(time.Minute) // virtual time, longer than any wait for a missing node
		assert.Equal(t, 0, len(hosts[1].served))
		assert.Equal(t, 0, hosts[0].logs.count("recovering the cluster")+hosts[1].logs.count("recovering the cluster"))
		assert.Equal(t, 0, hosts[1].logs.count("-force-quorum"))

		old.off()
		old.cfg.Version = ""
		old.on()
		for _, h := range hosts[1:] {
			h.await()
		}
	})
}

// Only releases that are too old leave their name out of a hello.
func TestNamelessNodeGetsNoLink(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, err := stranger(t, start(t, testConfig()), handshake.NewID(), func(h *proto.Hello) { h.Via = "" })
		require.Contains(t, fmt.Sprint(err), "runs a release before 1.11.0: stop all nodes, or roll to 1.11.0 first")
	})
}
