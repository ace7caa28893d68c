package admin

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// memberThatHears returns a member of A, B and C, with the milliseconds since it has heard each.
func memberThatHears(id string, heardMS ...int64) *node {
	says := &client.Status{ID: id, Addr: id + ":1", Member: true, Quorum: 2, MaxBytes: -1}
	for i, ms := range heardMS {
		says.Members = append(says.Members,
			proto.MemberStatus{ID: string(rune('A' + i)), HeardMS: ms, Suspect: ms > 100, Links: 3})
	}
	return &node{ID: id, Addr: id + ":1", Answers: true, Says: says}
}

// A node that is cut off does not speak for a cluster that works.
func TestVerdictOfMajority(t *testing.T) {
	cl := &cluster{nodes: []*node{
		memberThatHears("A", 0, 5000, 5000), memberThatHears("B", 5000, 0, 3), memberThatHears("C", 5000, 3, 0),
	}}
	assert.Equal(t, "A:1 (A) is cut off from other members", health.Assess(cl.facts(nil))[0].Why)
}

// The verdict agrees with the table in the first second after members have ended.
func TestVerdictJustAfterLoss(t *testing.T) {
	cl := &cluster{nodes: []*node{memberThatHears("A", 0, 300, 300), {ID: "B"}, {ID: "C"}}}
	assert.Equal(t, health.Down, health.Assess(cl.facts(nil)).State())
}

// Through a tunnel, no node answers at its registered address. That is no outage.
func TestVerdictThroughTunnel(t *testing.T) {
	cl := &cluster{nodes: []*node{{ID: "A"}, {ID: "B"}, {ID: "C"}}}
	assert.Equal(t, health.Well, health.Assess(cl.facts(memberThatHears("A", 0, 3, 3).Says)).State())
	assert.Equal(t, "unreachable", health.Assess(cl.facts(nil))[0].Cause.Name)
}

// A mistyped name must not pass for a node that the quorum does not need.
func TestUnknownNodeMayNotStop(t *testing.T) {
	cl := &cluster{nodes: []*node{memberThatHears("A", 0, 0, 0)}}
	found := cl.verifyStop(cl.facts(nil), new(health.Syncs), "elsewhere", nil)
	assert.Equal(t, health.ObstacleUnknownNode, found[0].Cause)
}
