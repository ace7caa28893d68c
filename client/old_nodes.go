package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file serves only nodes of release 1.11.0, which lack the verb COMMIT. Package conn sends them a TXN with
// guards instead: see conn.GuardedSteps.

// failedGuard returns the index of the step whose guard has failed with err. ok is false for other errors.
func failedGuard(steps []*proto.Step, err error) (step int, ok bool) {
	n, ok := FailedStep(err)
	if n -= len(steps); !ok || n < 0 || conn.IsUnknown(err) {
		return 0, false
	}
	if guarded := conn.GuardedSteps(steps); n < len(guarded) {
		return slices.Index(steps, guarded[n]), true
	}
	return 0, false
}

// explainGuard returns the refusal of a guard as that of the step with the index i. It returns nil if only a new
// node can decide: the file is missing, and may have been missing since the step's revision.
func (c *Client) explainGuard(ctx context.Context, st *proto.Step, i int, err error) error {
	refused, _ := errors.AsType[*Error](err)
	own := *refused
	_, detail := proto.CutStep(own.Detail)
	if errors.Is(err, ErrRevMismatch) {
		if at, ok := FailedAt(err); ok && st.GetRev() > at || !c.existedAt(ctx, st.GetPath(), st.GetRev()) {
			return nil
		}
		detail = "the file was deleted"
	}
	if own.Detail = fmt.Sprint(proto.DetailStep, i+1); detail != "" {
		own.Detail += ": " + detail
	}
	return conn.CallError(proto.Request_TXN, "", &own)
}

// takesLockAtOldNode reports whether an old node might take a lock for these steps from a holder that needs
// time to stop.
func (c *Client) takesLockAtOldNode(ctx context.Context, steps []*proto.Step) bool {
	return slices.ContainsFunc(steps, func(st *proto.Step) bool { return c.stepTakesLock(ctx, st) })
}

// stepTakesLock reports whether a step may take a lock. It looks at the files only if the client's node is old.
func (c *Client) stepTakesLock(ctx context.Context, st *proto.Step) bool {
	if !mayTakeLock(ctx, st.GetKind(), st.GetPath(), st.GetRev()) {
		return false
	}
	if !c.conns.Current().IsOld() || store.IsSession(st.GetPath()) {
		return true
	}
	glob := ctl.Links + strings.TrimPrefix(st.GetPath(), ctl.Links) // the step can change an entry, or its link
	if st.GetKind() == proto.Step_DEL_RANGE {
		glob = globBelow(glob)
	}
	links, err := c.readAll(ctx, selection{glob: glob}, 0, isTooLate)
	if err != nil {
		return !conn.IsAny(err, ErrPermission, ErrBadPath) // the node refuses the write too
	}
	for link := range links.All() {
		if ctl.LockByName(link.Path) != "" {
			return true
		}
	}
	return false
}
