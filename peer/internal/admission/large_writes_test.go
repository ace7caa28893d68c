package admission

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Connections get the same bytes, whatever the size of their large writes. Each keeps its order.
func TestLargeWritesTakeTurnsByBytes(t *testing.T) {
	var q fairQueue
	a, b := &someone{0}, &someone{1}
	for i := range uint64(4) {
		q.push(0, api.Proposal{To: a, Tag: i, Mutation: make([]byte, largeTurn)})
		q.push(0, api.Proposal{To: b, Tag: 10 + i, Mutation: make([]byte, largeTurn/2)})
	}
	pushAll(t, &q, a, 4, 1)
	assert.T(t, !q.canPop(false))
	assert.Equal(t, []uint64{10, 0, 11, 12, 1, 13, 2, 3}, popAll(&q, 8))
	assert.T(t, q.canPop(false))
}

// Large writes wait for the disks.
func TestLargeWritesWaitForDisks(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	st.Apply([]store.Entry{
		{Seqn: 1, Mutation: mustSet(t, ctl.Journals, "a")},
		{Seqn: 2, Mutation: mustSet(t, ctl.Durable, ctl.DurableOn)},
		{Seqn: 3, Mutation: mustSet(t, "/a", "")},
		{Seqn: 4, Mutation: mustSet(t, "/a", "")},
		{Seqn: 5, Mutation: mustSet(t, "/a", "")},
	}, 6, nil)
	saved, woken := int64(2), 0
	disks := durable.New(st, func(store.View) durable.Rule { return func(map[string]int64) int64 { return saved } })
	w := largeWrites{inFlight: newInFlight(), disks: disks, waiter: durable.Waiter{Wake: func() { woken++ }}}
	stalled := w
	stalled.addUnsaved(0, 3, stalled.Admit(0, 2<<20))
	stalled.dropSaved(0)
	stalled.dropSaved(int64(diskStall))
	assert.T(t, !stalled.HasRoom())
	stalled.dropSaved(int64(diskStall) + 1)
	assert.T(t, stalled.HasRoom())

	for _, rev := range []int64{3, 4, 6} { // the last one has changed nothing
		w.addUnsaved(0, rev, w.Admit(0, 2<<20))
	}
	for i := range 4 {
		w.wakeWhenSaved(int64(i) * int64(diskStall)) // slow disks have not stalled
		assert.Equal(t, i, woken)
		assert.Equal(t, 3-i, len(w.unsaved))
		assert.Equal(t, i == 3, w.HasRoom(), i)
		saved++
		disks.Update()
	}
}

// Without room for a large write, only renewals pass it on its connection.
func TestHeldLargeWrites(t *testing.T) {
	var q fairQueue
	a := &someone{0}
	q.push(0, api.Proposal{To: a, Tag: 0, Mutation: make([]byte, largeWrite)})
	q.push(0, api.Proposal{To: a, Tag: 1})
	q.push(0, api.Proposal{To: a, Tag: 2, Renews: true})
	w, _, _ := q.pop(false)
	assert.Equal(t, uint64(2), w.p.Tag)
	assert.T(t, !q.canPop(false))
	assert.Equal(t, []uint64{0, 1}, popAll(&q, 3))
}

// A connection that fills the queue leaves room for the large writes of others, and these leave
// room for small ones.
func TestFullQueueTakesPoliteWrites(t *testing.T) {
	q := fairQueue{maxBytes: 64 * largeWrite}
	careless, value := &someone{0}, make([]byte, largeWrite)
	for range 100 {
		q.push(0, api.Proposal{To: careless, Mutation: value})
	}
	for i := range 100 {
		assert.Equal(t, i < 4, q.push(0, api.Proposal{To: &someone{1}, Mutation: value}), i)
	}
	assert.T(t, q.push(0, api.Proposal{To: careless, Renews: true}))
}
