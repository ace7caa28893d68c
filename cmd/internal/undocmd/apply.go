package undocmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/putfiles"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/undo"
)

const (
	attempts = 10 // the most attempts at one transaction without progress
	pause    = 100 * time.Millisecond
	grace    = 5 * time.Second // the time for the transaction in flight to finish after an interruption
)

// applier writes the transactions of a plan, and counts what has happened.
type applier struct {
	client *client.Client
	limits undo.Size
	mark   undo.Mark // the label, stored with each write, by which undo recognizes the command's writes
	begun  int64     // the revision before this run
	whole  bool      // write all changes or none. Otherwise a file that has changed meanwhile is left out
	// isPush stops all deletions once a file has been skipped, because the skipped file may be the new
	// name of a file to delete.
	isPush bool
	guard  *pushGuard // nil unless the run is a push in a single transaction

	rev     int64           // a revision that has all writes so far
	written int64           // the revision of the latest transaction that is known to be applied; 0: none
	done    int             // the number of files that have reached their wanted state
	changed []string        // the files that were skipped because of concurrent changes
	missing map[string]bool // the skipped files, and the files that were to change together with them
	unsure  bool            // the outcome of the latest transaction is unknown
}

// applyAll writes each element of parts as one transaction, until ctx ends or one fails. It calls
// progress after each.
func (a *applier) applyAll(ctx context.Context, parts [][]undo.Change, progress func()) error {
	calls, release := proc.OutliveSignal(ctx, grace)
	defer release()
	var scratch []undo.Change // a copy of the part, which apply changes
	for n, part := range parts {
		if err := ctx.Err(); err != nil {
			return err
		}
		if a.isPush && len(a.changed) > 0 && !part[0].Want.Exists() {
			return refusalf(client.ErrRevMismatch,
				"no further file is deleted, since these files have changed meanwhile, or a file is in their way: %s",
				listText(a.changed, maxListed))
		}
		scratch = append(scratch[:0], part...)
		if err := a.apply(calls, scratch, a.mark.ForPart(a.begun, n == 0, n == len(parts)-1)); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return err
		}
		progress()
	}
	return nil
}

// apply writes the changes of one transaction. It can repeat a transaction whose outcome is
// unknown, because the second one fails or changes nothing if the first one was applied.
func (a *applier) apply(ctx context.Context, part []undo.Change, m undo.Mark) (err error) {
	for tries := 0; tries < attempts; tries++ {
		if part = a.dropStranded(part); len(part) == 0 {
			return nil
		}
		var rev int64
		var stepOf []int
		rev, stepOf, err = a.commit(ctx, part, m)
		switch {
		case err == nil, errors.Is(err, client.ErrNotDurable):
			a.rev, a.written, a.done, a.unsure = rev, rev, a.done+countFiles(part), false
			return err
		case errors.Is(err, client.ErrOutcomeUnknown):
			a.unsure = true
			wait.Sleep(ctx, pause)
			continue
		case errors.Is(err, client.ErrReadonly): // the node may be overloaded
			wait.Sleep(ctx, pause<<min(tries, 4))
			continue
		case !isAny(err, client.ErrRevMismatch, client.ErrIsDir, client.ErrNotDir):
			return err
		}

		before, isBusy := len(part), tries >= attempts/2
		switch {
		case a.guard == nil:
			refused := ""
			if step, ok := client.FailedStep(err); ok && step < len(stepOf) {
				refused = part[stepOf[step]].Path
			}
			part, err = a.replan(ctx, part, refused, err, isBusy)
		case errors.Is(err, client.ErrRevMismatch):
			part, err = a.guard.replan(ctx, a.client, part, isBusy)
		}
		if err != nil {
			return err
		}
		if len(part) == 0 {
			a.unsure = false
			a.rev, err = a.client.Rev(ctx)
			return err
		}
		if err = client.ErrRevMismatch; len(part) < before {
			tries = 0
		}
	}
	return err
}

// dropStranded protects values when a move is undone. If the write that restores a value at its old path
// was skipped, it also skips the change that would remove the value from its new path.
func (a *applier) dropStranded(part []undo.Change) []undo.Change {
	for before := 0; len(a.missing) > before; { // repeat, because a skipped file can be the old path of another file
		before = len(a.missing)
		part = slices.DeleteFunc(part, func(c undo.Change) bool {
			isStranded := a.missing[c.Needs()]
			if isStranded {
				a.changed, a.missing[c.Path] = append(a.changed, c.Path), true
			}
			return isStranded
		})
	}
	return part
}

