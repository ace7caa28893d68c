package membership

import (
	"context"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
)

// From the moment at which a group is added, writes and recoveries need a majority of its journals.
// If too many of these have failed, the change would stop a cluster that works. Old reports say
// little about that, since the journals of an idle cluster report rarely. So a node first writes a
// probe: one of its own entries, with the same value. Journals report such a change at once.

// journalProbe is the latest probe of a Keeper. Any goroutine may change the members.
type journalProbe struct {
	mu  sync.Mutex
	rev int64 // 0: there is none, or a change has used it
	at  int64
}

// probeJournals reports whether a majority of a group has saved a probe that is no older than
// groupsWait. It writes a new one if necessary, and does not wait for the journals.
func (k *Keeper) probeJournals(ctx context.Context, group recovery.JournalGroup) (works bool, err error) {
	p := &k.probe
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rev > 0 && k.Now()-p.at < int64(groupsWait) {
		if works = recovery.HasSaved(k.Store.View(), group, p.rev); works {
			p.rev = 0
		}
		return works, nil
	}

	if p.rev > 0 && !recovery.HasSaved(k.Store.View(), group, p.rev) {
		k.Log.Warn("the journals of the members do not change, because no majority of the next ones works",
			"next", group.String())
	}
	if err := k.setOwnEntry(ctx, ctl.Version, []byte(k.Me.Release)); err != nil {
		return false, err
	}
	_, p.rev = k.Store.View().Get(ctl.NodeFile(k.Me.ID, ctl.Version))
	p.at = k.Now()
	return false, nil
}
