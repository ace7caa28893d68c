package server

import (
	"fmt"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// serveNop proposes a write that changes nothing.
func (c *conn) serveNop(i int32) error { return c.propose(i, nil, c.fields[:0]) }

func (c *conn) serveSet(i int32) error { return c.proposeChange(i, store.Set, c.call.Value) }

func (c *conn) serveDel(i int32) error { return c.proposeChange(i, store.Del, nil) }

// proposeChange proposes a change of the request's file.
func (c *conn) proposeChange(i int32, kind store.StepKind, value []byte) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	step := store.Step{Kind: kind, Path: borrowString(c.call.Path), Value: value, Rev: c.call.Rev}
	return c.propose(i, []store.Step{step}, c.fields[:0])
}

// checkPathAndRev returns an error if the current request lacks the field path or rev.
func (c *conn) checkPathAndRev() error {
	if !c.call.All(proto.HasPath) {
		return missingArg("path")
	}
	if !c.call.All(proto.HasRev) {
		return missingArg("rev")
	}
	return nil
}

func (c *conn) serveTxn(i int32) error {
	var few [32]store.Step
	steps := slices.Grow(few[:0], min(len(c.call.Steps), store.MaxSteps))
	buffer := c.fields[:0]
	var lastNote, encoded []byte // Consecutive steps usually have the same note, so they share its encoding.
	for k := range c.call.Steps {
		st, err := newStep(&c.call.Steps[k])
		if err != nil {
			return &store.StepError{Step: k, Err: err}
		}
		if note := c.call.Steps[k].Note; (st.Kind == store.Set || st.Kind == store.Del) && len(note) > 0 {
			if begin := len(buffer); !slices.Equal(note, lastNote) {
				buffer = origin.AppendNote(buffer, note)
				lastNote, encoded = note, buffer[begin:]
			}
			st.Fields = encoded
		}
		steps = append(steps, st)
	}
	return c.propose(i, steps, buffer)
}

// newStep converts a step for the store. The path and the value still point into the request's buffer.
func newStep(s *proto.CallStep) (store.Step, error) {
	st := store.Step{Path: borrowString(s.Path), Value: s.Value, Rev: s.Rev}
	switch {
	case s.Has&proto.StepHasKind == 0:
		return st, missingArg("kind")
	case s.Has&proto.StepHasPath == 0:
		return st, missingArg("path")
	case s.Has&proto.StepHasRev == 0 && s.Of != proto.Step_VALUE:
		return st, missingArg("rev")
	}

	if s.Kind == proto.Step_SET_PERSISTENT {
		st.Kind, st.Persistent = store.Set, true
		return st, nil
	}
	if s.Kind < proto.Step_CHECK || s.Kind > proto.Step_DEL_RANGE {
		return st, fmt.Errorf("%w: kind %d", store.ErrBadStep, s.Kind)
	}

	st.Kind = store.StepKind(s.Kind - proto.Step_CHECK) // Both enumerations have the same order.
	if st.Kind > store.Del {
		st.From, st.To = borrowString(s.From), borrowString(s.To)
		st.Of, st.Is = store.Property(min(uint32(s.Of), math.MaxUint8)), store.Order(min(uint32(s.Is), math.MaxUint8))
	}
	return st, nil
}

// borrowString returns a string that shares the memory of b, a part of the request's buffer. The string
// must not be kept, since the buffer is reused.
func borrowString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// keptFields is the largest buffer for the fields of changes that a connection keeps between its writes.
const keptFields = 1 << 10

