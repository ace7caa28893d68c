package peer

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/registry"
)

// The members delete the entries of a spare that died after the timeout. A spare that is alive
// stays, though its pulse is slower than that.
func TestDeadSpareIsForgotten(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		quick := func(attach ...string) Config {
			cfg := testConfig(attach...)
			cfg.Timeout, cfg.Pulse = 700*time.Millisecond, time.Minute
			return cfg
		}

		nodes := cluster(t, 2, quick)
		lives := start(t, quick(nodes[0].Started.Addr))
		dies := start(t, quick(nodes[1].Started.Addr))
		for _, r := range []*running{lives, dies} {
			poll.Until(t, "it is registered", func() bool {
				return len(registry.FilesOf(nodes[0].Store.View(), r.ID)) == 7
			})
		}

		began := time.Now()
		dies.kill(t)
		poll.Until(t, "nothing is left of it", func() bool {
			v := nodes[0].Store.View()
			ids, err := v.Entries(ctl.Nodes, 0)
			assert.Equal(t, nil, err)
			return !slices.Contains(slices.Collect(ids), dies.ID)
		})

		t.Logf("forgotten within %v", time.Since(began).Round(time.Millisecond))
		assert.Equal(t, 7, len(registry.FilesOf(nodes[0].Store.View(), lives.ID)))
		assert.Equal(t, 1, lives.logs.count("msg=registered"))
		forgot := func() int {
			return nodes[0].logs.count("forgot a node that is gone") + nodes[1].logs.count("forgot a node that is gone")
		}
		poll.Until(t, "it was told", func() bool { return forgot() > 0 }) // after the deletion
		assert.Equal(t, 1, forgot())
	})
}
