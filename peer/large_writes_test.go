package peer

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// A small write passes the large ones of another client, and these all succeed.
func TestSmallWritePassesLargeOnes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := start(t, testConfig())
		poll.Until(t, "it takes writes", func() bool { return n.file(ctl.NodeFile(n.ID, ctl.Writable)) == "true" })
		pauseLoops(t, n)
		careless := &pipeliner{mutation: mustSet(t, "/large", string(make([]byte, 1<<20)))}
		polite := newPipeliner(t, "/small")
		careless.keep(64, n.node)
		polite.keep(100, n.node)
		n.loop.runOnce()
		assert.Equal(t, 100, polite.done)
		assert.Equal(t, 2, careless.done)

		for n.loop.exec.pending.Load() {
			n.loop.runOnce()
		}
		assert.Equal(t, 64, careless.done)
		assert.Equal(t, nil, careless.failed)
	})
}

// Connections get the same bytes, whatever the size of their large writes. Each keeps its order.
func TestLargeWritesTakeTurnsByBytes(t *testing.T) {
	var q fairQueue
	a, b := &someone{0}, &someone{1}
	for i := range uint64(4) {
		q.push(0, server.Proposal{To: a, Tag: i, Mutation: make([]byte, largeTurn)})
		q.push(0, server.Proposal{To: b, Tag: 10 + i, Mutation: make([]byte, largeTurn/2)})
	}
	pushAll(t, &q, a, 4, 1)
	assert.T(t, !q.canPop(false))
	assert.Equal(t, []uint64{0, 10, 11, 1, 12, 13, 2, 3}, popAll(&q, 8))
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
	w := largeWindow{disks: disks, waiter: durable.Waiter{Wake: func() { woken++ }}}
	for _, rev := range []int64{3, 4, 6} { // the last one has changed nothing
		w.addUnsaved(rev, 2<<20)
	}
	for i, want := range []bool{false, false, true, true} {
		w.wakeWhenSaved()
		assert.Equal(t, i, woken)
		assert.Equal(t, want, w.hasRoom(minOpen), i)
		saved++
		disks.Update()
	}
	assert.Equal(t, 0, w.unsavedBytes)
}

// Without room for large writes, renewals on their connection go on, and old writes are released.
func TestHeldLargeWrites(t *testing.T) {
	var q fairQueue
	a := &someone{0}
	for i := range 3 {
		q.push(int64(i), server.Proposal{To: a, Tag: uint64(i), Mutation: make([]byte, largeWrite)})
	}
	q.push(3, server.Proposal{To: a, Tag: 3})
	q.push(4, server.Proposal{To: a, Tag: 4, Renews: true})
	for before, want := range [][]uint64{{4}, {0}, {1}, {2, 3}} {
		q.releaseLarge(int64(before))
		var tags []uint64
		for w, from, ok := q.pop(false); ok; w, from, ok = q.pop(false) {
			tags = append(tags, w.p.Tag)
			q.finish(from)
		}
		assert.Equal(t, want, tags)
	}
	assert.Equal(t, 0, len(q.flows))
}

// A connection that fills the queue leaves room for the large writes of others, and these leave
// room for small ones.
func TestFullQueueTakesPoliteWrites(t *testing.T) {
	q := fairQueue{maxBytes: 64 * largeWrite}
	careless, value := &someone{0}, make([]byte, largeWrite)
	for range 100 {
		q.push(0, server.Proposal{To: careless, Mutation: value})
	}
	for i := range 100 {
		assert.Equal(t, i < 4, q.push(0, server.Proposal{To: &someone{1}, Mutation: value}), i)
	}
	assert.T(t, q.push(0, server.Proposal{To: careless, Renews: true}))
}