// propose adds the steps of the current request to the batch's proposals. buffer is c.fields, with the
// notes of the steps.
func (c *conn) propose(i int32, steps []store.Step, buffer []byte) error {
	if c.call.Durable && c.call.Verb == proto.Request_CHECKIN {
		return otherError("a CHECKIN cannot be durable")
	}
	id, err := c.writeID()
	if err != nil {
		return err
	}
	w := api.Write{
		Who: c.who, Author: c.author, ID: id, Reason: borrowString(c.call.Reason), ToDisk: c.call.Durable,
		Renewed: c.renewed, Buffer: buffer, Holder: c.call.Holder, NoticesDeletions: c.call.Verb == proto.Request_COMMIT,
	}
	if hasSteps(c.call.Verb) {
		w.NumbersSteps, w.Tag = true, c.call.CommandTag
	}
	countsDeleted := c.call.Full && w.NumbersSteps
	if w.NeedsSync(c.cfg.Store.View(), steps) {
		c.holdWrite(newHeldWrite(i, c.call.Verb, w, steps, countsDeleted), c.frameBytes)
		return nil
	}

	p, err := c.prepare(i, &w, steps, countsDeleted)
	if cap(w.Buffer) <= keptFields {
		c.fields = w.Buffer
	}
	switch {
	case err != nil:
		return errorOfVerb(c.call.Verb, err)
	case p.Renews:
		c.renewed = time.Now()
	case c.holdsWrites():
		c.holdWrite(heldWrite{index: i, proposal: p}, 0)
		return nil
	}
	c.proposals = append(c.proposals, p)
	return nil
}

// hasSteps reports whether the requests of a verb are transactions.
func hasSteps(verb proto.Request_Verb) bool {
	return verb == proto.Request_TXN || verb == proto.Request_COMMIT
}

// prepare returns the proposal for request i, and keeps what its answer needs.
func (c *conn) prepare(i int32, w *api.Write, steps []store.Step, countsDeleted bool) (api.Proposal, error) {
	steps, err := w.Plan(c.cfg.Store, steps)
	if err != nil {
		return api.Proposal{}, err
	}
	p, open, err := w.Prepare(c.cfg.Node, c.cfg.Store.View(), steps)
	if err != nil {
		return p, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.setMutation(i, p.Mutation)
	s := &c.requests.all[i]
	s.write, s.countsDeleted = open, countsDeleted
	p.Tag, p.To = uint64(i), c
	return p, nil
}

// Complete answers a write.
func (c *conn) Complete(tag uint64, seqn int64, err error) {
	c.CompleteTimed(tag, seqn, err, time.Now(), 0)
}

// CompleteTimed answers a write. If the answer has to wait for the disks, it returns true: the
// connection then records the write's latency, instead of the node.
func (c *conn) CompleteTimed(tag uint64, seqn int64, err error, now time.Time, took time.Duration) (counts bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := int32(tag)
	s := &c.requests.all[i]
	o := s.write.Settle(c.cfg.Store, s.mutation, seqn, err)
	s.recorded, s.reasonKept, s.lockWait = o.Recorded, o.ReasonKept, o.LockWait
	switch {
	case o.Err != nil && api.IsRefusal(o.Err):
		o.Err = &refusal{errorOfVerb(s.verb, o.Err), o.RefusedPath, o.IsDryRun}
	case o.Err != nil:
		o.Err = errorOfVerb(s.verb, o.Err)
	case s.delayed:
		c.delayCheckinLocked(i)
		return false
	case s.countsDeleted:
		n, ok := c.cfg.Store.View().DeletedAt(o.Rev)
		s.deleted, s.countsDeleted = int32(n), ok
	}

	if c.delayWriteLocked(i, &o, now, took) {
		return true
	}
	c.finishLocked(i, &reply{flags: valid | done, rev: o.Rev, err: o.Err})
	return false
}

// errorOfVerb removes the number of a step from the error of a verb for which the node has built the
// steps.
func errorOfVerb(verb proto.Request_Verb, err error) error {
	switch verb {
	case proto.Request_CHECKIN, proto.Request_DEL, proto.Request_SET:
		return api.WithoutStep(err)
	case proto.Request_ESET:
		return api.EphemeralError(err, 0)
	}
	return err
}

// Flush writes the queued responses.
func (c *conn) Flush() { c.pc.Flush() }
