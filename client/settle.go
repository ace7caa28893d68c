package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/proto"
)

// Settle resolves a Set that returned [ErrOutcomeUnknown]: it finds out whether the write happened,
// and writes again if it did not. So the write happens once, however often connections are lost.
//
// Pass the arguments of the Set. rev must be the revision of a file, or [Missing]. Settle
// recognizes the write by its value, so no other client may write the same value to this file. A
// random number or a name in the value ensures that.
//
//	newRev, err := c.Set(ctx, path, rev, value)
//	if errors.Is(err, client.ErrOutcomeUnknown) {
//		newRev, err = c.Settle(ctx, path, rev, value)
//	}
//
// Settle repeats the compare-and-set. If that succeeds, the first write did not happen and never
// will, because the file has now changed since rev. If it fails, the file had changed already, and
// Settle searches the file's history for the value.
//
// newRev is the revision at which the value was written. Another client may have written the file
// since. The errors are:
//
//   - [ErrRevMismatch]: another client wrote or deleted the file first. The write did not happen.
//   - [ErrBadPath], [ErrValueTooLarge]: no node accepts the write. It did not happen.
//   - [ErrOutcomeUnknown]: the outcome is still unknown. The error also matches the reason, such as
//     [ErrReadonly], [ErrUnreachable], [ErrSessionLost] or the end of the context. Other reasons
//     are that the write would have created a file that is missing now, or that the history no longer
//     goes back to rev. After a Set with Missing, the history must go back to the first revision if
//     another client has written the file.
//
// Any other error means that rev cannot be settled.
//
// There is one exception to "never will", for a write that creates its file. If another client deletes
// the file later, a stopped node that still holds the first write may create it again.
func (c *Client) Settle(ctx context.Context, path string, rev int64, value []byte) (newRev int64, err error) {
	again := func() (int64, error) { return c.Set(ctx, path, rev, value) }
	return c.settle(ctx, &uncertainWrite{path, rev, value, nil}, again)
}

// Settle is [Client.Settle] for a write by [Session.Set].
func (s *Session) Settle(ctx context.Context, path string, rev int64, value []byte) (newRev int64, err error) {
	again := func() (int64, error) { return s.Set(ctx, path, rev, value) }
	return s.client.settle(ctx, &uncertainWrite{path, rev, value, nil}, again)
}

// SettleCommit is [Client.Settle] for a transaction that returned [ErrOutcomeUnknown]. path is a
// file that the transaction sets with a compare, to a value that no other client writes there.
// SettleCommit returns the revision of the transaction.
//
// If a check or another step fails, the transaction has not happened so far. The error is
// [ErrRevMismatch] if it never will: a Check failed that requires an old revision of a file. Any
// other condition can become true again, and a stopped node may still hold the transaction. Then
// the error is [ErrOutcomeUnknown], and [FailedStep] returns the step.
func (c *Client) SettleCommit(ctx context.Context, t *Txn, path string) (rev int64, err error) {
	for _, st := range t.steps {
		if kind := st.GetKind(); st.GetPath() == path && (kind == proto.Step_SET || kind == proto.Step_SET_PERSISTENT) {
			again := func() (int64, error) { return c.Commit(ctx, t) }
			return c.settle(ctx, &uncertainWrite{path, st.GetRev(), st.Value, t.steps}, again)
		}
	}
	return 0, fmt.Errorf("settle %s: the transaction does not set it", path)
}

// uncertainWrite is a write whose outcome is unknown. The history of the file at path shows whether it
// happened.
type uncertainWrite struct {
	path  string
	rev   int64 // the revision that the compare-and-set expected
	value []byte
	steps []*proto.Step // the steps, if it is a transaction
}

// settle implements Settle for any kind of write. The parameter again sends the write a second time. The
// first write may still be under way, so the answer to the second one is final only if it is true in
// whichever order the two arrive.
func (c *Client) settle(ctx context.Context, d *uncertainWrite, again func() (int64, error)) (int64, error) {
	from := c.conns.Cluster()
	rev, err := c.settleWrite(ctx, d, again)
	if err == nil && c.durable {
		return c.awaitFoundSaved(ctx, d, from, rev)
	}
	return rev, err
}

// errDropped is why the outcome of a write is unknown again after it was found.
var errDropped = errors.New("an outage has dropped the write before it was on disk")

