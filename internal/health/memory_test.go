package health

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// shortagesOf returns the obstacles of a cluster in which the nodes b:1 and c:1 need some bytes of memory.
func shortagesOf(needed int64) []Obstacle {
	f := allAnswer(3, 1)
	for _, n := range f.Others {
		n.Memory = &proto.MemoryShortage{Needed: needed, Bytes: 1 << 20, Source: "memory.max"}
	}
	return VerifyCluster(f, new(Syncs))[:2]
}

func TestEachNodeWithoutMemoryIsAFault(t *testing.T) {
	before, after := shortagesOf(2<<20), shortagesOf(3<<20)
	assert.Equal(t, []string{"b:1", "c:1"}, []string{before[0].Node, before[1].Node})
	assert.T(t, before[0] != after[0] && before[0].IsSameFault(after[0]), before, after)
	assert.T(t, !before[0].IsSameFault(before[1]), before)
	assert.T(t, !Obstacle{Cause: "slow"}.IsSameFault(Obstacle{Cause: "silent"}))
}

func TestStartingNodeNeedsAsMuchMemoryAsTheOthers(t *testing.T) {
	less, alike, joining := healthy(3).Status, healthy(3).Status, healthy(3).Status
	less.Memory, alike.Memory, joining.Joining = &proto.MemoryShortage{OthersHaveMore: true}, &proto.MemoryShortage{}, true

	var m FirstMemory
	for i, step := range []struct {
		status *proto.Status
		fails  bool
	}{
		{less, true},
		{joining, false},
		{less, true}, // The node has not been ready yet.
		{alike, false},
		{less, false},
	} {
		assert.Equal(t, step.fails, m.Check(step.status).fails(), "step", i)
	}
}
