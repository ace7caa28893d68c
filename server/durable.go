package server

import (
	"slices"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/api/durable"
)

// This file delays the answers to writes until the writes are on disk at a quorum of the journals. A
// write is agreed on and applied as usual. Then its answer waits in the connection's delayedWrites, and
// the node's durable.Tracker wakes the connection. api.DiskWait says which answers wait, and for how
// long.

// delayedWrites are the answers of a connection that wait until writes are durable.
type delayedWrites struct {
	writes []delayedWrite // the lowest revision first
	waiter durable.Waiter // wakes the connection when writes[0] is durable
	limit  *time.Timer    // fires when a write may have reached its deadline; nil before its first use
	timed  bool           // the timer limit is running
}

type delayedWrite struct {
	api.DiskWait
	slot  int32
	limit time.Duration // the write's total latency if it is answered at its deadline
}

// delayWriteLocked delays the answer to a write if the answer has to wait for the disks, and reports
// whether it did. took is the write's latency so far.
func (c *conn) delayWriteLocked(i int32, o *api.Outcome, now time.Time, took time.Duration) bool {
	s := &c.requests.all[i]
	if c.closed || s.silent {
		return false
	}
	wait, waits := api.BeginDiskWait(c.srv.durable, o, now)
	if !waits {
		return false
	}

	c.requests.setMutation(i, nil) // The write is applied, so its bytes no longer count against MaxWriting.
	c.signalRoomLocked()
	h := &c.delayed
	at := len(h.writes)
	for at > 0 && h.writes[at-1].Until > wait.Until {
		at--
	}

	h.writes = slices.Insert(h.writes, at, delayedWrite{DiskWait: wait, slot: i, limit: took + c.srv.durable.WriteLimit})
	if at == 0 {
		c.answerDurableLocked()
	}
	return true
}

// answerDurable answers the writes that have become durable. The tracker calls it.
func (c *conn) answerDurable() {
	c.mu.Lock()
	c.answerDurableLocked()
	c.mu.Unlock()
	c.pc.Flush()
}

// answerDurableLocked answers the delayed writes that need not wait any longer, and has the tracker
// wake the connection for the next one.
func (c *conn) answerDurableLocked() {
	h, t := &c.delayed, c.srv.durable
	t.Remove(&h.waiter)
	var now time.Time // read once for all answers
	for {
		durable, byDefault := t.Rev(), t.ByDefault()
		h.writes = slices.DeleteFunc(h.writes, func(w delayedWrite) bool {
			if w.Until > durable && (w.InBothModes() || t.ByDefault()) {
				return false
			}
			if now.IsZero() {
				now = time.Now()
			}
			c.answerWriteLocked(&w, true, now)
			return true
		})
		if len(h.writes) == 0 {
			return
		}

		h.waiter.Rev = h.writes[0].Until
		if h.waiter.Wake == nil {
			h.waiter.Wake = c.answerDurable
		}
		// If the durability mode has changed meanwhile, Tracker.Update may have missed the waiter.
		if t.Add(&h.waiter) && t.ByDefault() == byDefault {
			break
		}
		t.Remove(&h.waiter)
	}
	c.limitDelayLocked()
}

// answerWriteLocked answers a delayed write. inTime is false if the write has waited for too long.
// Otherwise it is durable, or the durable mode has ended.
func (c *conn) answerWriteLocked(w *delayedWrite, inTime bool, now time.Time) {
	c.cfg.Counts.Writes.Add(w.limit-w.Deadline.Sub(now), 1)
	r := reply{flags: valid | done, rev: w.Rev, err: w.Err}
	switch {
	case !inTime:
		r.err = w.LateError()
		r.applied = w.Err == nil
	case w.InBothModes():
		r.flags |= isDurable
	}
	c.finishLocked(w.slot, &r)
}

// limitDelayLocked starts the timer for the earliest deadline of the writes that wait for the disks,
// unless the timer is running.
func (c *conn) limitDelayLocked() {
	h := &c.delayed
	if h.timed {
		return
	}
	h.timed = true
	oldest := slices.MinFunc(h.writes, func(a, b delayedWrite) int { return a.Deadline.Compare(b.Deadline) })
	left := time.Until(oldest.Deadline)
	if h.limit == nil {
		h.limit = time.AfterFunc(left, c.expireDelayed)
	} else {
		h.limit.Reset(left)
	}
}

// expireDelayed answers the delayed writes that have waited for too long.
func (c *conn) expireDelayed() {
	c.mu.Lock()
	h := &c.delayed
	h.timed = false
	now := time.Now()
	h.writes = slices.DeleteFunc(h.writes, func(w delayedWrite) bool {
		if w.Deadline.After(now) {
			return false
		}
		c.answerWriteLocked(&w, false, now)
		return true
	})
	if len(h.writes) > 0 {
		c.answerDurableLocked()
	}
	c.mu.Unlock()
	c.pc.Flush()
}

// dropDelayedWritesLocked forgets the delayed writes of a connection that ends.
func (c *conn) dropDelayedWritesLocked() {
	h := &c.delayed
	// Record these latencies too. Clients give up on the slowest writes, which the metrics would
	// otherwise miss.
	for _, w := range h.writes {
		c.cfg.Counts.Writes.Add(w.limit-time.Until(w.Deadline), 1)
	}
	h.writes = nil
	if h.limit == nil {
		return
	}
	h.limit.Stop()
	c.srv.durable.Remove(&h.waiter)
}
