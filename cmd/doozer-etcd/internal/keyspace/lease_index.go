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
	fewLinks   = 256         // so many links are searched as fast as the index finds some
	maxLinks   = 1 << 20     // in an index. With more, each search reads all links
	indexPause = time.Minute // the time from the latest use of an index to its end, and from an error to a new attempt
	indexDelay = time.Second // how long a search waits for the index. Then it reads all links
)

// leaseIndex finds the keys of a lease. The cluster only knows the lease of each key, in a link:
// see LinkOf. The first search reads all links. While others follow, a mirror has the changes, so
// these searches cost no more than the keys that they find. One index serves the clients of all
// users. So its callers check each result with the rights of their client.
type leaseIndex struct {
	*Store

	mu    sync.Mutex
	table *linkTable // nil: stopped
}

// linkTable is one run of a leaseIndex.
type linkTable struct {
	ready  chan struct{}  // closed when mirror has its value
	mirror *client.Mirror // of all links; nil after an error
	idle   *time.Timer    // ends the run

	mu         sync.Mutex
	view       *client.View                   // of the mirror, whose links are in bySessions
	bySessions map[string]map[string]struct{} // the links to each session
}

// current returns the present run, or starts one.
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
		t.mirror, _ = x.Client.Mirror(ctx, LinkOf(string(x.Dir))+"/*") // without it, searches read all links
	}()
	x.table = t
	return t
}

// find returns the links to a session as of revision rev or later. ok is false if the index does
// not know them.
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

// linksTo returns the links to a session in the latest state of the mirror.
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