// awaitFoundSaved waits until a write that Settle has found at revision rev is on disk. It does so with
// a durable NOP. But that also succeeds in a cluster whose recovery has dropped the write. So if the
// cluster is no longer the one in the parameter from, the write has to be found again.
func (c *Client) awaitFoundSaved(ctx context.Context, d *uncertainWrite, from *conn.Cluster, rev int64) (int64, error) {
	for {
		err := c.Nop(ctx)
		now := c.conns.Cluster()
		if err != nil && !conn.IsUnknown(err) {
			err = conn.UnknownOutcome(err) // a refusal of the NOP does not mean that nothing was written
		}
		if err != nil || now == from {
			return rev, err
		}
		from = now
		if rev, err = c.findWritten(ctx, d, errDropped); err == errDropped {
			err = conn.UnknownOutcome(err)
		}
		if err != nil {
			return 0, err
		}
	}
}

func (c *Client) settleWrite(ctx context.Context, d *uncertainWrite, again func() (int64, error)) (int64, error) {
	if d.rev < Missing {
		return 0, fmt.Errorf("settle %s: only a compare-and-set can be settled, not a write with revision %d",
			d.path, d.rev)
	}
	for round := 1; ; round++ {
		newRev, err := again()
		switch {
		case err == nil, conn.IsAny(err, ErrBadPath, ErrValueTooLarge):
			return newRev, err
		case errors.Is(err, ErrRevMismatch):
			return c.findWritten(ctx, d, err)
		case !conn.IsUnknown(err):
			return 0, conn.UnknownOutcome(err)
		case !retry.Sleep(ctx, retry.Backoff(round, retry.MaxPause)):
			return 0, err
		}
	}
}

// findWritten searches for the change that the write made. If there is none and never will be, it
// returns refused, the error of the latest attempt.
func (c *Client) findWritten(ctx context.Context, d *uncertainWrite, refused error) (int64, error) {
	found, now, err := c.Get(ctx, d.path)
	switch {
	case err != nil:
		return 0, conn.UnknownOutcome(err)
	case now > d.rev && bytes.Equal(found, d.value):
		return now, nil
	case now != Missing && now <= d.rev && d.neverApplies(refused):
		return 0, refused
	case now != Missing && now <= d.rev:
		return 0, conn.UnknownOutcome(refused) // another step failed, which may succeed later
	case now == Missing && !c.existedAt(ctx, d.path, d.rev):
		return 0, conn.UnknownOutcome(fmt.Errorf("%s does not exist: it was never created, or it was deleted", d.path))
	}
	return c.findInHistory(ctx, d, now, refused)
}

// neverApplies reports whether a refusal proves that the transaction can never succeed. That is so if
// the failed step checks for a particular revision, because a file never returns to an old revision. A
// check that a file exists, or is missing, can become true again.
func (d *uncertainWrite) neverApplies(refused error) bool {
	i, ok := FailedStep(refused)
	return ok && i < len(d.steps) && d.steps[i].GetKind() == proto.Step_CHECK && d.steps[i].GetRev() > Missing
}

// isGuarded reports whether the write certainly cannot be applied once its file, which existed at d.rev, is
// deleted. In a large transaction, the node may have no room to check that atomically: see doc/guarantees.md.
func (d *uncertainWrite) isGuarded() bool {
	const maxSteps, maxPathBytes = MostSteps / 4, 3840 // far below the node's limits
	size := 0
	for _, st := range d.steps {
		size += len(st.GetPath())
	}
	return len(d.steps) <= maxSteps && size <= maxPathBytes
}

// findInHistory searches the file's changes after d.rev for the write's value, and returns the revision
// of that change. now is the file's latest revision. If it gets there without a match, it returns the
// error refused.
func (c *Client) findInHistory(ctx context.Context, d *uncertainWrite, now int64, refused error) (int64, error) {
	w, err := c.newWatch(ctx, c.conns.Cluster(), &conn.WatchCursor{
		Glob:   d.path,
		From:   d.rev + 1,
		NoMove: d.rev == Missing,
	})
	if err != nil {
		return 0, conn.UnknownOutcome(err)
	}
	defer w.Close()

	for {
		ev, err := w.Next()
		switch {
		case err != nil:
			return 0, conn.UnknownOutcome(err)
		case !ev.Del && bytes.Equal(ev.Value, d.value):
			return ev.Rev, nil
		case now == Missing && ev.Del && d.isGuarded():
			return 0, refused
		case now == Missing && ev.Del:
			return 0, conn.UnknownOutcome(fmt.Errorf("%s was deleted", d.path))
		case now != Missing && ev.Rev >= now:
			return 0, refused
		}
	}
}

// existedAt reports whether the file existed at a revision.
func (c *Client) existedAt(ctx context.Context, path string, rev int64) bool {
	if rev == Missing {
		return false
	}
	_, then, err := c.Get(ctx, path, At(rev))
	return err == nil && then > 0
}
