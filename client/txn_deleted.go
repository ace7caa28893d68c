package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// A compare-and-set fails if its file was written or deleted after its revision. A node notices only the
// write, since a missing file has revision 0 there. So the client adds a guard to the transaction: a check
// that the file exists. If a guard fails, the history tells whether the file was deleted, or has been
// missing all along. In the second case the transaction is sent once more, without that guard.
//
// The Python and TypeScript clients do the same, and testdata/compare_and_set.json tests all three.

// Guards are added while a transaction stays within MostSteps and within these limits for all its paths.
// They leave room for the values, and for the steps that a node adds.
const (
	guardedNames     = 3840
	guardedPathBytes = 128 << 10
)

// The details of the error for a failed guard.
const (
	detailDeleted   = "the file was deleted"
	detailForgotten = "the file is missing, and the revision has left the history"
)

// needsGuard reports whether a file can have been deleted after a revision.
func needsGuard(rev int64) bool { return rev > Missing && rev < math.MaxInt64 }

// stepsToGuard returns the indexes of the steps that need a guard. A check of the caller that requires the
// file makes one needless.
func stepsToGuard(steps []*proto.Step) (guarded []int) {
	for i, st := range steps {
		kind := st.GetKind()
		if kind != proto.Step_SET && kind != proto.Step_SET_PERSISTENT && kind != proto.Step_DEL || !needsGuard(st.GetRev()) {
			continue
		}
		if !slices.ContainsFunc(steps, func(check *proto.Step) bool {
			return check.GetKind() == proto.Step_CHECK && check.GetRev() != Missing && check.GetPath() == st.GetPath()
		}) {
			guarded = append(guarded, i)
		}
	}
	return guarded
}

// roomForGuards returns how many of the guards fit into the transaction, counted from the first.
func roomForGuards(steps []*proto.Step, guarded []int) int {
	names, size := 0, 0
	add := func(st *proto.Step) { names, size = names+strings.Count(st.GetPath(), "/"), size+len(st.GetPath()) }
	for _, st := range steps {
		add(st)
	}
	for n, i := range guarded {
		if add(steps[i]); len(steps)+n >= MostSteps || names > guardedNames || size > guardedPathBytes {
			return n
		}
	}
	return len(guarded)
}

// commitSteps commits t with the guards that it needs. An error names a step of t. With counts, the
// reply has the number of deleted files.
func (c *Client) commitSteps(ctx context.Context, t *Txn, counts bool) (conn.Reply, error) {
	guarded := stepsToGuard(t.steps)
	r, failed, err := c.sendGuarded(ctx, t, guarded, counts)
	if failed < 0 {
		return r, err
	}
	now, ok := FailedAt(err)
	if !ok {
		if now, err = c.Rev(ctx); err != nil {
			return conn.Reply{}, conn.CallError(proto.Request_TXN, "", err)
		}
	}

	// Look at the other files too, so that a transaction that creates many is sent only twice.
	var kept []int
	for _, i := range slices.Insert(slices.DeleteFunc(guarded, func(i int) bool { return i == failed }), 0, failed) {
		isMissing, detail, err := c.wasAlwaysMissing(ctx, t.steps[i].GetPath(), min(t.steps[i].GetRev(), now))
		switch {
		case err != nil:
			return conn.Reply{}, conn.CallError(proto.Request_TXN, "", err)
		case isMissing:
		case i == failed:
			return conn.Reply{}, stepError(i, &Error{Code: ErrRevMismatch.Code, at: now}, detail)
		default:
			kept = append(kept, i)
		}
	}
	r, _, err = c.sendGuarded(ctx, t, kept, counts)
	return r, err
}

// sendGuarded sends t once, with guards for the steps in guarded. The guards for which t has no room are
// checked just before it. failed is the step whose guard has found no file, or -1.
func (c *Client) sendGuarded(
	ctx context.Context, t *Txn, guarded []int, counts bool,
) (r conn.Reply, failed int, err error) {
	send := func(own []*proto.Step, guards []int) (conn.Reply, int, error) {
		all := Txn{steps: slices.Clip(own)}
		for _, i := range guards {
			all.Check(t.steps[i].GetPath(), Clobber)
		}
		cl := c.pooledCall(proto.Request_TXN)
		cl.Msg.Steps, cl.Msg.CommandTag = all.steps, t.tag
		if counts {
			cl.Msg.Full = &isTrue
		}
		cl.Idempotent = len(own) == 0 && len(guards) > 0 // checks alone change nothing
		r, err := c.do(ctx, cl)

		step, ok := FailedStep(err)
		if step -= len(own); !ok || step < 0 || step >= len(guards) || conn.IsUnknown(err) {
			return r, -1, err
		}
		refused, _ := errors.AsType[*Error](err)
		if errors.Is(err, ErrRevMismatch) {
			return r, guards[step], stepError(guards[step], refused, "the file is missing")
		}
		_, detail := proto.CutStep(refused.Detail)
		return r, -1, stepError(guards[step], refused, detail)
	}

	room := 0
	if len(guarded) > 0 {
		room = roomForGuards(t.steps, guarded)
	}
	if room < len(guarded) {
		if _, failed, err := send(nil, guarded[room:]); err != nil {
			return conn.Reply{}, failed, err
		}
	}
	return send(t.steps, guarded[:room])
}

// stepError returns a refusal as that of a transaction's step with the index i. detail may be empty.
func stepError(i int, refused *Error, detail string) error {
	e := *refused
	e.Detail = strings.TrimSuffix(fmt.Sprintf("%s%d: %s", proto.DetailStep, i+1, detail), ": ")
	return conn.CallError(proto.Request_TXN, "", &e)
}

// wasAlwaysMissing reports whether the history proves that path has had no file from the revision rev
// until now. If not, detail explains why the file counts as changed, provided that it is missing now.
func (c *Client) wasAlwaysMissing(ctx context.Context, path string, rev int64) (ok bool, detail string, err error) {
	switch _, then, err := c.Stat(ctx, path, At(rev), Local()); { // Local: a longer history is not worth a move
	case errors.Is(err, ErrTooLate):
		return false, detailForgotten, nil
	case err != nil && !errors.Is(err, ErrNotDir):
		return false, "", err
	case then > 0:
		return false, detailDeleted, nil
	}

	for filter := (proto.LogFilter{From: rev + 1}); ; {
		page, err := c.Log(ctx, path, filter)
		switch {
		case err != nil:
			return false, "", err
		case slices.ContainsFunc(page.Changes, func(e proto.LogEntry) bool { return e.Path == path }):
			return false, detailDeleted, nil
		case len(page.Missing) > 0, page.First > rev+1:
			return false, detailForgotten, nil
		case !page.More:
			return true, "", nil
		}
		filter = filter.After(page)
	}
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
