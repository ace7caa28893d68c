package peer

import (
	"strconv"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// A survivor keeps its tree, which may be the last copy, though another cluster is ahead. That one
// has the same name, and was started at the address of a dead member, with an old tree or none.
func TestSurvivorKeepsItsTree(t *testing.T) {
	for what, restore := range map[string]*Restore{"empty": nil, "restored": {Rev: 1e15, Files: saved("/a")}} {
		t.Run(what, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) { survivorKeepsItsTree(t, restore) })
		})
	}
}

func survivorKeepsItsTree(t *testing.T, restore *Restore) {
	nodes := cluster(t, 3, testConfig)
	survivor := nodes[2]
	_, err := nodes[0].dial(t).Set(t.Context(), "/precious", client.Missing, []byte("data"))
	assert.Equal(t, nil, err)
	poll.Until(t, "all have it", func() bool { return survivor.file("/precious") == "data" })
	addr := nodes[0].Started.Addr
	nodes[0].kill(t)
	nodes[1].kill(t)
	cfg := testConfig()
	cfg.Addr, cfg.Restore = addr, restore
	other := start(t, cfg)
	c := other.dial(t)

	for i := 0; i == 0 || other.Store.View().Applied() <= survivor.Store.View().Applied(); i++ {
		_, err := c.Set(t.Context(), "/n", client.Clobber, []byte(strconv.Itoa(i)))
		assert.Equal(t, nil, err)
	}

	poll.Until(t, "it has asked there", func() bool { // which it does not while it takes the link for one that lives
		survivor.node.reattach(t.Context())
		return survivor.logs.count("the snapshot comes from another cluster") == 1
	})
	assert.Equal(t, "data", survivor.file("/precious"))
	assert.Equal(t, "", survivor.file("/n"))
}
