package visible

import (
	"context"
	"time"

	"github.com/ha/doozer/store"
)

// Receiver is the stream to the client of a watch, over TCP or HTTP. An error of any method ends
// Receive.
type Receiver interface {
	// AwaitShown returns when the client may receive a change, for example once the change is on disk.
	AwaitShown(ctx context.Context, ev *store.Event) error
	// Flush is called after each batch of changes.
	Flush() error
	// Idle is called before the watch sleeps. The watch looks for changes again when wake receives,
	// at the latest. wake may be nil.
	Idle() (wake <-chan time.Time, err error)
}

// Receive waits for the next change that the client may see, and counts it as received. The change is
// valid until the next call. Receive takes about limit changes from the store at a time; the others wait
// in its history and nowhere else. It returns the errors of Next, of the Receiver, and of ctx.
func (c *Changes) Receive(ctx context.Context, to Receiver, limit int) (*store.Event, error) {
	await := func(first *store.Event) error { return to.AwaitShown(ctx, first) }
	for {
		events, err := c.Send(c.pending, await)
		if err != nil {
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
		if err := to.Flush(); err != nil {
			return err
		}
	}

	c.watch.EndWith(ctx)
	for {
		c.batch, err = c.Next(c.batch, limit)
		if c.pending = c.batch; err != nil || len(c.batch) > 0 {
			return err
		}
		if cap(c.batch) > 2*limit { // one large revision must not stay in the memory of each watch
			c.batch, c.pending, c.numbers = nil, nil, nil
		}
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
