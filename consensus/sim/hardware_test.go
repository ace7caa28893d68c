package sim

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/consensus"
)

// slowHardware takes a time for each step and for each packet, and has a core for each node.
type slowHardware struct {
	c           *Cluster
	step, delay int64
	work        Work
	applied     []int // writes of each node
}

func (h *slowHardware) Run(_ int, step func() Work, done func()) {
	w := step()
	h.work.Frames += w.Frames
	h.work.Messages += w.Messages
	h.work.Requests += w.Requests
	h.c.After(h.step, done)
}

func (h *slowHardware) Applied(node int, _ int64) { h.applied[node]++ }

func (h *slowHardware) Send(_, _ int, _ []consensus.Message) int64 { return h.c.Now() + h.delay }

func newSlow(t *testing.T, members, followers int) *slowHardware {
	t.Helper()
	h := &slowHardware{step: 100 * us, delay: ms, applied: make([]int, members+followers)}
	var err error
	h.c, err = NewMeasured(Params{Seed: 1, Members: members, Extra: followers}, h)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, h.c.Advance(time.Second))
	return h
}

// TestMeasuredWrite: a write takes a round trip between members and seven steps. The first node
// takes two, for the request and for its messages, and so do the others, for their votes. One vote
// is not enough, since the other member has a read lease. The first node handles it in two steps,
// and then the second vote in one.
func TestMeasuredWrite(t *testing.T) {
	h := newSlow(t, 3, 1)
	h.work = Work{}
	begun, took := h.c.Now(), int64(0)
	h.c.Write(0, 100, func(seqn int64) {
		assert.T(t, seqn > measuredBase)
		took = h.c.Now() - begun
	})
	assert.Equal(t, nil, h.c.Advance(100*time.Millisecond))
	assert.Equal(t, 2*h.delay+7*h.step, took)
	assert.Equal(t, []int{1, 1, 1, 1}, h.applied)
	assert.Equal(t, 1, h.work.Requests)
	assert.T(t, h.work.Frames >= 2*6 && h.work.Messages >= h.work.Frames, h.work)
}

// TestMeasuredKill: clients of a dead node get no answer, and the others continue.
func TestMeasuredKill(t *testing.T) {
	for _, silent := range []bool{false, true} {
		h := newSlow(t, 3, 0)
		lost, acked, read := int64(-1), int64(0), false
		h.c.Write(2, 100, func(seqn int64) { lost = seqn })
		h.c.Kill(2, silent)
		h.c.Write(0, 100, func(seqn int64) { acked = seqn })
		h.c.Read(1, func() { read = true })
		assert.Equal(t, nil, h.c.Advance(time.Second))
		assert.Equal(t, int64(0), lost)
		assert.T(t, acked > 0)
		assert.T(t, read)
	}
}

// TestManyFollowers: a measured cluster can have more nodes than fit into a set.
func TestManyFollowers(t *testing.T) {
	h := newSlow(t, 3, 100)
	h.c.Write(0, 100, func(seqn int64) { assert.T(t, seqn > 0) })
	assert.Equal(t, nil, h.c.Advance(time.Second))
	for node, count := range h.applied {
		assert.Equal(t, 1, count, node)
	}
}

func TestMeasuredSizes(t *testing.T) {
	for _, p := range []Params{{}, {Members: 17}, {Members: 3, Extra: -1}} {
		_, err := NewMeasured(p, &slowHardware{})
		assert.NotEqual(t, nil, err)
	}
}
