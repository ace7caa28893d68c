package visible

import (
	"context"
	"sync"
	"time"

	"github.com/ha/doozer/store"
)

// Receiver is the stream to the client of a watch, over TCP or HTTP. An error of any method ends
// Receive. After an error of AwaitShown or Idle, another call of Receive continues at the same change.
type Receiver interface {
	// AwaitShown returns when the client may receive a change, for example once the change is on disk.
	AwaitShown(ctx context.Context, ev *store.Event) error
	// AwaitRoom returns when the stream can take changes. So the watches of a client that does not read
	// leave their changes in the history.
	AwaitRoom() error
	// Keep receives what a large batch of changes keeps in memory, and the zero Kept once it is sent.
	Keep(store.Kept)
	// Flush is called after each batch of changes.
	Flush() error
	// Idle is called before the watch sleeps. The watch looks for changes again when wake receives,
	// at the latest. wake may be nil.
	Idle() (wake <-chan time.Time, err error)
}

// Receive waits for the next change that the client may see, and counts it as received. The change is
// valid until the next call. Receive takes about limit changes from the store at a time; the others wait
// in its history and nowhere else. It returns the errors of Next, of the Receiver, and of ctx. After the
// last call, the Receiver has to forget the argument of Keep itself.
func (c *Changes) Receive(ctx context.Context, to Receiver, limit int) (*store.Event, error) {
	await := func(first *store.Event) error { return to.AwaitShown(ctx, first) }
	for {
		events, err := c.Send(c.pending, await)
		if err != nil {
			c.pending = events
			return nil, err
		}
		if len(events) > 0 {
			c.pending = events[1:]
			return &events[0], nil
		}

		if err := c.nextBatch(ctx, to, limit); err != nil {
			return nil, err
		}
	}
}

// nextBatch ends the present batch, and sleeps until there is another one.
func (c *Changes) nextBatch(ctx context.Context, to Receiver, limit int) (err error) {
	if len(c.batch) > 0 {
		clear(c.batch) // release the changes' values, which may be large
		if c.isKept {
			c.isKept = false
			to.Keep(store.Kept{})
		}
		if err := to.Flush(); err != nil {
			return err
		}
	}

	c.watch.EndWith(ctx)
	for {
		if err := to.AwaitRoom(); err != nil {
			return err
		}
		c.borrowBuffer()
		c.batch, err = c.Next(c.batch, limit)
		if c.pending = c.batch; err != nil {
			return err
		}
		if len(c.batch) > 0 {
			if kept := c.watch.KeptBy(c.batch); kept != (store.Kept{}) {
				c.isKept = true
				to.Keep(kept)
			}
			return nil
		}
		c.returnBuffer()
		wake, err := to.Idle()
		if err != nil {
			return err
		}
		select {
		case <-c.watch.Ready():
		case <-c.Replaced():
		case <-wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

const (
	idleEvents   = 4   // the most changes for which a watch keeps a buffer while it sleeps
	pooledEvents = 768 // a larger buffer is dropped, since its next borrower would not pay for it
)

// batchBuffers has the buffers, of type *[]store.Event, of sleeping watches. Otherwise one burst of changes would
// multiply the memory of each watch for as long as it is open.
var batchBuffers sync.Pool

// borrowBuffer takes a buffer from the pool, if the watch has none.
func (c *Changes) borrowBuffer() {
	if c.batch != nil {
		return
	}
	if b, ok := batchBuffers.Get().(*[]store.Event); ok {
		c.lent, c.batch = b, *b
	}
}

// returnBuffer gives up the buffer of an empty batch, unless it is small.
func (c *Changes) returnBuffer() {
	if cap(c.batch) <= idleEvents {
		return
	}
	if cap(c.batch) <= pooledEvents {
		if c.lent == nil {
			c.lent = new([]store.Event)
		}
		*c.lent = c.batch
		batchBuffers.Put(c.lent)
	}
	c.lent, c.batch, c.pending = nil, nil, nil
}
