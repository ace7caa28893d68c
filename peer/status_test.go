package peer

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// TestReadLeasesFollowReads: a node has read leases while clients read there, although the machine
// does not see these reads. A status says whether the node gets one.
func TestReadLeasesFollowReads(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 3, testConfig)
		node, c := nodes[1].loop.node, nodes[1].dial(t)
		leased := func() bool { return node.now() < node.lease.Load() }
		poll.Until(t, "the read leases to end", func() bool { return !leased() })
		poll.Until(t, "a status with a read lease", func() bool {
			s, err := c.Status(t.Context())
			assert.Equal(t, nil, err)
			return s.LeaseMS > 0
		})

		begun := time.Now()
		poll.Until(t, "read leases for longer than after a single read", func() bool {
			if !leased() {
				begun = time.Now()
			}
			_, _, err := c.Get(t.Context(), "/ctl/name")
			assert.Equal(t, nil, err)
			return time.Since(begun) > 1500*time.Millisecond
		})
		poll.Until(t, "the read leases to end", func() bool { return !leased() })
	})
}

func TestStatusNamesDifferingTiming(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, testConfig)
		c := nodes[0].dial(t)
		timing := func() map[string]string {
			s, err := c.Status(t.Context())
			assert.Equal(t, nil, err)
			return s.Timing
		}
		cfg := testConfig(nodes[0].Started.Addr)
		cfg.Fill = time.Second
		odd := start(t, cfg)
		<-odd.Joined
		assert.Equal(t, 0, len(timing()), "a follower has no read lease")

		_, err := c.Set(t.Context(), ctl.SlotFile("2"), store.Missing, nil)
		assert.Equal(t, nil, err)
		poll.Until(t, "a third member", func() bool { return len(nodes[0].members()) == 3 })
		const usual = "-fill 70ms -prefer writes"
		assert.Equal(t, map[string]string{
			nodes[0].Started.Addr: usual, nodes[1].Started.Addr: usual, odd.Started.Addr: "-fill 1s -prefer reads",
		}, timing())
	})
}
