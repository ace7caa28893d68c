package web

import (
	"context"
	"sync"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/store"
)

// diskWaits lets the watches of one change wait for the disks together. Only the first one asks the
// tracker, and wakes the others. Otherwise the node's loop would wake thousands, one by one. The
// zero value is ready, and any goroutine may use it.
type diskWaits struct {
	mu sync.Mutex
	// ended has a channel for each awaited revision. The first watch that waits for the revision closes
	// the channel when its own wait ends, and so wakes the other watches.
	ended map[int64]chan struct{}
}

// await returns when a change may be shown, when ctx ends, and after quickestBeat at the latest. It
// can return earlier, so the caller has to ask the tracker again.
func (d *diskWaits) await(ctx context.Context, tracker *durable.Tracker, ev *store.Event) {
	ended, isFirst := d.join(ev.Seqn)
	if !isFirst {
		select {
		case <-ended:
		case <-ctx.Done():
		}
		return
	}

	defer d.end(ev.Seqn)
	ctx, cancel := context.WithTimeout(ctx, quickestBeat)
	defer cancel()
	_ = tracker.AwaitShown(ctx, ev.Path, ev.Seqn)
}

func (d *diskWaits) join(rev int64) (ended <-chan struct{}, isFirst bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if ended := d.ended[rev]; ended != nil {
		return ended, false
	}
	if d.ended == nil {
		d.ended = make(map[int64]chan struct{})
	}
	d.ended[rev] = make(chan struct{})
	return nil, true
}

func (d *diskWaits) end(rev int64) {
	d.mu.Lock()
	ended := d.ended[rev]
	delete(d.ended, rev)
	d.mu.Unlock()
	close(ended)
}
