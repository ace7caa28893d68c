package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// MostSteps is the maximum number of steps in a transaction. Its values together may be as large as
// a single value.
const MostSteps = proto.MaxSteps

// MaxSteps is not the maximum: that is [MostSteps]. It is the number of steps that a cluster accepts while
// its /ctl/format is 0, without raising that format.
const MaxSteps = proto.MaxStepsOfFormat0

// Txn is a list of checks and changes. [Client.Commit] applies them all at one revision, or none.
// Each step sees the store as it was before the transaction, so steps cannot depend on each other.
// A path can be set or deleted only once.
//
// The zero Txn is empty and ready to use. It can be committed again, but must not change during
// Commit.
//
//	rev, err := c.Commit(ctx, new(client.Txn).
//		Check(l.Path(), l.Token()).
//		Set("/a", revA, a).
//		Del("/b", revB))
type Txn struct {
	steps []*proto.Step
	tag   []byte
}

// Check makes the transaction fail with [ErrRevMismatch] unless the file's revision is exactly rev.
// [Missing] requires that there is no file, [Clobber] that there is one, at any revision.
func (t *Txn) Check(path string, rev int64) *Txn {
	return t.addStep(proto.Step_CHECK, path, rev, nil)
}

// Set writes a file under the same condition as [Client.Set].
func (t *Txn) Set(path string, rev int64, value []byte) *Txn {
	return t.addStep(proto.Step_SET, path, rev, value)
}

// SetWithNote is Set with a note, such as a number of the program that writes the file. Other
// programs see the value as it is. The note belongs to the change: a later Set without one removes
// it. It has up to 900 bytes. [Note] returns it.
func (t *Txn) SetWithNote(path string, rev int64, value, note []byte) *Txn {
	t.Set(path, rev, value)
	t.steps[len(t.steps)-1].Note = note
	return t
}

// SetPersistent is Set for a file that may belong to a session, or have a TTL: after this, neither
// deletes the file.
func (t *Txn) SetPersistent(path string, rev int64, value []byte) *Txn {
	return t.addStep(proto.Step_SET_PERSISTENT, path, rev, value)
}

// Note returns the note in the Fields of a [File] or an [Event], or nil.
func Note(fields []byte) []byte { return origin.Note(fields) }

// Del deletes a file under the same condition as [Client.Del].
func (t *Txn) Del(path string, rev int64) *Txn {
	return t.addStep(proto.Step_DEL, path, rev, nil)
}

// DelWithNote is Del with a note, as in [Txn.SetWithNote]. Watches return it with the deletion.
func (t *Txn) DelWithNote(path string, rev int64, note []byte) *Txn {
	t.Del(path, rev)
	t.steps[len(t.steps)-1].Note = note
	return t
}

// Tag sets the tag of the transaction: up to 20 bytes that are kept with each of its changes, also
// with the deletions of a range. "doozer undo" finds the writes of a command by their tag. nil is no
// tag.
func (t *Txn) Tag(tag []byte) *Txn {
	t.tag = tag
	return t
}

// Len returns the number of steps.
func (t *Txn) Len() int { return len(t.steps) }

// step is a message, together with the values that its fields point to, so that a step costs one
// allocation.
type step struct {
	msg  proto.Step
	kind proto.Step_Kind
	path string
	rev  int64
}

func (t *Txn) addStep(kind proto.Step_Kind, path string, rev int64, value []byte) *Txn {
	s := &step{kind: kind, path: path, rev: rev}
	s.msg.Kind, s.msg.Path, s.msg.Rev, s.msg.Value = &s.kind, &s.path, &s.rev, value
	t.steps = append(t.steps, &s.msg)
	return t
}

// Commit applies a transaction and returns its revision, which is the new revision of all files
// that it set. Watches return its changes one by one, and all but the last have More set.
// [FailedStep] returns the step that an error is about. If the outcome is unknown, it is unknown
// for the whole transaction: see [Client.SettleCommit].
func (c *Client) Commit(ctx context.Context, t *Txn) (rev int64, err error) {
	r, err := c.commitCall(ctx, t, false)
	return r.Rev, err
}

