package undo

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/sys/wait"
)

const (
	attempts = 10 // at one transaction, while nothing is learned about its files
	pause    = 100 * time.Millisecond
	grace    = 5 * time.Second // for the open transaction, after an interruption
)

// applier writes the transactions of a plan, and counts what has happened.
type applier struct {
	client *client.Client
	limits size
	whole  bool // write all changes or none. Otherwise a file that has changed meanwhile is left out

	rev     int64    // a revision that has all writes so far
	done    int      // files that are as they were
	changed []string // files that were left out
	unsure  bool     // the latest transaction may have been applied, or may still be
}

// applyAll writes one part after the other, until ctx ends or one fails. It calls progress after
// each.
func (a *applier) applyAll(ctx context.Context, parts [][]change, progress func()) error {
	calls, release := proc.OutliveSignal(ctx, grace)
	defer release()
	for _, part := range parts {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := a.apply(calls, slices.Clone(part)); err != nil {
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
func (a *applier) apply(ctx context.Context, part []change) (err error) {
	for tries := 0; tries < attempts; tries++ {
		var rev int64
		var stepOf []int
		rev, stepOf, err = a.commit(ctx, part)
		switch {
		case err == nil, errors.Is(err, client.ErrNotDurable):
			a.rev, a.done, a.unsure = rev, a.done+len(part), false
			return err
		case errors.Is(err, client.ErrOutcomeUnknown):
			a.unsure = true
			wait.Sleep(ctx, pause)
			continue
		case errors.Is(err, client.ErrReadonly): // too much to do, perhaps
			wait.Sleep(ctx, pause<<min(tries, 4))
			continue
		case !isAny(err, client.ErrRevMismatch, client.ErrIsDir, client.ErrNotDir):
			return err
		}

		refused := ""
		if step, ok := client.FailedStep(err); ok && step < len(stepOf) {
			refused = part[stepOf[step]].path
		}
		before := len(part)
		if part, err = a.lookAgain(ctx, part, refused, err, tries >= attempts/2); err != nil {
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

// commit sends a transaction. stepOf has the index of the change for each of its steps.
func (a *applier) commit(ctx context.Context, part []change) (rev int64, stepOf []int, err error) {
	t, checked := new(client.Txn), fits(part, true, a.limits)
	for i := range part {
		part[i].addSteps(t, checked)
		for len(stepOf) < t.Len() {
			stepOf = append(stepOf, i)
		}
	}
	rev, err = a.client.Commit(ctx, t)
	return rev, stepOf, err
}

// lookAgain reads the files of a transaction that has failed because of one of them, and returns
// the changes that are still to be made. A file that was only written again with its value has not
// changed, unless that happens so often that the caller gives it up.
func (a *applier) lookAgain(
	ctx context.Context,
	part []change,
	refused string,
	why error,
	giveUp bool,
) ([]change, error) {
	now, err := a.client.Rev(ctx)
	if err != nil {
		return nil, err
	}
	present := make([]File, len(part))
	err = forEach(len(part), func(i int) error {
		c := &part[i]
		_, rev, err := a.client.Stat(ctx, c.path, client.Past(now))
		if err == nil && rev == c.is.Rev {
			present[i] = c.is
		} else if err == nil && rev > 0 {
			var t Tree
			t, err = readTree(ctx, a.client, c.path, now)
			present[i] = t[c.path]
		}
		if errors.Is(err, client.ErrNotDir) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	var left []change
	var changed []string
	for i, c := range part {
		isInTheWay := c.path == refused && (giveUp || !errors.Is(why, client.ErrRevMismatch))
		switch {
		case present[i].equals(c.was):
		case present[i].equals(c.is) && !isInTheWay:
			c.is = present[i]
			left = append(left, c)
		default:
			changed = append(changed, c.path)
		}
	}

	switch {
	case !a.whole || len(changed) == 0:
		a.done += len(part) - len(left) - len(changed)
		a.changed = append(a.changed, changed...)
		return left, nil
	case !errors.Is(why, client.ErrRevMismatch):
		return nil, why
	}
	return nil, refusalf(client.ErrRevMismatch, "%s has changed meanwhile", changed[0])
}

// isAny is errors.Is for several kinds of errors.
func isAny(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
