package nodesim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// This file checks which watches end with "too late". It does not ask the cluster which recoveries
// were lossless: unless a scenario changes the mode, all of them are, or none.

// keepsWatches reports whether no watch of the load may end. Each recovery is lossless then, and
// some journal has the history.
func (s scenario) keepsWatches() bool {
	return !s.layout.fast && !s.layout.smallRetention && !s.layout.smallLog &&
		!has(s.steps, failReads, failSnapshots, fillDisk, growTree, expectQuota, skipSyncs, outrunHistory,
			damageJournal, useFastMode)
}

// checkWatchEnds finds watches that have ended without a reason, and those that have crossed a
// recovery in the fast mode.
func (o *observed) checkWatchEnds() (wrong consistency.Problems) {
	for _, r := range o.records {
		if o.keepsWatches && r.UpTo > 0 {
			wrong.Add("%s has ended with \"too late\" after revision %d", r.Name, r.UpTo)
		}
		crosses := func(back consistency.Rollback) bool {
			return r.From <= back.Resumed() && len(r.Changes) > 0 && r.Changes[len(r.Changes)-1].Rev > back.Resumed()
		}
		if o.fast && !o.changesMode && slices.ContainsFunc(o.rollbacks, crosses) {
			wrong.Add("%s has crossed a recovery that may have lost writes, from revision %d", r.Name, r.From)
		}
	}
	return wrong
}

// expectTooLate expects that the node on a host refuses a watch from the latest mark.
func (w *world) expectTooLate(h *host) error {
	return w.ask(h, func(ctx context.Context, c *client.Client) error {
		ev, err := c.Wait(ctx, markFile, w.marks[len(w.marks)-1].rev)
		if !errors.Is(err, client.ErrTooLate) {
			return fmt.Errorf("a watch at %c continues: it returns revision %d and %v", h.name, ev.Rev, err)
		}
		return nil
	})
}
