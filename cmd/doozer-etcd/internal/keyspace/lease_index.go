package keyspace

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ha/doozer/client"
)

const (
	fewLinks = 256     // up to this many leased keys, scanning them all is as fast as the leaseIndex
	maxLinks = 1 << 20 // with more leased keys, lookups scan them all and do not use the leaseIndex
	// indexPause is how long an unused leaseIndex stays in memory. It is also the delay before an index
	// that failed to load can be loaded again.
	indexPause = time.Minute
	indexDelay = time.Second // how long a lookup waits for the index before it scans all leased keys
)

// leaseIndex finds the keys of a lease at nodes up to 1.9.0, which know only the reverse mapping, in one link
// for each key: see LinkOf.
// The first lookup loads all links into a mirror, which stays up to date while
// lookups continue. So a later lookup costs only as much as the keys that it finds. One index serves all
// users, so callers must check each result against their client's permissions.
type leaseIndex struct {
	*Store

	mu    sync.Mutex
	table *linkTable // nil while the index is not loaded
}

// linkTable holds the data of a leaseIndex, from its loading until it is dropped as idle.
type linkTable struct {
	ready  chan struct{}  // closed once the mirror has loaded or failed
	mirror *client.Mirror // mirrors the files that attach keys to leases; nil after an error
	idle   *time.Timer    // drops the table after indexPause without use

	mu   sync.Mutex
	view *client.View // the state of the mirror that bySessions reflects
	// bySessions maps a session's name to the paths of its links, the files that attach keys to the
	// session's lease.
	bySessions map[string]map[string]struct{}
}

// current returns the index's table. If there is none, it creates one, which loads in the background.
func (x *leaseIndex) current() *linkTable {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.table != nil {
		return x.table
	}

	t := &linkTable{
		ready:      make(chan struct{}),
		view:       new(client.View),
		bySessions: make(map[string]map[string]struct{}),
	}
	ctx, stop := context.WithCancel(context.Background())
	t.idle = time.AfterFunc(indexPause, func() {
		stop()
		x.mu.Lock()
		defer x.mu.Unlock()
		x.table = nil
	})
	go func() {
		defer close(t.ready)
		// After an error the mirror is nil, and lookups scan all leased keys instead.
		t.mirror, _ = x.Client.Mirror(ctx, LinkOf(string(x.Dir))+"/*")
	}()
	x.table = t
	return t
}

// find returns the paths of the links (the files that attach keys to a lease) for the lease's session,
// as of revision rev or later. ok is false if the index does not know them.
func (x *leaseIndex) find(ctx context.Context, session string, rev int64) (links []string, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, indexDelay)
	defer cancel()
	t := x.current()
	select {
	case <-t.ready:
	case <-ctx.Done():
		return nil, false
	}

	if t.mirror == nil {
		return nil, false
	}
	if _, err := t.mirror.Await(ctx, rev); err != nil {
		return nil, false
	}
	t.idle.Reset(indexPause)
	return t.linksTo(session), true
}

// linksTo returns the paths of the files that attach keys to a lease's session, in the latest state of
// the mirror.
func (t *linkTable) linksTo(session string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	view := t.mirror.View()
	for _, ev := range view.ChangesSince(t.view) {
		if old, ok := t.view.Get(ev.Path); ok {
			links := t.bySessions[string(old.Value)]
			if delete(links, ev.Path); len(links) == 0 {
				delete(t.bySessions, string(old.Value))
			}
		}
		if ev.Del {
			continue
		}
		if t.bySessions[string(ev.Value)] == nil {
			t.bySessions[string(ev.Value)] = make(map[string]struct{})
		}
		t.bySessions[string(ev.Value)][ev.Path] = struct{}{}
	}

	t.view = view
	return slices.Sorted(maps.Keys(t.bySessions[session]))
}
