package server

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Some writes can be planned only in an up-to-date store: see api.Write.NeedsSync. The connection holds such a
// write until Node.Sync has returned. It also holds its later writes, except renewals, so that all are proposed
// in order. Reads go on meanwhile.

// heldWrites are the writes of a connection that wait. Their bytes count toward Config.MaxWriting.
type heldWrites struct {
	// batch has the writes of the current batch. Only the goroutine that reads the connection uses it.
	batch []heldWrite
	// count is the number of held writes that were neither proposed nor answered.
	count atomic.Int32

	// The connection's mutex protects the remaining fields.
	queue      []heldWrite
	isDraining bool // a goroutine runs drainHeld
}

// heldWrite is a write that waits: a finished proposal, or else the arguments of conn.prepare.
type heldWrite struct {
	index    int32
	proposal api.Proposal

	verb          proto.Request_Verb
	write         *api.Write
	steps         []store.Step
	countsDeleted bool
	bytes         int // what the write adds to requestTable.bytes until it has a mutation
}

// newHeldWrite returns a write that has yet to be planned. It copies all that points into the request's buffer.
func newHeldWrite(i int32, verb proto.Request_Verb, w api.Write, borrowed []store.Step, countsDeleted bool) heldWrite {
	own := &api.Write{
		Who: w.Who, Author: w.Author, NumbersSteps: w.NumbersSteps, NoticesDeletions: w.NoticesDeletions,
		Holder: w.Holder, ID: w.ID, ToDisk: w.ToDisk, Renewed: w.Renewed,
		Reason: strings.Clone(w.Reason), Tag: slices.Clone(w.Tag),
	}
	steps := make([]store.Step, len(borrowed))
	for k := range borrowed {
		s := &borrowed[k]
		steps[k] = store.Step{
			Kind: s.Kind, Rev: s.Rev, Persistent: s.Persistent, Of: s.Of, Is: s.Is,
			Path: strings.Clone(s.Path), From: strings.Clone(s.From), To: strings.Clone(s.To),
			Value: slices.Clone(s.Value), Fields: slices.Clone(s.Fields),
		}
	}
	return heldWrite{index: i, verb: verb, write: own, steps: steps, countsDeleted: countsDeleted}
}

// holdsWrites reports whether a new write has to wait behind a held one.
func (c *conn) holdsWrites() bool { return c.held.count.Load() > 0 }

// holdWrite adds a write to the held ones of the current batch. bytes is its size, unless it has a mutation.
func (c *conn) holdWrite(h heldWrite, bytes int) {
	h.bytes = bytes
	c.held.batch = append(c.held.batch, h)
	c.held.count.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.bytes += bytes
}

// submitHeld queues the held writes of a batch. The batch's earlier writes must have been proposed.
func (c *conn) submitHeld() {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &c.held
	h.queue, h.batch = append(h.queue, h.batch...), nil
	if c.closed { // no client is left to read the answers
		for _, dropped := range h.queue {
			c.requests.bytes -= dropped.bytes
			c.releaseLocked(dropped.index)
		}
		h.queue = nil
	} else if !h.isDraining {
		h.isDraining = true
		c.running.Go(c.drainHeld)
	}
}

// drainHeld proposes the queued writes until none is left. Those that wait together share one Node.Sync.
func (c *conn) drainHeld() {
	for {
		c.mu.Lock()
		writes := c.held.queue
		c.held.queue, c.held.isDraining = nil, len(writes) > 0
		c.mu.Unlock()
		if len(writes) == 0 {
			return
		}
		c.proposeHeld(writes)
		c.held.count.Add(int32(-len(writes)))
	}
}

func (c *conn) proposeHeld(writes []heldWrite) {
	var syncErr error
	if slices.ContainsFunc(writes, func(h heldWrite) bool { return h.write != nil }) {
		syncErr = api.SyncError(c.cfg.Node.Sync(c.ctx))
	}

	proposals := make([]api.Proposal, 0, len(writes))
	for _, h := range writes {
		var err error
		if h.write != nil {
			if err = syncErr; err == nil {
				h.proposal, err = c.prepare(h.index, h.write, h.steps, h.countsDeleted)
			}
			c.mu.Lock()
			c.requests.bytes -= h.bytes
			c.mu.Unlock()
		}
		if err != nil {
			c.finish(h.index, failed(errorOfVerb(h.verb, err)))
		} else {
			proposals = append(proposals, h.proposal)
		}
	}
	if len(proposals) > 0 {
		c.cfg.Node.Propose(proposals)
		c.cfg.Node.Hurry()
	}
	c.pc.Flush()
}
