package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// drainBytes estimates the memory of a drain without instances, and drainedBytes what each instance adds. A drain
// reads whole services.
const (
	drainBytes   = 256 << 10
	drainedBytes = 1 << 10
)

// Drain drains or undrains instances. markRev is as in services.DrainRun.
//
// A request can take several transactions, and each gets an id that follows from the request's. So a repetition
// of the request makes the same plans, receives their recorded outcomes, and continues where an earlier attempt
// has stopped.
func (in *Instances) Drain(ctx context.Context, q proto.DrainRequest, markRev *int64) (*proto.DrainResult, error) {
	run, err := services.NewDrainRun(q)
	if err != nil {
		return nil, err
	}
	run.MarkRev, in.Write.Reason = markRev, q.Reason
	if err := in.Node.Sync(ctx); err != nil {
		return nil, err
	}

	for round, conflicts, goesOn := uint64(0), 0, true; goesOn; round++ {
		goesOn, err = in.drainOnce(ctx, run, idOfRound(in.Write.ID, round))
		switch _, isRefusal := errors.AsType[*services.DrainError](err); {
		case err == nil:
			conflicts = 0
		case !isRefusal && errors.Is(err, store.ErrRevMismatch) && conflicts < maxPlans:
			conflicts, goesOn = conflicts+1, true
		default:
			return nil, drainError(err, len(run.Result().Instances))
		}
	}
	return run.Result(), nil
}

// idOfRound returns the id of one transaction of a request. It is zero if the request has no id.
func idOfRound(id store.WriteID, round uint64) store.WriteID {
	if !id.IsZero() && round > 0 {
		sum := sha256.Sum256(binary.BigEndian.AppendUint64(id.Key[:], round))
		id.Key = store.WriteKey(sum[:])
	}
	return id
}

// drainOnce plans and commits the next transaction of a run, and reports whether the run needs a further one.
func (in *Instances) drainOnce(ctx context.Context, run *services.DrainRun, id store.WriteID) (goesOn bool, err error) {
	instances := FilesBelow(in.Store.View(), services.DefaultDir)
	turn, err := in.Holder.AwaitTurn(ctx, drainBytes+drainedBytes*instances)
	if err != nil {
		return false, err
	}
	defer turn.End()

	v, began := in.Store.View(), time.Now()
	if first, isRepeated := in.Store.Outcome(id.Key); isRepeated && !id.IsZero() {
		if v, err = in.Store.At(first.Rev - 1); err != nil {
			return false, ErrOutcomeUnknown
		}
	}
	seen := visible.New(ctx, v, in.Write.Who.User())
	plan, err := run.Plan(in.treeAt(v), in.operatorOf(seen))
	if seen.GaveUp() {
		return false, context.Canceled
	}
	turn.Pause()

	// Checks alone record the outcome under the id, so that a late repetition cannot end a later drain.
	if err == nil && len(plan.Steps) > 0 && (plan.Writes || !id.IsZero()) {
		rev, err := in.commit(ctx, plan.Steps, id)
		if err != nil {
			return false, err
		}
		if v, err = in.Store.At(rev); err != nil {
			v = in.Store.View()
		}
	} else if err = cmp.Or(in.awaitRecord(ctx, v, run.Scope(), began), err); err != nil {
		return false, err
	}
	return run.Advance(plan, in.treeAt(v), in.operatorOf(visible.New(ctx, v, in.Write.Who.User()))), nil
}

// operatorOf returns the sender of the request, which sees v.
func (in *Instances) operatorOf(v visible.View) *services.Operator {
	user := in.Write.Who.User()
	may := func(need rights.Right) func(string) bool {
		return func(path string) bool {
			ok, _ := user.May(need, path)
			return ok
		}
	}
	return &services.Operator{
		View: v, MayRead: may(rights.Read), MayWrite: may(rights.Write),
		HaveLeft: func(paths []string) map[string]bool { return past.HaveLeft(v, in.Node.Now(), paths) },
	}
}

// drainError returns the error for a request that has failed after it has changed some instances, or none.
func drainError(err error, changed int) error {
	refusal, isRefusal := errors.AsType[*services.DrainError](err)
	switch {
	case errors.Is(err, services.ErrNotAllowed):
		err = fmt.Errorf("%w: %s", rights.ErrDenied, refusal.Text)
	case isRefusal:
		p, reason := Describe(refusal.Kind)
		p.Detail = refusal.Text
		err = WithReason(reason, &p)
	case errors.Is(err, store.ErrRevMismatch):
		err = &Problem{proto.Response_REV_MISMATCH, "the instances change too often: try again", http.StatusPreconditionFailed}
	}
	if changed == 0 {
		return err
	}
	// The codes and reasons of most errors promise that nothing was written. If the failure is temporary, a
	// repetition of the request completes it.
	p := ProblemOf(err)
	detail := fmt.Sprintf("the request has changed %d instances, and then failed for the others: %s",
		changed, cmp.Or(p.Detail, err.Error()))
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusGatewayTimeout {
		return WithReason(proto.ReasonOutcomeUnknown,
			&Problem{proto.Response_OTHER, proto.DetailOutcomeUnknown + ": " + detail, http.StatusGatewayTimeout})
	}
	return &Problem{proto.Response_OTHER, detail, http.StatusConflict}
}
