package admission

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

func TestOpenLimitFor(t *testing.T) {
	assert.Equal(t, minOpen, openLimitFor(0))
	assert.Equal(t, minOpen+250, openLimitFor(time.Millisecond))
	assert.Equal(t, maxOpen, openLimitFor(time.Second))
}

// A write waits longer while the node applies others.
func TestQueueTimeouts(t *testing.T) {
	for limit, appliedAt := range map[int64]int64{int64(waitTimeout): 0, int64(maxWait): int64(maxWait)} {
		n := newFakeNode(t, store.Config{})
		n.Propose(0, newWrites(t, minOpen+1, 0))
		n.finishAll(appliedAt, consensus.OK)
		n.Expire(limit)
		assert.Equal(t, minOpen, len(n.answers))
		n.Expire(limit + 1)
		assert.Equal(t, fakeClients{{minOpen, 0, api.ErrReadonly}}, n.answers[minOpen:])
	}
}

// Small writes fill no link by their number, even if the distance allows thousands.
func TestSmallWritesFillTheWindow(t *testing.T) {
	n := newFakeNode(t, store.Config{})
	n.NoteLinks(0, 1, RoundTrips{Distance: time.Second})
	n.Propose(0, newWrites(t, maxOpen, 400))
	assert.T(t, n.exempt > 0 && n.openBytes > 2*n.exempt && n.openBytes < 128<<10, n.openBytes)

	for n.finishAll(0, consensus.OK); n.CanPropose(); n.finishAll(0, consensus.OK) {
		n.Propose(0, nil)
	}
	assert.Equal(t, []int{maxOpen, 0, 0}, []int{len(n.answers), n.exempt, n.openBytes})
	for i, got := range n.answers {
		assert.Equal(t, answer{uint64(i), int64(i + 1), nil}, got)
	}
}
