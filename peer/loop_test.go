package peer

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/admission"
	"github.com/ha/doozer/store"
)

// counted counts the answers that it gets.
type counted struct{ n atomic.Int64 }

func (c *counted) Complete(uint64, int64, error) { c.n.Add(1) }
func (c *counted) ReadReady(error)               { c.n.Add(1) }
func (c *counted) Flush()                        {}

// TestNoTurnAfterTheLast: when a node has ended, no goroutine can run another turn. Requests in
// progress got one answer each, and there is no read lease.
func TestNoTurnAfterTheLast(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := cluster(t, 2, testConfig)
		nodes[1].kill(t) // the other one has no majority, and agrees on nothing
		l, r := nodes[0].loop, new(counted)
		resume := pauseLoops(t, nodes[0])
		l.reads.begin(l.now, append(l.batch.reads[:0:0], r), l.machine)
		resume()
		nodes[0].kill(t)
		assert.Equal(t, int64(1), r.n.Load())

		l.machine.Tick(l.now + int64(2*consensus.DefaultTimeout)) // another turn would answer the read again
		l.exec.tick()
		assert.T(t, !l.exec.pollDone())
		assert.Equal(t, int64(1), r.n.Load())
		assert.Equal(t, int64(0), l.node.lease.Load())
	})
}

// TestLongDeletionLeavesTheTurn deletes a directory that takes milliseconds. The goroutine that has
// brought the deletion does not apply it.
func TestLongDeletionLeavesTheTurn(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const files = admission.MaxQuickCost/store.EntryWeight + 1
		n := start(t, testConfig())
		c := n.dial(t)
		for i := 0; i < files; {
			txn := new(client.Txn)
			for ; i < files && txn.Len() < store.MaxStepsOfFormat0; i++ {
				txn.Set(fmt.Sprint("/dir/", i), client.Missing, nil)
			}
			_, err := c.Commit(t.Context(), txn)
			assert.Equal(t, nil, err)
		}

		pauseLoops(t, n)
		mutation, err := store.EncodeTxn([]store.Step{{Kind: store.DelRange, Path: "/dir", Rev: store.Clobber}})
		assert.Equal(t, nil, err)
		p := &pipeliner{mutation: mutation}
		p.keep(1, n.node)
		n.loop.runOnce()
		assert.Equal(t, 0, p.done)
		continuation := n.loop.exec.continuation
		n.loop.exec.continuation = nil
		continuation()
		assert.Equal(t, 1, p.done)
		assert.Equal(t, nil, p.failed)
		size, _ := n.Store.View().Stat("/dir")
		assert.Equal(t, 0, size)
	})
}
