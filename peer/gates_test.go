package peer

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/store"
)

// The quick look passes the writes of most clients, without an allocation. It passes none that a
// gate would refuse, change or park.
func TestOrdinaryWrites(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		recovered, err := store.Restore(store.Config{}, 1, 1, func(yield func(store.File) bool) {
			yield(store.File{Path: ctl.Lost, Value: []byte("10 20\n"), Rev: 1})
		})
		assert.Equal(t, nil, err)
		n := start(t, testConfig(), func(n *node) { n.lost = lineage.LostIn(recovered.View()) }).node
		poll.Until(t, "locks are granted", n.granting.Load)
		set := func(path string, rev int64) store.Step {
			return store.Step{Kind: store.Set, Path: path, Value: []byte("v"), Rev: rev}
		}

		for _, c := range []struct {
			name     string
			steps    []store.Step
			guarded  *rights.GuardedWrite
			ordinary bool
		}{
			{name: "set", steps: []store.Step{set("/a", 30)}, ordinary: true},
			{
				name:     "set with its time and author",
				steps:    []store.Step{{Kind: store.Set, Path: "/a", Rev: 30, Fields: []byte("f")}},
				ordinary: true,
			},
			{name: "del", steps: []store.Step{{Kind: store.Del, Path: "/a", Rev: store.Clobber}}, ordinary: true},
			{
				name: "transaction",
				steps: []store.Step{
					{Kind: store.Check, Path: "/a", Rev: 30},
					set("/b", 5),
					set("/control", store.Missing),
				},
				ordinary: true,
			},
			{name: "lost revision", steps: []store.Step{set("/a", 15)}},
			{
				name:  "lost revision of a check",
				steps: []store.Step{set("/a", 30), {Kind: store.Check, Path: "/b", Rev: 15}},
			},
			{name: "file of the cluster", steps: []store.Step{set("/a", 30), set(ctl.Lease, store.Clobber)}},
			{
				name: "comparison",
				steps: []store.Step{
					{Kind: store.Compare, Path: "/a", Of: store.Rev, Is: store.Equal, Rev: 15},
					set("/b", 5),
				},
			},
			{name: "user", steps: []store.Step{set("/a", 30)}, guarded: rights.NewGuardedWrite(new(rights.Login))},
		} {
			m, err := store.EncodeTxn(c.steps)
			assert.Equal(t, nil, err)
			p := api.Proposal{Mutation: m, To: api.NewWaiter(), Guarded: c.guarded}
			assert.Equal(t, c.ordinary, n.isOrdinary(&p), c.name)
			if !c.ordinary {
				continue
			}
			assert.Equal(t, 0.0, testing.AllocsPerRun(100, func() { n.isOrdinary(&p) }), c.name)
			for g := range gateCount {
				assert.Equal(t, nil, n.passGate(g, &p), c.name)
				assert.T(t, bytes.Equal(m, p.Mutation), c.name)
			}
		}

		n.life.advance(phaseRefusing)
		m, err := store.EncodeSet("/a", nil, store.Clobber)
		assert.Equal(t, nil, err)
		assert.T(t, !n.isOrdinary(&api.Proposal{Mutation: m, To: api.NewWaiter()}))
	})
}

func TestWritesThatExitingMemberNeeds(t *testing.T) {
	for _, c := range []struct {
		path            string
		isOwn, isNeeded bool
	}{
		{"/ctl/cal/0", true, true},
		{"/ctl/cal/0", false, false},
		{ctl.Saved + "/J", false, true},
		{ctl.Sessions + "/s", true, false},
		{"/a", true, false},
	} {
		m, err := store.EncodeTxn([]store.Step{{Kind: store.Del, Path: c.path, Rev: store.Clobber}})
		assert.Equal(t, nil, err)
		assert.Equal(t, c.isNeeded, isNeededBeforeEnd(&api.Proposal{Mutation: m, IsOwn: c.isOwn}), c)
	}
}
