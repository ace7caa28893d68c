package e2e

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
)

// Values of 3 KB, 1 MB and the maximum size work through every node. One byte more is a clear
// error, and the connection stays open.
func TestValuesOf3KBAnd1MB(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	nodes := startCluster(t, 3)
	nodes = append(nodes, startNode(t, "F", "-a", nodes[1].addr))
	// On a busy machine these values overload the nodes. The meter of stalls does not see that,
	// since the scheduler prefers a probe that mostly sleeps.
	noteFault(t)
	most := string(noise(rand.New(rand.NewPCG(3, 4)), proto.MaxValue+1))
	for _, n := range nodes {
		for _, size := range []int{3_000, 1_000_000, proto.MaxValue} {
			path, value := fmt.Sprintf("/large/%s/%d", n.Name, size), most[:size]
			rev := set(t, n.c, path, client.Missing, value)
			for _, from := range nodes {
				got, at := get(t, from.c, path)
				assert.Equal(t, rev, at)
				assert.T(t, got == value, "other bytes came back")
			}
		}
		_, err := n.c.Set(timed(t), "/large", client.Clobber, []byte(most))
		require.ErrorIs(t, err, client.ErrValueTooLarge)
	}
}

// A node refuses an address that other nodes cannot dial, and prints the reason in one line.
func TestListenAddressWithoutHost(t *testing.T) {
	t.Parallel()
	for _, addr := range []string{":8046", "0.0.0.0:8046", "[::]:8046"} {
		p := start(t, addr, "-w", "false", "-l", addr)
		assert.Equal(t, 1, p.status(t, patience))
		assert.Equal(t,
			fmt.Sprintf("doozerd: the address to listen on: %q is not an address that other nodes can dial: give a host, or set -advertise\n",
				addr), p.Stderr.String())
	}
}
