package membership

import (
	"context"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// From the moment at which a journal group is added, writes and recoveries need a majority of its
// journals. If too many of these have failed, the change would stop a cluster that works. And a new
// journal that has failed must not replace one that may return. Old reports say little about that, since
// the journals of an idle cluster report rarely. So a node first writes a probe: one of its own files in
// /ctl/node, with the same value. Journals report such a change at once.

// journalProbe records a Keeper's latest probe: a write that tests whether the journals still save. It
// has a lock, because any goroutine may change the members.
type journalProbe struct {
	turn chan struct{} // a lock, held during the write; a channel so that waiting can be cancelled
	rev  int64         // the probe's revision; 0 if there is none, or it was used up
	at   int64
}

// probeJournals reports whether enough journals work for a change to the journal group next. The proof
// is that they have saved a test write (the probe) that is no older than groupsWait. It writes a new
// probe if necessary, and does not wait for the journals.
func (k *Keeper) probeJournals(ctx context.Context, from, next recovery.JournalGroup) (works bool, err error) {
	p := &k.probe
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return false, nil // the caller reports the timeout
	}

	if p.rev > 0 && k.Now()-p.at < int64(groupsWait) {
		if works = hasSavedProbe(k.Store.View(), from, next, p.rev); works {
			p.rev = 0
		}
		return works, nil
	}

	if p.rev > 0 && !hasSavedProbe(k.Store.View(), from, next, p.rev) {
		k.Log.Warn("the journals of the members do not change, because a new one fails, or half of the next ones",
			"next", next.String())
	}
	if err := k.setOwnEntry(ctx, ctl.Version, []byte(k.Me.Release)); err != nil {
		return false, err
	}
	_, p.rev = k.Store.View().Get(ctl.NodeFile(k.Me.ID, ctl.Version))
	p.at = k.Now()
	return false, nil
}

// hasSavedProbe reports whether a majority of the next group has a revision on disk, and so has
// each journal that is new in it.
func hasSavedProbe(v store.View, from, next recovery.JournalGroup, rev int64) bool {
	return recovery.HasSaved(v, next, rev) && !slices.ContainsFunc(next, func(journal string) bool {
		return !slices.Contains(from, journal) && recovery.SavedBy(v, journal) < rev
	})
}