// commit writes the changes in part as one transaction. stepOf[i] is the index in part of the change
// that step i belongs to. This numbering skips the checks that a.guard puts first.
func (a *applier) commit(ctx context.Context, part []undo.Change, m undo.Mark) (rev int64, stepOf []int, err error) {
	t, limits := new(client.Txn), a.limits
	if a.guard != nil {
		limits = a.guard.addChecks(t, part, limits)
	}
	steps := undo.Steps(part, limits)
	for i := range steps {
		for range steps[i] {
			stepOf = append(stepOf, i)
		}
	}
	rev, err = putfiles.Commit(ctx, a.client, t, m.ForChanges(part), slices.Concat(steps...))
	return rev, stepOf, err
}

// replan rereads the files of a failed transaction, and returns the changes that remain. The parameters
// refused and why are the path and the error of the failed step. A file that another client has only
// rewritten with the same value is tried again, unless it is the refused file and giveUp is set.
func (a *applier) replan(
	ctx context.Context,
	part []undo.Change,
	refused string,
	why error,
	giveUp bool,
) ([]undo.Change, error) {
	now, err := a.client.Rev(ctx)
	if err != nil {
		return nil, err
	}
	present := slices.Clone(part)
	err = undo.ForEach(len(part), func(i int) (err error) {
		err = present[i].ReadSourceAgain(ctx, sourceAt(a.client), now)
		for c := &present[i]; c != nil && err == nil; c = c.MovesFrom {
			c.Is, err = a.readAgain(ctx, c, now)
			if c.MovesFrom != nil {
				c.MovesFrom = new(*c.MovesFrom)
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	var left []undo.Change
	var changed []string
	done := 0
	for i, c := range part {
		isInTheWay := c.Path == refused && (giveUp || !errors.Is(why, client.ErrRevMismatch))
		switch isDone, other := compareWithPlan(&c, &present[i]); {
		case isDone:
			done += c.Files()
		case other == "" && !isInTheWay:
			left = append(left, present[i])
		default:
			changed = append(changed, cmp.Or(other, c.Path))
			a.noteMissing(&c)
		}
	}

	switch {
	case !a.whole || len(changed) == 0:
		a.done += done
		a.changed = append(a.changed, changed...)
		return left, nil
	case !errors.Is(why, client.ErrRevMismatch):
		return nil, why
	}
	return nil, refusalf(client.ErrRevMismatch, "%s has changed meanwhile", changed[0])
}

// compareWithPlan compares a planned change with a copy whose files were read again. For a move, it also
// compares the changes that are linked through MovesFrom. isDone says that all files have their wanted
// states. The second result is the path of a file that has changed since the plan, or "".
func compareWithPlan(planned, present *undo.Change) (isDone bool, changed string) {
	for isDone = true; planned != nil; planned, present = planned.MovesFrom, present.MovesFrom {
		isDone = isDone && present.Is.Equals(planned.Want)
		if !present.Is.Equals(planned.Is) {
			changed = planned.Path
		}
	}
	return isDone, changed
}

// noteMissing notes that the files of a change do not get their planned states.
func (a *applier) noteMissing(c *undo.Change) {
	for ; c != nil; c = c.MovesFrom {
		a.missing[c.Path] = true
	}
}

// readAgain returns the file of a change as it is at a revision.
func (a *applier) readAgain(ctx context.Context, c *undo.Change, now int64) (undo.File, error) {
	switch _, rev, err := a.client.Stat(ctx, c.Path, client.Past(now)); {
	case errors.Is(err, client.ErrNotDir):
		return undo.File{}, nil
	case err != nil, rev <= 0:
		return undo.File{}, err
	case rev == c.Is.Rev:
		return c.Is, nil
	}
	t, err := ReadTree(ctx, a.client, c.Path, now)
	return t[c.Path], err
}

// countFiles returns the number of files in a transaction, for messages: see undo.Change.Files.
func countFiles(part []undo.Change) (n int) {
	for i := range part {
		n += part[i].Files()
	}
	return n
}

// isAny reports whether errors.Is matches err with any of the kinds.
func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
