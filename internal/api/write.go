package api

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/ha/doozer/internal/api/audit"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A port takes a client's write through six steps:
//
//  1. It decodes the request into steps and a Write.
//  2. If Write.NeedsSync says so, it calls Node.Sync. Later writes of the connection wait meanwhile.
//  3. Write.Plan adds the steps for a compare-and-set, and for the holders of locks.
//  4. Write.Prepare returns the Proposal, which the port passes to Node.Propose.
//  5. OpenWrite.Settle turns the node's result into the Outcome for the client.
//  6. BeginDiskWait says how long the port holds that answer back.

// Write has all that a client has sent with the steps of a write.
type Write struct {
	Who    *rights.Login
	Author string // names the client, as in "user@10.0.0.7"

	// NumbersSteps says that an error names the step that has failed. Without it, the port has built the
	// steps for a request that has none.
	NumbersSteps bool

	// NoticesDeletions makes each change with a revision a compare-and-set: see compare_and_set.go.
	NoticesDeletions bool
	// Holder says how the sender relates to the sessions and locks that the write ends: see holders.go.
	Holder proto.Request_Holder

	ID     store.WriteID // makes the write safe to repeat; may be zero
	Reason string        // the client's explanation; only Prepare reads it
	Tag    []byte        // identifies the command that the write is a part of
	ToDisk bool          // the answer waits for the disks in both modes

	// Renewed is when the client last renewed its session, if the port knows that. Only a renewal on the
	// usual schedule waits to be batched.
	Renewed time.Time

	// Buffer is the memory to which Prepare appends the fields of the changes. The port may reuse it
	// afterwards.
	Buffer []byte

	plan *plan // nil unless Plan has changed the steps
}

// plan says what Write.Plan has added to the steps of a client. The guards follow the client's steps, and the
// steps of revocations come last.
type plan struct {
	ownSteps int
	guards   []guard
	lockWait time.Duration
}

// NeedsSync reports whether Plan needs a store that shows all acknowledged writes. That is rare: the write
// compares and sets a missing file, or may take a lock from another program. v is the node's present tree.
func (w *Write) NeedsSync(v store.View, steps []store.Step) bool {
	return w.NoticesDeletions && guardsNeedSync(v, steps) || w.holdersNeedSync(v, steps)
}

// SyncError returns the answer to a write whose Node.Sync has failed. Nothing was proposed, so the client may
// try another node.
func SyncError(err error) error {
	if errors.Is(err, ErrNoQuorum) {
		return ErrNotProposed
	}
	return err
}

// Plan returns the steps for Prepare. It may change the argument.
func (w *Write) Plan(st *store.Store, steps []store.Step) ([]store.Step, error) {
	v := st.View()
	w.recordHolder(v, steps)
	var checks []store.Step
	var guards []guard
	if w.NoticesDeletions {
		checks, guards = planGuards(v, w.Who.User(), steps)
	}
	revocations, wait, err := w.planHolders(v, steps)
	if err != nil {
		// The first attempt of a repeated write can itself be the cause of the refusal. The node answers such a
		// write with its recorded outcome, and does not apply it.
		if _, isRepeated := st.Outcome(w.ID.Key); !isRepeated {
			return nil, w.withOwnNumber(err)
		}
	}
	if guards == nil && revocations == nil && wait == 0 {
		return steps, nil
	}
	w.plan = &plan{ownSteps: len(steps), guards: guards, lockWait: wait}
	return append(append(steps, checks...), revocations...), nil
}

// withOwnNumber removes the number of a step from err unless the client has sent steps.
func (w *Write) withOwnNumber(err error) error {
	if w.NumbersSteps {
		return err
	}
	return WithoutStep(err)
}

// blame turns the error of a step that Plan has added or replaced into the error of the client's step.
func (p *plan) blame(err error) error {
	at, ok := errors.AsType[*store.StepError](err)
	if p == nil || !ok {
		return err
	}
	isMismatch := errors.Is(at.Err, store.ErrRevMismatch)
	for n, g := range p.guards { // the appended guards come first
		switch isOfGuard := g.isAppended && at.Step == p.ownSteps+n || g.isReplaced && at.Step == int(g.step); {
		case !isOfGuard:
		case isMismatch:
			return g.err()
		default:
			return &store.StepError{Step: int(g.step), Err: at.Err}
		}
	}
	switch {
	case at.Step < p.ownSteps:
		return err
	case isMismatch:
		return errSessionChanged
	}
	return at.Err
}

var errLongTag = fmt.Errorf("the tag of a transaction is too long: use at most %d bytes", origin.MaxTag)

// Prepare returns the proposal for a write, without its fields Tag and To, and the state that the port
// keeps until the result arrives. v is the node's present tree. A step's Fields may have a note, and
// Prepare puts the author, the time and the tag before it.
func (w *Write) Prepare(node Node, v store.View, steps []store.Step) (Proposal, OpenWrite, error) {
	if len(w.Tag) > origin.MaxTag {
		return Proposal{}, OpenWrite{}, errLongTag
	}
	open := OpenWrite{key: w.ID.Key, hasReason: w.Reason != "", numbersSteps: w.NumbersSteps, plan: w.plan}
	w.addFields(node, v, steps)
	mutation, err := w.encode(steps)
	if err != nil {
		return Proposal{}, OpenWrite{}, open.forClient(err)
	}
	if open.hasReason {
		if err := origin.CheckReason(w.Reason); err != nil {
			return Proposal{}, OpenWrite{}, err
		}
		mutation, open.extra = origin.AddReason(v, mutation, w.Reason)
	}
	if open.need, err = node.Durable().NeedOfWrite(mutation, w.ToDisk); err != nil {
		return Proposal{}, OpenWrite{}, err
	}

	p := Proposal{Mutation: mutation, Guarded: rights.NewGuardedWrite(w.Who), ID: w.ID, Author: w.Author}
	if p.Renews = w.isRenewal(v, steps); p.Renews {
		p.MayWait = renewalWait(v, path.Base(steps[len(steps)-1].Path), time.Since(w.Renewed))
	}
	return p, open, nil
}

