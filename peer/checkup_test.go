package peer

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/test/kit/fakedns"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/checkup"
	"github.com/ha/doozer/peer/internal/recoveryreport"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestStatusNamesUncallableMember(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, _ := startOnHosts(t, 2)
		cfg := testConfig(nodes[0].Started.Addr)
		cfg.Advertise = "10.0.0.1:1"
		hidden := start(t, cfg)
		poll.Until(t, "the member is heard, but uncallable", func() bool {
			st, err := nodes[1].node.Status(t.Context())
			return err == nil && slices.Equal(st.Uncallable, []string{hidden.ID}) && len(st.Hears[hidden.ID]) == 2
		})
	})
}

func TestJournalsOfOtherNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, func(attach ...string) Config {
			cfg := testConfig(attach...)
			cfg.OwnJournal = func() *proto.OwnJournal { return &proto.OwnJournal{Free: int64(len(attach))} }
			return cfg
		})
		poll.Until(t, "the answer", func() bool { return len(nodes[0].Local.Journals()) == 1 })
		assert.Equal(t, int64(1), nodes[0].Local.Journals()[nodes[1].ID].Free)
	})
}

func TestLossOfBackupIsRecorded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		_, err := r.node.setMembersFile(t.Context(), ctl.Last, store.Clobber, []byte(`{"complete":true}`))
		assert.Equal(t, nil, err)
		_, err = r.dial(t).Set(t.Context(), "/ctl/backup/b.loss", client.Clobber, []byte(`{"rev":7,"snapshot":"/s"}`))
		assert.Equal(t, nil, err)
		assert.Equal(t, []proto.Loss{{Backup: "/ctl/backup/b", Rev: 7, Snapshot: "/s"}}, r.node.recovery.Status().Losses)
		poll.Until(t, "the record", func() bool { return recoveryreport.ReadRecovered(r.Store.View()).LostAt != nil })

		clean := recoveryreport.FormatRecovered(&proto.Recovered{Complete: true, Rev: r.Store.View().Rev()})
		_, err = r.node.setMembersFile(t.Context(), ctl.Last, store.Clobber, clean)
		assert.Equal(t, nil, err)
		time.Sleep(3 * checkup.Every)
		later := r.node.recovery.Status()
		assert.T(t, later.Last.Complete && later.Last.LostAt == nil, later.Last)
		assert.Equal(t, 1, len(later.Losses))
	})
}

func TestUnresolvedAddrs(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		dns := new(fakedns.Server)
		dns.Set("a", "10.0.0.1")
		names := lookup.Of(dns.Context(t, virtual.Network(t)))
		members := []checkup.Member{{ID: "A", Addr: "a:1"}, {ID: "B", Addr: "gone:1"}, {ID: "C", Addr: "10.0.0.3:1"}}
		after := func(delay time.Duration, uncallable ...string) []string {
			dns.SetDelay(delay)
			for _, m := range members {
				names.Prefetch(m.Addr)
			}
			time.Sleep(lookup.Limit)
			return unresolvedAddrs(names, members, uncallable)
		}
		assert.Equal(t, []string{"a:1", "gone:1"}, after(fakedns.Timeout))
		assert.Equal(t, 0, len(after(5*time.Second)))
		assert.Equal(t, []string{"gone:1"}, after(0, "A", "B", "C"))
	})
}
