package admin

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// A majority that does not answer is no quorum, though one node tells a revision still,
// as it may for as long as it has a lease.
func TestStatusOfASilentMajority(t *testing.T) {
	for _, c := range []struct {
		members, alive int
		told           error
		none           bool
	}{
		{0, 0, nil, false}, // a tree without members tells nothing of them
		{1, 1, nil, false}, {1, 0, nil, true},
		{3, 1, nil, true}, {3, 2, nil, false}, {3, 3, client.ErrNoQuorum, true},
		{4, 2, nil, true}, {4, 3, nil, false},
	} {
		cl := &cluster{rev: 5, quorum: c.told}
		for i := range c.members {
			cl.nodes = append(cl.nodes, &node{Slot: "s", Addr: "a", Answers: i < c.alive})
		}
		assert.Equal(t, c.none, errors.Is(cl.noQuorum(), client.ErrNoQuorum), c)
	}
}

// No node is ahead of the revision that is printed next to it. For a node that does not answer, the
// lag is unknown.
func TestStatusAgrees(t *testing.T) {
	cl := &cluster{
		rev: 5,
		nodes: []*node{
			{ID: "A", Answers: true, Applied: 9},
			{ID: "B", Answers: true, Applied: 7},
			{ID: "C", Applied: 2},
		},
	}
	cl.computeLag()
	assert.Equal(t, int64(9), cl.rev)
	assert.Equal(t, int64(0), *cl.nodes[0].Lag)
	assert.Equal(t, int64(2), *cl.nodes[1].Lag)
	assert.T(t, cl.nodes[2].Lag == nil)
}

// The refusal names -without only if the member may stop with it.
func TestMayStopNamesTheWayOn(t *testing.T) {
	for members, want := range map[int]bool{3: false, 5: true} {
		cl, syncs := new(cluster), new(health.Syncs)
		var all []proto.MemberStatus
		for i := range members {
			id := fmt.Sprint(i)
			all = append(all, proto.MemberStatus{ID: id})
			cl.nodes = append(cl.nodes, &node{ID: id, Slot: id, Addr: "h" + id + ":1"})
		}
		for rev := range int64(2) {
			for _, n := range cl.nodes[1:] {
				n.setStatus(&proto.Status{ID: n.ID, Member: true, Members: all, Quorum: members/2 + 1, Applied: rev}, time.Second)
			}
			syncs.Observe(cl.facts(nil), time.Now())
		}
		found := cl.verifyStop(cl.facts(nil), syncs, "h1", nil)
		assert.Equal(t, want, strings.HasSuffix(found[0].Why, " -without h0:1"), found)
		assert.Equal(t, want, cl.verifyStop(cl.facts(nil), syncs, "h1", []string{"h0", "gone"}) == nil)
	}
}

func TestDescribeFreeSlots(t *testing.T) {
	cl := &cluster{slots: []slot{{Name: "0", ID: "A"}}}
	assert.Equal(t, "", cl.describeFreeSlots())
	cl.slots = append(cl.slots, slot{Name: "1"})
	assert.Equal(t, "1 slot is free\n", cl.describeFreeSlots())
	cl.slots = append(cl.slots, slot{Name: "2"})
	assert.Equal(t, "2 slots are free\n", cl.describeFreeSlots())
}

// With journals, status names each slot whose journal counts without a node.
func TestDescribeForgottenSlots(t *testing.T) {
	cl := &cluster{
		slots: []slot{{Name: "0", ID: "A"}, {Name: "1", ID: "B"}, {Name: "2"}, {Name: "3"}},
		nodes: []*node{
			{ID: "A", Slot: "0", Addr: "a:1", journal: "JA", Answers: true},
			{ID: "B", Slot: "1", Addr: "b:1", journal: "JB"},
		},
	}
	recovery := &proto.RecoveryStatus{Journals: []proto.JournalStatus{{ID: "JA"}, {ID: "JB"}, {ID: "JC"}}}
	assert.Equal(t, "", cl.describeForgottenSlots(nil, false)+cl.describeForgottenSlots(recovery, false))
	recovery.On = true
	const advice = " still counts: start a node for it, or take it away by doozer members remove "
	assert.Equal(t, "slot 1 has no node that answers, and its journal JB of b:1"+advice+"1\n"+
		"slot 2 has no node that answers, and its journal JC"+advice+"2\n", cl.describeForgottenSlots(recovery, false))
	assert.Equal(t, "slot 1 has no node that answers, and the journal of b:1 (JB)"+advice+"1\n"+
		"slot 2 has no node that answers, and its journal JC"+advice+"2\n", cl.describeForgottenSlots(recovery, true))
	cl.nodes[0].Version = "v1.9.0"
	assert.Equal(t, "", cl.describeForgottenSlots(recovery, false))
	cl.nodes[0].Version, cl.quorum = "", client.ErrNoQuorum
	assert.Equal(t, "", cl.describeForgottenSlots(recovery, true))
}

// A dead node that never reported a revision has an unknown one, not 0.
func TestAppliedText(t *testing.T) {
	assert.Equal(t, "", (&node{}).appliedText())
	assert.Equal(t, "7", (&node{Applied: 7}).appliedText())
	assert.Equal(t, "0", (&node{Answers: true}).appliedText())
}

func TestDescribeFullNodes(t *testing.T) {
	cl := &cluster{nodes: []*node{
		{Addr: "silent"},
		{Addr: "never", Says: &client.Status{}},
		{Addr: "yesterday", Says: &client.Status{Refused: 3, RefusedMS: 86_400_000}},
		{Addr: "a:1", Says: &client.Status{
			Refused: 12, RefusedMS: 3400, Clients: 7, MaxClients: 9, Streams: 5, MaxStreams: 5,
		}},
	}}
	assert.Equal(t,
		"full: a:1 has refused 12 clients or watches, the last 3s ago; it has 7 of 9 clients and 5 of 5 watches\n",
		cl.describeFullNodes())
}