// CommitAndCount is Commit, and also returns how many files outside /ctl the transaction has deleted. The
// number is 0 if the transaction was repeated after its revision had left the history.
func (c *Client) CommitAndCount(ctx context.Context, t *Txn) (rev int64, deleted int, err error) {
	r, err := c.commitCall(ctx, t, true)
	return r.Rev, int(r.Len), err
}

// commitCall is commitSteps, with the path of the failed step in its error.
func (c *Client) commitCall(ctx context.Context, t *Txn, counts bool) (conn.Reply, error) {
	r, err := c.commitSteps(ctx, t, counts)
	if i, ok := FailedStep(err); ok && i < len(t.steps) {
		path := t.steps[i].GetPath()
		err = conn.ExplainBadPath(fmt.Errorf("%w (%s)", err, path), path, false)
	}
	return r, err
}

// needsCommit reports whether a write needs the verb COMMIT. The other verbs do not notice a deletion. And a
// node of release 1.11.0, which lacks COMMIT, would not give a lock's holder time to stop.
func needsCommit(ctx context.Context, kind proto.Step_Kind, path string, rev int64) bool {
	return conn.ComparesAndSets(kind, rev) || mayTakeLock(ctx, kind, path, rev)
}

// commitSteps commits t. With counts, the reply has the number of deleted files.
func (c *Client) commitSteps(ctx context.Context, t *Txn, counts bool) (conn.Reply, error) {
	verb := proto.Request_TXN
	if slices.ContainsFunc(t.steps, func(st *proto.Step) bool {
		return needsCommit(ctx, st.GetKind(), st.GetPath(), st.GetRev())
	}) {
		verb = proto.Request_COMMIT
	}
	send := func(needsNewNode bool) (conn.Reply, error) {
		cl := c.pooledCall(verb)
		cl.Msg.Steps, cl.Msg.CommandTag, cl.NeedsNewNode = t.steps, t.tag, needsNewNode
		if counts {
			cl.Msg.Full = &isTrue
		}
		return c.do(ctx, cl)
	}
	if verb == proto.Request_TXN {
		return send(false)
	}

	r, err := send(c.takesLockAtOldNode(ctx, t.steps))
	if i, ok := failedGuard(t.steps, err); ok {
		if err = c.explainGuard(ctx, t.steps[i], i, err); err == nil {
			return send(true)
		}
	}
	return r, err
}

// commitAs commits a transaction that stands for one request with that verb and path. Its errors read
// like those of the request. failed is the step that was refused, or -1.
func (c *Client) commitAs(
	ctx context.Context, verb proto.Request_Verb, path string, t *Txn,
) (rev int64, failed int, err error) {
	r, err := c.commitSteps(ctx, t, false)
	if err == nil {
		if verb == proto.Request_SET { // as conn.Manager.Ask does for a SET
			c.conns.Cluster().NoteFile(path, r.Rev)
		}
		return r.Rev, -1, nil
	}
	failed, ok := FailedStep(err)
	if !ok || conn.IsUnknown(err) {
		return 0, -1, conn.CallError(verb, path, errors.Unwrap(err))
	}
	refused, _ := errors.AsType[*Error](err)
	plain := *refused
	_, plain.Detail = proto.CutStep(refused.Detail)
	return 0, failed, conn.CallError(verb, path, &plain)
}

// FailedStep returns the index of the step that made a transaction fail, counted from 0. The text
// of the error counts from 1, as the protocol does: for "step 1", FailedStep returns 0.
func FailedStep(err error) (step int, ok bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return 0, false
	}
	step, _ = proto.CutStep(e.Detail)
	if step == 0 {
		return 0, false
	}
	return step - 1, true
}
