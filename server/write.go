package server

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
	"unsafe"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/audit"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func (c *conn) serveNop(i int32) error { return c.propose(i, store.EncodeNop(), nil) }

func (c *conn) serveSet(i int32) error { return c.proposeChange(i, store.Set, c.call.Value) }

func (c *conn) serveDel(i int32) error { return c.proposeChange(i, store.Del, nil) }

// proposeChange proposes a change of the request's file.
func (c *conn) proposeChange(i int32, kind store.StepKind, value []byte) error {
	if err := c.checkPathAndRev(); err != nil {
		return err
	}
	if len(value) > c.cfg.MaxValue {
		return store.ErrValueTooLarge
	}

	m, err := store.EncodeStep(&store.Step{
		Kind:   kind,
		Path:   borrowString(c.call.Path),
		Value:  value,
		Rev:    c.call.Rev,
		Fields: c.changeFields(),
	})
	return c.propose(i, m, err)
}

// changeFields returns the encoded author and time for the changes of the current request, or nil while
// the tree's format cannot store them.
func (c *conn) changeFields() []byte {
	from, ok := c.cfg.Wall.Now(c.cfg.Store.View(), c.author)
	if !ok {
		return nil
	}
	c.fields = from.AppendFields(c.fields[:0])
	return c.fields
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

var errLongTag = otherError(fmt.Sprintf("the tag of a transaction is too long: use at most %d bytes", origin.MaxTag))

func (c *conn) serveTxn(i int32) error {
	var few [32]store.Step
	steps, size, fields := few[:0], 0, c.changeFields()
	switch tag := c.call.CommandTag; {
	case len(tag) > origin.MaxTag:
		return errLongTag
	case len(tag) > 0 && c.cfg.Store.View().Format() > 0:
		fields = origin.AppendTag(fields, tag)
	}

	steps = slices.Grow(steps, min(len(c.call.Steps), store.MaxSteps))
	var lastNote, noted []byte // Consecutive steps usually have the same note, so they share one encoding of their fields.
	for k := range c.call.Steps {
		st, err := newStep(&c.call.Steps[k])
		if err != nil {
			return &store.StepError{Step: k, Err: err}
		}
		size += len(st.Value)
		if size > c.cfg.MaxValue {
			return store.ErrValueTooLarge
		}
		if !st.Kind.IsCheck() {
			st.Fields = fields
		}
		if note := c.call.Steps[k].Note; (st.Kind == store.Set || st.Kind == store.Del) && len(note) > 0 {
			if !slices.Equal(note, lastNote) {
				lastNote, noted = note, origin.AppendNote(slices.Clip(fields), note)
			}
			st.Fields = noted
		}
		steps = append(steps, st)
	}

	if len(steps) == 1 && isPlainChange(&steps[0]) {
		m, err := store.EncodeStep(&steps[0])
		return c.propose(i, m, numberStep(err))
	}
	m, err := store.EncodeTxn(steps)
	err = c.propose(i, m, err)
	if err == nil && isRenewal(steps) {
		c.markRenewal(steps[len(steps)-1].Path)
		c.proposals[len(c.proposals)-1].MayWait = c.noteRenewal(steps[len(steps)-1].Path)
	}
	return err
}

// isPlainChange reports whether a step alone can be proposed as a single change, which costs all nodes
// less than a transaction. Steps below ctl.Dir stay transactions, so that errors about their values keep
// the step's number.
func isPlainChange(s *store.Step) bool {
	return (s.Kind == store.Set || s.Kind == store.Del && len(s.Value) == 0) && !ctl.Contains(s.Path)
}

// numberStep wraps the error of a single change in a StepError for the first step, if a transaction
// would report that error with a step's number.
func numberStep(err error) error {
	for _, about := range []error{
		store.ErrRevMismatch,
		store.ErrIsDir,
		store.ErrNotDir,
		store.ErrBadPath,
		store.ErrBadStep,
		rights.ErrDenied,
	} {
		if errors.Is(err, about) && !errors.As(err, new(*store.StepError)) {
			return &store.StepError{Err: err}
		}
	}
	return err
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

// propose adds a mutation to the batch's proposals. If err, from encoding the mutation, is not nil,
// it returns that.
func (c *conn) propose(i int32, mutation []byte, err error) error {
	if err != nil {
		return err
	}
	if c.call.Durable && c.call.Verb == proto.Request_CHECKIN {
		return otherError("a CHECKIN cannot be durable")
	}
	hasReason, extra := len(c.call.Reason) > 0, origin.ExtraStep(0)
	if hasReason {
		reason := borrowString(c.call.Reason)
		if err := origin.CheckReason(reason); err != nil {
			return otherError(err.Error())
		}
		mutation, extra = origin.AddReason(c.cfg.Store.View(), mutation, reason)
	}
	need, err := c.cfg.Durable.NeedOfWrite(mutation, c.call.Durable)
	if err != nil {
		return err
	}
	id, err := c.writeID()
	if err != nil {
		return err
	}

	c.mu.Lock()
	c.requests.setMutation(i, mutation)
	s := &c.requests.all[i]
	s.need, s.key, s.hasReason, s.extraStep = need, id.Key, hasReason, extra
	s.countsDeleted = c.call.Full && c.call.Verb == proto.Request_TXN
	c.mu.Unlock()
	c.proposals = append(c.proposals, Proposal{
		Mutation: mutation,
		Tag:      uint64(i),
		To:       c,
		Guarded:  rights.NewGuardedWrite(c.who),
		ID:       id,
		Author:   c.author,
	})
	return nil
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
	result := api.WriteResult{Rev: seqn, Err: err, Need: s.need}
	result.Settle(c.cfg.Store, s.key, s.mutation)
	seqn, err, s.need, s.recorded = result.Rev, result.Err, result.Need, result.Recorded
	s.reasonKept = s.hasReason && err == nil && origin.KeptReason(c.cfg.Store.View(), seqn)
	if s.countsDeleted && err == nil {
		n, ok := c.cfg.Store.View().DeletedAt(seqn)
		s.deleted, s.countsDeleted = int32(n), ok
	}

	if err != nil && isRefusal(err) {
		err = &refusal{s.writeError(err), audit.RefusedPath(s.mutation, err), audit.IsDryRun(s.mutation, err)}
	} else if err != nil {
		err = s.writeError(err)
	} else if s.delayed {
		c.delayCheckinLocked(i)
		return false
	}
	if c.cfg.Durable.IsOn() && c.delayWriteLocked(i, seqn, err, now, took) {
		return true
	}
	c.finishLocked(i, &reply{flags: valid | done, rev: seqn, err: err})
	return false
}

// writeError returns the error of a write as its client knows it: with the number of a step only if
// the client has sent steps.
func (s *request) writeError(err error) error {
	switch s.verb {
	case proto.Request_TXN:
		return numberStep(s.extraStep.Renumber(err))
	case proto.Request_CHECKIN:
		return api.WithoutStep(err)
	case proto.Request_ESET:
		return api.EphemeralError(err, 0)
	}
	return err
}

// Flush writes the queued responses.
func (c *conn) Flush() { c.pc.Flush() }
