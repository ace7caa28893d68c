package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// Instances serves one request that registers, drains or undrains instances of services. Such a request reads
// the tree, plans a transaction with package services, and commits it under the user's permissions. The
// transaction checks what the plan has read, and after a conflict the request plans again.
type Instances struct {
	Node  Node
	Store *store.Store
	// Holder pays for the plans of a drain. It may be nil.
	Holder *Holder
	// Write has what the client has sent with its request.
	Write Write

	// Outcome is that of the latest transaction, for the port's answer and its audit log.
	Outcome Outcome
}

// maxPlans is how often in a row a request plans again after a conflict.
const maxPlans = 20

var errBusyInstance = TryAgain("the instance changes too often: try again")

// Register lists or unlists an instance as a request asks, and returns its state. It writes nothing if the
// instance's files are right.
func (in *Instances) Register(ctx context.Context, q *services.Registration) (*proto.RegistrationState, error) {
	if err := q.Validate(); err != nil {
		return nil, err
	}
	if q.Session != "" || !q.DryRun {
		if err := CheckSession(q.Session); err != nil {
			return nil, err
		}
	}

	for range maxPlans {
		began := time.Now()
		if err := in.Node.Sync(ctx); err != nil {
			return nil, err
		}
		tree := in.treeAt(in.Store.View())
		if !in.mayRegister(q) {
			return nil, rights.ErrDenied
		}
		plan, err := tree.PlanRegistration(q)
		if err != nil || plan.Steps == nil {
			if err = cmp.Or(in.awaitRecord(ctx, tree.View, q.Path, began), err); err != nil {
				return nil, err
			}
			plan.State.Rev = tree.View.Applied()
			return &plan.State, nil
		}

		switch plan.State.Rev, err = in.commit(ctx, plan.Steps, store.WriteID{}); {
		case err == nil:
			return in.correct(ctx, q, plan)
		case !errors.Is(err, store.ErrRevMismatch):
			return nil, registrationError(plan, err)
		}
	}
	return nil, errBusyInstance
}

// mayRegister reports whether the user may learn the result of a registration. The node checks a write itself,
// so a user who has lost only the permission to write keeps the files that are right.
func (in *Instances) mayRegister(q *services.Registration) bool {
	user, need := in.Write.Who.User(), rights.Read
	if q.DryRun {
		need = rights.Write
	}
	may, _ := user.May(need, q.Path)
	return may && (user.IsAdmin() || !ctl.Contains(q.Path))
}

// correct returns the answer to a registration whose plan was applied. It first makes up for a drain or an
// undrain of the host that the plan has crossed.
func (in *Instances) correct(
	ctx context.Context, q *services.Registration, applied *services.RegistrationPlan,
) (*proto.RegistrationState, error) {
	for range maxPlans {
		plan := in.treeAt(in.Store.View()).PlanCorrection(q, applied)
		if plan == nil {
			return &applied.State, nil
		}
		var err error
		switch plan.State.Rev, err = in.commit(ctx, plan.Steps, store.WriteID{}); {
		case err == nil:
			return &plan.State, nil
		case !errors.Is(err, store.ErrRevMismatch):
			return nil, registrationError(plan, err)
		}
	}
	return nil, errBusyInstance
}

// registrationError returns the error for a plan whose write has failed. If a drained instance stays listed
// because of a refusal that a repetition would not end, the error asks the client to end its session.
func registrationError(plan *services.RegistrationPlan, err error) error {
	isLasting := errors.Is(err, rights.ErrDenied) || errors.Is(err, store.ErrQuota) ||
		errors.Is(err, store.ErrIsDir) || errors.Is(err, store.ErrNotDir) || errors.Is(err, store.ErrBadPath)
	if plan.ObeysDrain && isLasting {
		return &notUnlistedError{err}
	}
	return err
}

// errNotUnlisted matches each notUnlistedError.
var errNotUnlisted = errors.New("the instance is drained, but stays listed until its session ends")

// notUnlistedError is the refusal of a write that would have unlisted a drained instance.
type notUnlistedError struct{ cause error }

func (e *notUnlistedError) Error() string   { return errNotUnlisted.Error() + ": " + e.cause.Error() }
func (e *notUnlistedError) Unwrap() []error { return []error{errNotUnlisted, e.cause} }

// treeAt returns a state of the store for the planners.
func (in *Instances) treeAt(v store.View) *services.Tree {
	users := make(map[string]*rights.User)
	return &services.Tree{
		View: v, Now: in.Node.Now(),
		LeaseOf: func(session string) time.Duration { return LeaseOf(v, session) },
		MayWrite: func(name, path string) bool {
			if name != "" && users[name] == nil {
				users[name] = rights.UserIn(v, name)
			}
			may, _ := users[name].May(rights.Write, path) // a nil user may do everything
			return may
		},
	}
}

// awaitRecord waits until a client may see the files that v has of the instances at a path or glob. It is for
// an answer that follows no write.
func (in *Instances) awaitRecord(ctx context.Context, v store.View, path string, began time.Time) error {
	in.Node.Durable().NoteSeen()
	if in.Write.ToDisk {
		if !in.Node.Durable().IsOn() {
			return durable.ErrNoJournals
		}
		rev := in.Node.Durable().LastChange(v.Applied())
		return in.awaitDisks(ctx, &DiskWait{
			Rev: rev, Need: durable.OnDisk, Until: rev, Deadline: began.Add(in.Node.Durable().WriteLimit),
		})
	}
	for _, dir := range services.RecordDirs() {
		if _, err := in.Node.Durable().AwaitView(ctx, v, dir+path, began); err != nil {
			return err
		}
	}
	return nil
}

// commit makes the cluster apply all steps or none, and waits for the disks as the answer to any write does.
func (in *Instances) commit(ctx context.Context, steps []store.Step, id store.WriteID) (rev int64, err error) {
	w := in.Write
	w.ID, w.NumbersSteps, w.Holder = id, true, proto.Request_RUNS // a path can be that of a lock's holder
	in.Outcome = Outcome{}
	if steps, err = w.Plan(in.Store, steps); err != nil {
		return 0, WithoutStep(err)
	}
	p, open, err := w.Prepare(in.Node, in.Store.View(), steps)
	if err != nil {
		return 0, WithoutStep(err)
	}
	waiter := NewWaiter()
	p.To = waiter
	in.Node.Propose([]Proposal{p})
	in.Node.Hurry()
	rev, err = waiter.Await(ctx)
	in.Outcome = open.Settle(in.Store, p.Mutation, rev, err)

	err = in.Outcome.Err
	if wait, waits := BeginDiskWait(in.Node.Durable(), &in.Outcome, time.Now()); waits {
		err = in.awaitDisks(ctx, &wait)
	}
	if err != nil && ctx.Err() != nil {
		return 0, ErrOutcomeUnknown
	}
	return in.Outcome.Rev, WithoutStep(err)
}

// awaitDisks waits until a write is as durable as its answer requires, and returns the write's result.
func (in *Instances) awaitDisks(ctx context.Context, w *DiskWait) error {
	ctx, cancel := context.WithDeadlineCause(ctx, w.Deadline, w.LateError())
	defer cancel()
	await := in.Node.Durable().AwaitByDefault
	if w.InBothModes() {
		await = in.Node.Durable().Await
	}
	return cmp.Or(w.Err, await(ctx, w.Until))
}
