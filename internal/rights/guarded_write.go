package rights

import (
	"cmp"
	"errors"
	"path"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// ErrDenied is the error for requests that the rules do not allow. For a path it is the same
// whether there is a file or not.
var ErrDenied = errors.New(proto.DetailDenied)

// maxDecisions limits how often a node authorizes the same write again because its user's file keeps
// changing.
const maxDecisions = 100

var errChanging = errors.New("the user's permissions change too often: nothing was written")

// GuardedWrite is a write of a client whose rights are limited, or can change. The node authorizes the
// write before proposing it, and the rules may change before it is applied. So its mutation begins with
// checks that the files of the user and of its groups are still the same. If they are not, nothing is
// written, and the node decides again. A nil GuardedWrite belongs to a client that may do everything.
type GuardedWrite struct {
	by        *Login
	asked     []byte       // the client's mutation, without the added checks
	user      *User        // the user by whose rules Decide allowed the write; Guard clears it
	steps     []store.Step // the decoded steps of the client's mutation; Guard clears them
	checks    int          // how many checks Guard has put before the client's steps
	single    bool         // the write is not a transaction, so errors have no step number
	decisions int
}

// NewGuardedWrite returns a GuardedWrite for one write of a client. It returns nil for a nil Login,
// which may do everything.
func NewGuardedWrite(by *Login) *GuardedWrite {
	if by == nil {
		return nil
	}
	return &GuardedWrite{by: by}
}

// Decide returns an error unless the client may write a mutation by the present rules. v is the present
// tree. A later call must pass the same mutation, or the one that Guard returned.
func (w *GuardedWrite) Decide(v store.View, mutation []byte) error {
	if w == nil {
		return nil
	}
	if w.asked == nil {
		w.asked, w.single = mutation, !store.IsTxn(mutation)
	}

	u := w.by.User()
	if u == reader || u == nobody {
		return ErrDenied
	}

	steps, err := store.DecodeSteps(w.asked)
	if err != nil {
		return err
	}
	if err := u.checkCost(steps); err != nil {
		return err
	}

	if err := w.checkSteps(u, v, steps); err != nil {
		return err
	}
	if later := w.by.withoutOverdue(u); later != nil {
		if err := w.checkSteps(later, v, steps); err != nil {
			return err
		}
	}
	w.user, w.steps = u, steps
	return nil
}

// checkSteps returns the error for the first step that the user may not take.
func (w *GuardedWrite) checkSteps(u *User, v store.View, steps []store.Step) error {
	for i := range steps {
		if u.mayTake(v, &steps[i]) {
			continue
		}
		switch u.reachOfStep(v, steps, &steps[i]) {
		case Nowhere:
			return w.errorAt(i, u.explainDenial(v, steps, i))
		case Somewhere:
			return w.errorAt(i, errOtherFiles)
		}
	}
	return nil
}

// errorAt returns the error of a step as the client sees it.
func (w *GuardedWrite) errorAt(step int, err error) error {
	if w.single {
		return err
	}
	return &store.StepError{Step: step, Err: err}
}

func (u *User) mayTake(v store.View, s *store.Step) bool {
	return u.mayStep(s) && u.ownsSessionOf(v, s)
}

func (u *User) mayStep(s *store.Step) bool {
	ok := false
	switch s.Kind {
	case store.Check, store.Compare:
		ok, _ = u.May(Read, s.Path)
	case store.Set, store.Del:
		ok, _ = u.May(Write, s.Path)
		ok = ok || u.mayCreateMark(s)
	case store.CompareRange:
		ok = u.extentIn(Read, s.Range()) == Everywhere
	case store.DelRange:
		ok = u.MayDeleteRange(s.Range())
	}
	return ok
}

// MayDeleteRange reports whether the user may write every path of a range.
func (u *User) MayDeleteRange(r store.Range) bool { return u.extentIn(Write, r) == Everywhere }

// mayCreateMark reports whether a step creates the ctl.DeletionMark of a directory in which the user may
// write a file. Without that mark, watches of etcd's API could miss that user's deletions. Other users
// rely on the mark too, so no user with rules may change it, or put a directory in its place.
func (u *User) mayCreateMark(s *store.Step) bool {
	parent, name := path.Split(s.Path)
	dir := path.Clean(strings.TrimPrefix(parent, ctl.Deletions))
	isMark := s.Path == ctl.DeletionMark(dir) && path.IsAbs(dir) && !ctl.Contains(dir)
	blocksOther := strings.Contains(parent, "/"+name+"/")
	creates := s.Kind == store.Set && s.Rev == store.Missing && (len(s.Value) == 0 || string(s.Value) == ctl.NoDeletion)
	return isMark && !blocksOther && creates && u.extentBy(store.Glob.DirectlyIn, Write, store.Range{Dir: dir}) != Nowhere
}

// Guard returns the mutation to propose, after Decide has allowed it. It prepends checks that fail if
// the user's rules have changed meanwhile.
func (w *GuardedWrite) Guard() ([]byte, error) { return w.GuardWithID(new(store.WriteID)) }

// GuardWithID is like Guard, but also encodes the write's id in the mutation. It sets id.FirstStep to
// the number of checks that precede the client's steps.
func (w *GuardedWrite) GuardWithID(id *store.WriteID) ([]byte, error) {
	steps := w.user.addChecks(w.steps)
	w.checks, w.user, w.steps = len(steps)-len(w.steps), nil, nil
	id.FirstStep = w.Checks()
	mutation, err := store.EncodeIdentifiedTxn(steps, id)
	return mutation, w.Result(err)
}

// Checks returns how many checks precede the client's steps in the latest mutation of Guard or Again.
func (w *GuardedWrite) Checks() uint16 {
	if w == nil {
		return 0
	}
	return uint16(w.checks)
}

// Again authorizes the write again, by the tree v, if result shows that it failed because its user's
// rules had changed. It returns the new mutation to propose, or an error. Both are nil if result is
// final.
func (w *GuardedWrite) Again(v store.View, result error) ([]byte, error) {
	if at, ok := errors.AsType[*store.StepError](result); w == nil || !ok || at.Step >= w.checks {
		return nil, nil
	}
	if w.decisions++; w.decisions == maxDecisions {
		return nil, errChanging
	}
	if err := w.Decide(v, w.asked); err != nil {
		return nil, err
	}
	return w.Guard()
}

// MayReadAll reports whether the write's client may read everything below dir.
func (w *GuardedWrite) MayReadAll(dir string) bool {
	return w == nil || w.by.User().Below(dir) == Everywhere
}

// Result converts a write's error to the one that its client sees. Step numbers do not count the added
// checks. A quota error omits the directory's name and size, unless the client may read the whole
// directory.
func (w *GuardedWrite) Result(err error) error {
	if w == nil || err == nil {
		return err
	}
	var quota *store.QuotaError
	if errors.As(err, &quota) && !w.MayReadAll(cmp.Or(quota.Dir, "/")) {
		return store.ErrQuota
	}
	var at *store.StepError
	if !errors.As(err, &at) {
		return err
	}
	return w.errorAt(at.Step-w.checks, at.Err)
}
