package bootstrap

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// A new cluster has the revisions above the one that it is founded at, and an id of its own.
func TestBoot(t *testing.T) {
	var ids []string
	for _, first := range []int64{0, 1 << 45} {
		me := identity()
		o, err := new(Config).foundCluster(me, first, founder{id: me.ID, addr: me.Addr})
		assert.Equal(t, nil, err)
		v := o.Store.View()
		assert.Equal(t,
			[]entry{
				{"/ctl/cal/0", first + 9},
				{"/ctl/format", first + 10},
				{"/ctl/id", first + 8},
				{"/ctl/name", first + 7},
				{"/ctl/node/addr", first + 2},
				{"/ctl/node/format", first + 4},
				{"/ctl/node/hostname", first + 3},
				{"/ctl/node/user-format", first + 5},
				{"/ctl/node/version", first + 6},
			}, entries(t, v))

		assert.Equal(t, first+10+512, v.Applied())
		assert.Equal(t, store.Format, v.Format())
		assert.Equal(t, v.Applied()+1, o.FirstCommit)
		id, _ := v.Get(ctl.ID)
		assert.T(t, handshake.ValidID(string(id)))
		ids = append(ids, string(id), o.Consensus.Configs[0].Members[0])
	}
	assert.NotEqual(t, ids[0], ids[2])
	assert.NotEqual(t, ids[0], ids[1])
}

// Recovery is on from the first revision if each founder has a journal.
func TestFoundWithJournals(t *testing.T) {
	for _, journals := range [][2]string{{"J1", "J2"}, {"J1", ""}, {"J1", "J1"}} {
		me := identity()
		me.Journal = journals[0]
		o, err := new(Config).foundCluster(me, 5000, founder{me.ID, me.Addr, journals[0]},
			founder{handshake.NewID(), "b:1", journals[1]})
		assert.Equal(t, nil, err)
		v := o.Store.View()
		s := recovery.StateOf(v)
		assert.Equal(t, s.Root, s.Cluster)
		if journals[1] != "J2" {
			assert.Equal(t, 0, len(s.Groups), journals)
			continue
		}

		assert.Equal(t, []recovery.JournalGroup{{"J1", "J2"}}, s.Groups)
		assert.Equal(t, int64(5001), s.First)
		assert.T(t, recovery.IsRecorded(v))
		members := o.Consensus.Configs[0].Members
		assert.T(t, groupsAllow(v, members), members)
		assert.T(t, slices.Contains(members, me.ID))
	}
}
