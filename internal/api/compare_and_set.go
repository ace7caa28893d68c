package api

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// A compare-and-set fails if its file was written or deleted after its revision. The store notices only the
// write: nodes keep histories of different lengths, so a mutation must not depend on one. The node that takes
// the write therefore appends a guard for each such step. The guard checks that the file exists. If the
// node's history proves that the file has been missing since that revision, it checks that the file is still
// missing.
//
// Which steps get a guard depends only on the request. So a recorded outcome names the same step at each node
// that gets a retry.
//
// Two deletions go unnoticed, both only between the node's plan and the write: that of a missing file which is
// also created in that time, and that of a file whose guard has no room in the transaction.

// The client's steps and their guards stay within these limits, which leave room for the values, and for the
// checks of permissions.
const (
	guardedNames     = 3840
	guardedPathBytes = 128 << 10
)

// The errors of a failed guard.
var (
	errDeleted   = fmt.Errorf("%w: %s", store.ErrRevMismatch, detailDeleted)
	errForgotten = fmt.Errorf("%w: %s", store.ErrRevMismatch, detailForgotten)
)

const (
	detailDeleted   = "the file was deleted"
	detailForgotten = "the file is missing, and the revision has left the history"
)

// guard says how the node has checked one step for a deletion.
type guard struct {
	mustExist   string // the path, if the guard's own step requires a file there
	rev         int64  // the revision in the client's step
	step        int32
	isAppended  bool // the guard has a step of its own
	isReplaced  bool // the file is known to be deleted, so the client's step has become a check that must fail
	isForgotten bool // the file is missing, and the history does not show since when
}

func (g guard) err() error {
	if g.isForgotten {
		return &store.StepError{Step: int(g.step), Err: errForgotten}
	}
	return &store.StepError{Step: int(g.step), Err: errDeleted}
}

// stepsToGuard returns the indexes of the steps that compare and set, and how many of their guards have room,
// counted from the first. A step needs no guard if the client itself checks that its file exists.
func stepsToGuard(steps []store.Step) (guarded []int, room int) {
	var required map[string]bool
	for i := range steps {
		s := &steps[i]
		if s.Kind != store.Set && s.Kind != store.Del || s.Rev <= store.Missing || s.Rev >= store.MaxRev {
			continue
		}
		if required == nil {
			required = requiredFiles(steps)
		}
		if !required[s.Path] {
			guarded = append(guarded, i)
		}
	}
	if guarded == nil {
		return nil, 0
	}

	count, names, size := 0, 0, 0
	add := func(path string) { count, names, size = count+1, names+strings.Count(path, "/"), size+len(path) }
	for i := range steps {
		add(steps[i].Path)
		count += stepsToEndHolder(&steps[i])
	}
	for n, i := range guarded {
		if add(steps[i].Path); count > store.MaxSteps || names > guardedNames || size > guardedPathBytes {
			return guarded, n
		}
	}
	return guarded, len(guarded)
}

// requiredFiles returns the paths at which a check requires a file.
func requiredFiles(steps []store.Step) map[string]bool {
	required := make(map[string]bool)
	for i := range steps {
		if s := &steps[i]; s.Kind == store.Check && s.Rev != store.Missing {
			required[s.Path] = true
		}
	}
	return required
}

// guardsNeedSync reports whether the guards could be wrong if v is stale. A guard for an existing file is
// right in any view that has reached the step's revision.
func guardsNeedSync(v store.View, steps []store.Step) bool {
	guarded, room := stepsToGuard(steps)
	for _, i := range guarded {
		if _, rev := v.Get(steps[i].Path); rev == store.Missing || steps[i].Rev > v.Applied() {
			return true
		}
	}
	return room < len(guarded)
}

// planGuards returns the checks to append to steps, and what they stand for. If a file is known to be deleted,
// planGuards also replaces its step by a check that must fail. That needs no room, keeps the order of errors, and
// the outcome is recorded like any other.
func planGuards(v store.View, user *rights.User, steps []store.Step) (checks []store.Step, guards []guard) {
	guarded, room := stepsToGuard(steps)
	for n, i := range guarded {
		s := &steps[i]
		isMissing, known := v.IsMissingSince(s.Path, s.Rev)
		g := guard{rev: s.Rev, step: int32(i), isAppended: n < room, isForgotten: !known}
		if g.isAppended && isMissing {
			checks = append(checks, store.Step{Kind: store.Check, Path: s.Path, Rev: store.Missing})
		} else if g.isAppended {
			g.mustExist = strings.Clone(s.Path) // the port may reuse the memory of its request
			checks = append(checks, store.Step{Kind: store.Check, Path: s.Path, Rev: store.Clobber})
		}

		if _, rev := v.Get(s.Path); rev == store.Missing && !isMissing && len(s.Value) <= store.MaxValue {
			g.isReplaced, _ = user.May(rights.Write, s.Path) // otherwise the step stays, and is refused
		}
		if g.isReplaced {
			*s = store.Step{Kind: store.Check, Path: s.Path, Rev: s.Rev} // no later file can have that revision
		}
		if g.isAppended || g.isReplaced {
			guards = append(guards, g)
		}
	}
	return checks, guards
}

// firstFailure returns the error of the first step that has failed in revision rev. err is the store's error,
// with the number of the client's step. The store stops there, before it reaches the guards of earlier steps. So
// it misses a file that was deleted after the node's plan, and the state before rev has to show that.
func firstFailure(v store.View, rev int64, guards []guard, err error) error {
	at, isOfStep := errors.AsType[*store.StepError](err)
	before, ok := v.Before(rev)
	if !isOfStep || !ok || IsRefusal(err) {
		return err
	}
	for _, g := range guards {
		if g.mustExist == "" || int(g.step) >= at.Step {
			continue
		}
		// The plan of a retry can require a file that was created after rev, so only a deletion counts.
		stayedMissing, known := before.IsMissingSince(g.mustExist, g.rev)
		if _, fileRev := before.Get(g.mustExist); fileRev == store.Missing && known && !stayedMissing {
			return g.err()
		}
	}
	return err
}
