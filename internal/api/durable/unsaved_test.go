package durable

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/store"
)

// newStalledCluster returns a cluster in the durable mode whose journal saves nothing more.
func newStalledCluster(t *testing.T, cfg store.Config) *cluster {
	c := newCluster(t, cfg)
	c.set(ctl.Journals, "J")
	c.save(c.set(ctl.Durable, "true"))
	return c
}

func TestReadsAfterManyPulses(t *testing.T) {
	c := newStalledCluster(t, store.Config{})
	waits := c.set("/a/x", "")
	for range 2 * maxUnsaved {
		c.set(ctl.NodeFile("n", ctl.Applied), "")
	}
	assert.Equal(t, int64(0), c.NeededFor(c.store.View(), "/missing"))
	assert.Equal(t, waits, c.NeededFor(c.store.View(), "/a"))

	for range maxUnsaved {
		c.set("/b", "")
	}
	assert.Equal(t, waits, c.NeededFor(c.store.View(), "/a")) // the full list has forgotten the path
	assert.Equal(t, maxUnsaved, len(c.unsaved.changes))
}

// The members write these files by themselves, also while the journals stall.
func TestRootIsListedAfterTheMembersUpkeep(t *testing.T) {
	c := newStalledCluster(t, store.Config{})
	for _, path := range []string{ctl.Served, ctl.LeaseHistory} {
		c.set(path, "")
		assert.Equal(t, int64(0), c.NeededFor(c.store.View(), "/"), path)
		assert.Equal(t, int64(0), c.NeededFor(c.store.View(), "/**"), path)
	}
}

// A read waits for each change of its files that is not durable. While the history has all of
// these, it waits for no other.
func TestNeededForModel(t *testing.T) {
	modeltest.Run(t, 20, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		c := newStalledCluster(t, store.Config{History: []int{8, 10_000}[seed%2]})
		var changes []change
		for range 300 {
			switch n := r.IntN(20); {
			case n == 0:
				c.NoteSaved("node of J", c.store.View().Applied()-r.Int64N(5))
			case n < 5:
				path := fmt.Sprint("/", r.IntN(6), "/x")
				changes = append(changes, change{c.set(path, ""), path})
			case n < 15:
				c.set(ctl.NodeFile("n", ctl.Applied), "")
			default:
				v, err := c.store.At(c.store.View().Applied() - r.Int64N(3))
				assert.Equal(t, nil, err)
				dir, want := fmt.Sprint("/", r.IntN(6)), int64(0)
				for _, ch := range changes {
					if ch.rev > c.Rev() && ch.rev <= v.Applied() && strings.HasPrefix(ch.path, dir) {
						want = ch.rev
					}
				}
				got := c.NeededFor(v, dir)
				assert.Tf(t, got == want || seed%2 == 0 && got > want, "%s at %d waits for %d, want %d",
					dir, v.Applied(), got, want)
			}
		}
	})
}