// addFields puts the author, the time and the tag before the fields of each step that changes a file. A
// tree of format 0 cannot store them.
func (w *Write) addFields(node Node, v store.View, steps []store.Step) {
	from, ok := origin.Clock(node.Now).Now(v, w.Author)
	if !ok {
		return
	}
	begin := len(w.Buffer)
	if w.Buffer = from.AppendFields(w.Buffer); len(w.Tag) > 0 {
		w.Buffer = origin.AppendTag(w.Buffer, w.Tag)
	}

	common := w.Buffer[begin:]
	fields := common // consecutive steps usually have the same note, and then share their fields
	for i := range steps {
		if steps[i].Kind.IsCheck() {
			continue
		}
		if note := steps[i].Fields; !bytes.Equal(note, fields[len(common):]) {
			begin = len(w.Buffer)
			w.Buffer = append(append(w.Buffer, common...), note...)
			fields = w.Buffer[begin:]
		}
		steps[i].Fields = fields
	}
}

// encode returns the mutation for steps. The verb NOP has none. A single change costs all nodes less than a
// transaction. Below ctl.Dir, a client's step stays a transaction, so that an error about its value has
// the step's number.
func (w *Write) encode(steps []store.Step) ([]byte, error) {
	if len(steps) == 0 && !w.NumbersSteps {
		return store.EncodeNop(), nil
	}
	if len(steps) == 1 {
		s := &steps[0]
		isChange := s.Kind == store.Set || s.Kind == store.Del && len(s.Value) == 0
		if isChange && !(w.NumbersSteps && ctl.Contains(s.Path)) {
			return store.EncodeStep(s)
		}
	}
	return store.EncodeTxn(steps)
}

// isRenewal reports whether steps are checks, followed by one write of the file of a session that exists.
// A renewal may overtake the client's earlier writes. So it must not overtake the write that creates its
// session, and a client's own step must not depend on the revision that such a write may leave.
func (w *Write) isRenewal(v store.View, steps []store.Step) bool {
	i := slices.IndexFunc(steps, func(s store.Step) bool { return !s.Kind.IsCheck() })
	if i < 1 || i != len(steps)-1 {
		return false
	}
	s := &steps[i]
	if s.Kind != store.Set || !store.IsSession(s.Path) || s.Rev == store.Missing || w.NumbersSteps && s.Rev != store.Clobber {
		return false
	}
	_, rev := v.Stat(s.Path)
	return rev > 0
}

// OpenWrite is what a port keeps of a write that it has proposed.
type OpenWrite struct {
	key          store.WriteKey
	plan         *plan
	extra        origin.ExtraStep
	need         durable.Need
	hasReason    bool
	numbersSteps bool
}

// Outcome is the answer to a write.
type Outcome struct {
	Rev  int64        // the revision that the write has used, also if the store has refused it; 0: none
	Err  error        // the error for the client, or nil
	Need durable.Need // the durability that the answer waits for

	// LockWait is how long the locks that the write has taken from other programs still block, or 0.
	LockWait time.Duration

	Recorded   bool // the result is final: every attempt of the write gets it
	ReasonKept bool // the write's reason was stored: see origin.KeptReason

	// The audit log needs these fields if Err is a refusal: see IsRefusal.
	RefusedPath string
	IsDryRun    bool // the write was only a preview, and is neither counted nor logged
}

// Settle returns the answer to a write, from the result that its Completer has received. mutation is that
// of the Proposal.
func (open *OpenWrite) Settle(st *store.Store, mutation []byte, rev int64, err error) Outcome {
	o := Outcome{Rev: rev, Err: err, Need: open.need}
	o.takeRecorded(st, open.key, mutation)
	if o.Err == nil {
		if open.plan != nil {
			o.LockWait = open.plan.lockWait
		}
		o.ReasonKept = open.hasReason && origin.KeptReason(st.View(), o.Rev)
		return o
	}
	if IsRefusal(o.Err) {
		o.RefusedPath, o.IsDryRun = audit.RefusedPath(mutation, o.Err), audit.IsDryRun(mutation, o.Err)
	}
	if o.Err = open.forClient(o.Err); open.plan != nil {
		o.Err = firstFailure(st.View(), o.Rev, open.plan.guards, o.Err)
	}
	return o
}

// errorsOfSteps are the errors of a single change that a transaction reports with the number of a step.
var errorsOfSteps = []error{
	store.ErrRevMismatch, store.ErrIsDir, store.ErrNotDir, store.ErrBadPath, store.ErrBadStep, rights.ErrDenied,
}

// forClient gives an error the number of the step as the port counts it, whichever form the mutation had.
func (open *OpenWrite) forClient(err error) error {
	if _, isNumbered := errors.AsType[*store.StepError](err); isNumbered {
		return open.plan.blame(open.extra.Renumber(err))
	}
	if open.numbersSteps && slices.ContainsFunc(errorsOfSteps, func(of error) bool { return errors.Is(err, of) }) {
		return &store.StepError{Err: err}
	}
	return err
}
