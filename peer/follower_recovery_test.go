package peer

import (
	"errors"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/recovery"
)

// A follower without a journal and without Members keeps its tree while the members are gone, and
// joins each cluster that they recover. It finds one that has moved to another of its addresses.
func TestFollowerJoinsRecoveredCluster(t *testing.T) {
	testenv.SkipIfShort(t)
	virtual.Run(t, func(t *testing.T) {
		hosts := newJournalHosts(t, 3)
		member, moved, follower := hosts[0], hosts[1], hosts[2]
		member.cfg.Attach, member.cfg.Members = nil, 0
		moved.cfg.Attach, moved.cfg.Members = nil, 0
		moved.cfg.Recover, moved.journal = member.cfg.Recover, member.journal
		follower.cfg.Attach = []string{member.cfg.Addr, moved.cfg.Addr}
		follower.cfg.Members, follower.cfg.Recover = 0, ""

		member.on()
		member.report()
		moved.report()
		now := member.await()
		follower.on()
		following := follower.await()

		for _, next := range []*journalHost{member, member, moved} {
			member.saveTree(now.Store.View(), nil)
			member.off()
			time.Sleep(time.Minute)
			assert.Equal(t, 0, len(follower.gaveUp), "want the follower to keep its tree")

			next.on()
			now = next.await()
			following = follower.await()
			why := <-follower.gaveUp
			assert.Tf(t, errors.Is(why, errContinued), "got %v, want %v", why, errContinued)
			assert.Equal(t, recovery.ClusterOf(now.Store.View()), recovery.ClusterOf(following.Store.View()))
		}

		c, err := client.Config{Pinned: true, DialContext: virtual.Dialer(t)}.Dial(t.Context(), following.Addr)
		assert.Equal(t, nil, err)
		defer c.Close()
		_, _, err = c.Get(t.Context(), ctl.ID)
		assert.Equal(t, nil, err)
	})
}

// The recovered cluster can be gone again when a follower has given up its tree for it. The
// follower then attaches to no older cluster and to no new one, however long it has to wait.
func TestFollowerRejoinsNoOtherCluster(t *testing.T) {
	testenv.SkipIfShort(t)
	for _, other := range []string{"older", "empty"} {
		t.Run(other, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) { testRejoinsNoOtherCluster(t, other == "older") })
		})
	}
}

func testRejoinsNoOtherCluster(t *testing.T, isOlder bool) {
	hosts := newJournalHosts(t, 4)
	member, moved, other, follower := hosts[0], hosts[1], hosts[2], hosts[3]
	for _, h := range hosts {
		h.cfg.Attach, h.cfg.Members = nil, 0
	}
	moved.cfg.Recover, moved.journal = member.cfg.Recover, member.journal
	other.cfg.Recover, follower.cfg.Recover = "", ""
	if isOlder {
		other.cfg.Attach = []string{member.cfg.Addr} // so it never finds the recovered cluster
	}
	follower.cfg.Attach = []string{member.cfg.Addr, other.cfg.Addr, moved.cfg.Addr}
	resume := make(chan struct{})
	follower.cfg.GivesUp = func(why error) {
		follower.gaveUp <- why
		select {
		case <-resume:
		case <-t.Context().Done():
		}
	}

	member.on()
	member.report()
	moved.report()
	first := member.await()
	follower.on()
	follower.await()
	other.on()
	other.await()

	member.saveTree(first.Store.View(), nil)
	member.off()
	moved.on()
	second := moved.await()
	time.Sleep(time.Minute)
	assert.Equal(t, 1, len(follower.gaveUp), "want the follower to give up its tree")

	member.saveTree(second.Store.View(), nil)
	moved.off()
	close(resume)
	time.Sleep(3 * time.Minute)
	assert.Equal(t, 0, len(follower.served), "want the follower to wait for the recovered cluster")

	moved.on()
	want := recovery.ClusterOf(moved.await().Store.View())
	got := recovery.ClusterOf(follower.await().Store.View())
	assert.Equal(t, want, got, "want the follower in the cluster that continues the recovered one")
}

// A node that began its cluster begins no other one when it joins the recovered cluster.
func TestAttachOnlyTo(t *testing.T) {
	cfg := Config{Members: 3, Restore: &Restore{}}
	cfg.attachOnlyTo("a:1")
	cfg.attachOnlyTo("b:1")
	cfg.attachOnlyTo("a:1")
	assert.Equal(t, []string{"a:1", "b:1"}, cfg.Attach)
	assert.T(t, !cfg.meetsOthers() && cfg.Restore == nil, "want a node that can only attach")
}
