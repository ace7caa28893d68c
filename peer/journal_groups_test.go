package peer

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// journalConfig is that of a node next to a new journal.
func journalConfig(t *testing.T, drain time.Duration, attach ...string) (cfg Config, id string) {
	cfg = testConfig(attach...)
	cfg.Recover, cfg.Members, cfg.Drain = t.TempDir(), 0, drain
	if len(attach) > 0 {
		cfg.Members = 3
	}
	id, err := journal.CreateID(cfg.Recover, 0o700)
	assert.Equal(t, nil, err)
	return cfg, id
}

// reportSaved reports all changes as saved by the journal next to a node, as doozer-backup run
// does. It writes nothing to disk. It ends with the node, or with stop.
func reportSaved(t *testing.T, r *running, id string) (stop func()) {
	secret := ""
	if r.node.me.Secrets.Guarded() {
		secret = "rw"
	}

	c, err := client.Config{Pinned: true, Journal: id, Secret: secret, DialContext: virtual.Dialer(t)}.Dial(t.Context(),
		r.Started.Addr)
	assert.Equal(t, nil, err)
	ctx, cancel := context.WithCancel(t.Context())
	stop = func() { cancel(); c.Close() }
	t.Cleanup(stop)
	g, err := store.CompileGlob("/**")
	assert.Equal(t, nil, err)
	w, err := r.Store.Watch(g, 0)
	assert.Equal(t, nil, err)
	go func() {
		defer w.Close()
		for pending := true; ctx.Err() == nil; {
			if v := r.Store.View(); pending {
				cluster, _ := v.Get(ctl.ID)
				if _, err := c.Set(ctx, ctl.Saved+"/"+id, client.Clobber,
					formatSaved(v.Rev(), string(cluster))); err != nil {
					time.Sleep(10 * time.Millisecond)
					continue
				}
			}
			if !wait.ForChange(ctx, w.Ready(), 0) {
				return
			}
			changes, err := w.Next(nil, 1000)
			pending = err != nil
			for _, e := range changes {
				pending = pending ||
					!strings.HasPrefix(e.Path, ctl.Saved) && !strings.HasSuffix(e.Path, "/"+ctl.Applied)
			}
		}
	}()
	return stop
}

// recoverableCluster starts three members with journals next to them.
func recoverableCluster(t *testing.T, drain time.Duration) (nodes []*running, ids []string) {
	var addr []string
	for i := range 3 {
		cfg, id := journalConfig(t, drain, addr...)
		r := start(t, cfg)
		r.stopSaving = reportSaved(t, r, id)
		nodes, ids = append(nodes, r), append(ids, id)
		addr = []string{nodes[0].Started.Addr}
		if i > 0 {
			_, err := nodes[0].dial(t).Set(t.Context(), ctl.SlotFile(string(rune('0'+i))), store.Missing, nil)
			assert.Equal(t, nil, err)
		}
	}

	for _, r := range nodes {
		poll.Until(t, "all journals count, and all members take writes", func() bool {
			groups, _ := recovery.GroupsOf(r.Store.View())
			return len(groups) == 1 && len(groups[0]) == 3 && r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true"
		})
	}
	return nodes, ids
}

// stopTogether stops nodes in good order while their journals are written. That takes less than
// their time -drain.
func stopTogether(t *testing.T, nodes []*running) {
	began := time.Now()
	for _, r := range nodes {
		r.stop()
	}
	for _, r := range nodes {
		r.kill(t)
	}
	took := time.Since(began)
	t.Logf("stopped within %v", took.Round(time.Millisecond))
	assert.T(t, took < 15*time.Second, took)
}

// Nodes that are stopped together keep their slots, and end when the journals have everything.
//
// Promise: graceful-shutdown-saves-all
func TestStopTogetherWithJournals(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, ids := recoverableCluster(t, 20*time.Second)
		c := nodes[1].dial(t)
		_, err := c.Set(t.Context(), "/last", client.Clobber, []byte("1"))
		assert.Equal(t, nil, err)
		stopTogether(t, nodes)
		last, kept := int64(0), 0
		for _, r := range nodes {
			_, rev := r.Store.View().Get("/last")
			last = max(last, rev)
			assert.Equal(t, 0, r.logs.count("exits before a quorum"), r.ID)
			kept += r.logs.count("keeps its slot")
		}

		assert.T(t, last > 0 && kept >= 2, last, kept)
		saved := 0
		v := nodes[2].Store.View()
		for _, id := range ids {
			if recovery.SavedBy(v, id) >= last {
				saved++
			}
		}
		assert.T(t, saved >= 2, saved)
	})
}

