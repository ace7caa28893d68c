//go:build !race

// The race detector checks each byte that is copied. For the 20 MB here that takes 3 s of processor
// time, and a busy machine would not answer the writes in time.

package peer

import (
	"fmt"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// A spare node gets more in large writes at once than a link's queue holds:
// none is lost on the way to the member.
func TestLargeWritesThroughFollower(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		a := start(t, testConfig())
		b := start(t, testConfig(a.Started.Addr))
		poll.Until(t, "b registered", func() bool { return a.file(ctl.NodeFile(b.ID, ctl.Addr)) != "" })
		value := make([]byte, store.MaxValue)
		var ps []api.Proposal
		var ws []api.Waiter
		for i := range maxQueued/store.MaxValue + 4 {
			mutation, err := store.EncodeSet(fmt.Sprint("/f", i), value, store.Missing)
			assert.Equal(t, nil, err)
			ws = append(ws, api.NewWaiter())
			ps = append(ps, api.Proposal{Mutation: mutation, To: ws[i]})
		}

		b.instance.node.Propose(ps)
		b.instance.node.Hurry()
		for _, w := range ws {
			_, err := w.Await(t.Context())
			assert.Equal(t, nil, err)
		}
		for i := range ws {
			poll.Until(t, "the member has the file", func() bool { return here(a, fmt.Sprint("/f", i)) })
		}
	})
}

// Each member and a follower write the largest value at the first attempt.
func TestLargestValueThroughEachNode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		follower := start(t, testConfig(nodes[0].Started.Addr))
		poll.Until(t, "the follower registered", func() bool {
			return follower.file(ctl.NodeFile(follower.ID, ctl.Addr)) != ""
		})
		for i, n := range append(nodes, follower) {
			_, err := n.dial(t).Set(t.Context(), fmt.Sprint("/f", i), store.Missing, make([]byte, store.MaxValue))
			assert.Equal(t, nil, err, "node", i)
		}
	})
}
