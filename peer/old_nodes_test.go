package peer

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// refusalOfOld returns the sentence by which the node at addr is refused if it runs release 1.9.0.
func refusalOfOld(addr string) string {
	return addr + " runs v1.9.0: stop all nodes, or roll to 1.10.0 first"
}

// A majority of the journals does not recover the cluster while a member runs that is too old. It does
// once that member has been upgraded, too.
func TestNoRecoveryNextToOldNode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		hosts := newJournalHosts(t, 3)
		for _, h := range hosts {
			h.on()
			h.report()
		}
		first := hosts[0].await()
		for _, h := range hosts[1:] {
			h.await()
		}
		poll.Until(t, "all are members", func() bool { return len(registry.Members(first.Store.View())) == 3 })

		// One process ends, and an old node takes its address. The survivors give up their trees when a
		// second process starts again.
		old := hosts[2]
		old.off()
		old.cfg.Version = "v1.9.0"
		old.on()
		hosts[1].off()
		hosts[1].on()
		want := refusalOfOld(old.cfg.Addr)
		poll.Until(t, "both logs name the step", func() bool {
			return hosts[1].logs.count("an upgrade: "+want) > 0 && old.logs.count(want) > 0
		})
		time.Sleep(time.Minute) // virtual time, longer than any wait for a missing node
		assert.Equal(t, 0, len(hosts[1].served))
		assert.Equal(t, 0, hosts[0].logs.count("recovering the cluster")+hosts[1].logs.count("recovering the cluster"))
		assert.Equal(t, 0, hosts[1].logs.count("-force-quorum"))

		old.off()
		old.cfg.Version = ""
		old.on()
		for _, h := range hosts[1:] {
			h.await()
		}
	})
}

// namelessNode starts a cluster of one whose hellos name no release, as those of format 0 do, and that
// has registered a release.
func namelessNode(t *testing.T, release string) *running {
	cfg := testConfig()
	cfg.Version = release
	return start(t, cfg, func(n *node) {
		inHellos := *n.me // the keeper, which registers the node, has the original
		inHellos.Release = ""
		n.me = &inHellos
	})
}

// The tree of a node shows its release if its hello does not.
func TestOldNodeIsKnownByItsTree(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		current := namelessNode(t, "v1.10.0")
		_, err := start(t, testConfig(current.Started.Addr)).dial(t).Set(t.Context(), "/a", client.Missing, nil)
		assert.Equal(t, nil, err)

		old := namelessNode(t, "v1.9.0")
		cfg, log := testConfig(old.Started.Addr), new(logs)
		cfg.Log = slog.New(slog.DiscardHandler)
		err = Run(virtual.Context(t), cfg)
		assert.T(t, err != nil && strings.HasSuffix(err.Error(), refusalOfOld(old.Started.Addr)), err)

		// A node with seeds waits, and copies the tree only once.
		old = namelessNode(t, "v1.9.0")
		seeds := append(freeAddrs(t, 1), old.Started.Addr)
		cfg = seekerConfig(seeds[0], seeds, 2)
		cfg.Log = slog.New(slog.NewTextHandler(log, nil))
		ctx, cancel := context.WithTimeout(virtual.Context(t), time.Minute)
		defer cancel()
		if err := Run(ctx, cfg); err != nil {
			assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		}
		assert.T(t, log.count("an upgrade: "+refusalOfOld(old.Started.Addr)) > 0, log)
		assert.Equal(t, 1, old.logs.count("sent a snapshot"))
	})
}

// A node that has linked without naming its release loses the link once it has registered an old one.
func TestOldNodeLosesItsLink(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r, id := start(t, testConfig()), handshake.NewID()
		nameless := func(h *proto.Hello) { h.Via = "" }
		conn, err := stranger(t, r, id, nameless)
		assert.Equal(t, nil, err)
		poll.Until(t, "it is linked", func() bool { return r.logs.count("msg=linked") == 1 })

		_, err = r.node.setMembersFile(t.Context(), ctl.NodeFile(id, ctl.Version), store.Clobber, []byte("v1.9.0"))
		assert.Equal(t, nil, err)
		ended(t, conn)
		assert.Equal(t, 1, r.logs.count(refusalOfOld("")))
		_, err = stranger(t, r, id, nameless)
		assert.T(t, err != nil && strings.HasSuffix(err.Error(), refusalOfOld("")), err)
	})
}