// A member that stops alone keeps its slot, and the next node with its journal takes that over.
func TestRestartWithJournal(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, ids := recoverableCluster(t, 2*time.Second)
		cfg := *nodes[2].node.cfg
		cfg.Attach = []string{nodes[0].Started.Addr}
		nodes[2].kill(t)
		assert.Equal(t, 1, nodes[2].logs.count("keeps its slot"))
		assert.Equal(t, 3, len(nodes[0].members()))
		assert.Equal(t, nodes[2].Started.Addr, nodes[0].file(ctl.NodeFile(nodes[2].ID, ctl.Addr)))
		r := start(t, cfg)
		reportSaved(t, r, ids[2])
		poll.Until(t, "it is a member", func() bool { return r.file(ctl.NodeFile(r.ID, ctl.Writable)) == "true" })
		groups, _ := recovery.GroupsOf(r.Store.View())
		assert.Equal(t, 1, len(groups))

		none := testConfig(nodes[0].Started.Addr)
		spare := start(t, none)
		_, err := nodes[0].dial(t).Set(t.Context(), ctl.SlotFile("3"), store.Missing, nil)
		assert.Equal(t, nil, err)
		poll.Until(t, "it says why it is no member", func() bool {
			return strings.Contains(spare.node.members.Reason(), "no journal")
		})
		_, err = nodes[0].dial(t).Set(t.Context(), ctl.SlotFile("3"), client.Clobber, []byte(spare.ID))
		assert.T(t, err != nil && strings.Contains(err.Error(), "no journal"), err)
		assert.Equal(t, 3, len(nodes[0].members()))
		status, err := spare.node.Status(t.Context())
		assert.Equal(t, nil, err)
		assert.T(t, strings.Contains(status.Recovery.Spare, "no journal"), status.Recovery.Spare)
		_, err = spare.dial(t).Set(t.Context(), ctl.Journals, client.Clobber, []byte(ids[0]))
		assert.T(t, err != nil && strings.Contains(err.Error(), "members write"), err)

		err = spare.dial(t).Del(t.Context(), ctl.Begun, client.Clobber)
		assert.T(t, err != nil && strings.Contains(err.Error(), "only the members write"), err)
		err = spare.dial(t).Del(t.Context(), ctl.Journals, client.Clobber)
		assert.T(t, err != nil && strings.Contains(err.Error(), "members write"), err)
	})
}

// A client that sends nothing moves to another node, too, before a member ends in its slot.
func TestIdleClientLeavesStoppedMember(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, _ := recoverableCluster(t, 10*time.Second)
		stopped := nodes[2]
		var c *client.Client
		for at := ""; at != stopped.ID; {
			var err error
			c, err = client.Config{DialContext: virtual.Dialer(t)}.Dial(t.Context(), stopped.Started.Addr)
			assert.Equal(t, nil, err)
			defer c.Close()
			time.Sleep(time.Second) // until it follows the list of nodes
			at, err = c.Self(t.Context())
			assert.Equal(t, nil, err)
		}

		stopped.stop()
		time.Sleep(moveTime / 2)
		at, err := c.Self(t.Context())
		assert.Equal(t, nil, err)
		assert.NotEqual(t, stopped.ID, at)
		assert.T(t, !stopped.node.life.reached(phaseRefusing))
	})
}

// A node does not join while a member runs with a copy of its journal, also if it does not know
// the address of that member.
func TestNodeWithCopiedJournalGivesUp(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, ids := recoverableCluster(t, 0)
		h := newJournalHosts(t, 1)[0]
		h.cfg.Attach, h.cfg.Members, h.cfg.Recover = []string{nodes[0].Started.Addr}, 3, t.TempDir()
		assert.Equal(t, nil, new(journal.Disk).KeepID(h.cfg.Recover, ids[2], 0o700))
		h.on()
		poll.Until(t, "it waits", func() bool { return h.logs.count("an operator: this node and ") > 0 })
		assert.Equal(t, 0, h.logs.count("msg=registered"))
		assert.T(t, slices.Contains(nodes[0].members(), nodes[2].ID))
	})
}

// The files that say which journals count stay when a session ends that owns them. Their deletion
// would be refused, and hold up that of all other files.
func TestSessionOwnsJournalEntry(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, ids := recoverableCluster(t, 0)
		r, entry := nodes[0], ctl.NodeFile(nodes[1].ID, ctl.Journal)
		c := r.dial(t)
		assert.Equal(t, nil, first(c.Set(t.Context(), ctl.Sessions+"/s", client.Missing, nil)))
		_, err := c.Set(t.Context(), ctl.Links+entry, client.Missing, []byte("s"))
		assert.T(t, err != nil && strings.Contains(err.Error(), "never deletes "+entry), err)
		r.writeUnchecked(t, ctl.Links+entry, "s") // as in a tree that release 1.9.0 has stored
		poll.Until(t, "the session has ended, and nothing is left of it", func() bool {
			_, ended := r.Store.View().Get(ctl.Ended)
			return r.file(ctl.Links+entry) == "" && ended == store.Missing
		})
		assert.Equal(t, ids[1], r.file(entry))
	})
}
