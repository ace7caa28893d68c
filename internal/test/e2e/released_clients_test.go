package e2e

import (
	"strings"
	"testing"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Programs with the released Go client understand the writes of a member that stops in its slot.
// The test makes these writes, because a node waits only a second for its clients. Package peer
// tests that the member makes them.
func TestReleasedClientsLeaveStoppingMember(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	program := buildWithReleasedClient(t, "testdata/idle_client.go")
	nodes := startCluster(t, 2)
	p := startProgram(t, program, nil, "client", nodes[0].addr)
	poll.Until(t, "the client leaves its node", func() bool {
		for _, n := range nodes {
			set(t, n.c, ctl.NodeFile(n.id, ctl.Leaving), client.Clobber, "true")
			set(t, n.c, ctl.NodeFile(n.id, ctl.Addr), client.Clobber, n.addr)
		}
		return strings.Contains(p.Stderr.String(), "the node is about to stop")
	})
}
