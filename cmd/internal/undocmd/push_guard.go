package undocmd

import (
	"context"
	"maps"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// pushGuard makes the only transaction of a push depend on the files that it does not write, too.
// Otherwise two pushes of different files would both succeed, and leave a mixture.
type pushGuard struct {
	push *Push
	goal undo.Goal // goal.Is holds the target's files as last read, which the transaction checks

	// byRange checks the whole directory at once. Without it, the source's files are checked one by
	// one, which misses a new file.
	byRange bool
}

// newPushGuard returns the checks that make a push fail if its target changes concurrently.
func newPushGuard(ctx context.Context, c *client.Client, push *Push, g *undo.Goal) (*pushGuard, error) {
	guard := &pushGuard{push: push, goal: *g, byRange: !g.IsFile()}
	if !guard.byRange {
		return guard, nil
	}
	limited, err := hasRules(ctx, c)
	if err != nil || !limited {
		return guard, err
	}

	guard.byRange, err = own.MayCheckRange(ctx, c, g.Root)
	return guard, err
}

// addChecks adds as many checks to t as fit next to the steps of the changes. It returns the limits to
// use for these steps.
func (pg *pushGuard) addChecks(t *client.Txn, changes []undo.Change, limits undo.Size) undo.Size {
	g := &pg.goal
	roomIn := func(limits undo.Size) undo.Size {
		return undo.Room(limits, slices.Concat(undo.Steps(changes, limits)...)...)
	}
	var none undo.Size
	rest := undo.Room(limits, store.Step{Path: g.Root + "/"}, store.Step{Path: g.Root + "/"})
	if pg.byRange && none.Within(roomIn(rest)) {
		t.CheckRange(client.Range{Dir: g.Root}, g.Now, len(g.Is))
		return rest
	}

	room, written := roomIn(limits), pathsOf(changes)
	for _, path := range slices.Sorted(maps.Keys(pg.push.Files)) {
		if _, isWritten := slices.BinarySearch(written, path); isWritten || pg.push.Files[path].Session != "" {
			continue
		}
		if room = undo.Room(room, store.Step{Path: path}); !none.Within(room) {
			break
		}
		rev := g.Is[path].Rev
		if pg.push.Keep {
			rev = client.Clobber // the file only has to exist, since the push keeps existing values
		}
		t.Check(path, rev)
	}
	return limits
}

// replan reads the directory after the transaction has failed. It returns the changes that are still to
// be made, or an error if one of them was not planned. isBusy says that irrelevant files, such as those
// of sessions, change so often that the transaction has to check files one by one instead of the whole
// directory.
func (pg *pushGuard) replan(
	ctx context.Context, c *client.Client, planned []undo.Change, isBusy bool,
) ([]undo.Change, error) {
	now, err := c.Rev(ctx)
	if err == nil {
		err = pg.goal.ReadPresent(ctx, source{Client: c}, now)
	}
	if err != nil {
		return nil, err
	}
	pg.byRange = pg.byRange && !isBusy

	left, err := pg.push.Plan(pg.goal.Is)
	if err != nil {
		return nil, refusalf(client.ErrRevMismatch, "a file was written meanwhile: %v", err)
	}
	unplanned := filter(left.Changes, func(c undo.Change) bool {
		return !slices.ContainsFunc(planned, func(p undo.Change) bool { return p.Path == c.Path && p.Is.Equals(c.Is) })
	})
	if changed := append(pathsOf(unplanned), left.Blocked...); len(changed) > 0 {
		return nil, refusalf(client.ErrRevMismatch, "%s has changed meanwhile", changed[0])
	}
	return left.Changes, nil
}
