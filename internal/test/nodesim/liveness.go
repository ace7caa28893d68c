package nodesim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file checks that a connected majority serves while faults last.

// slowestMessage is the longest time of a message for which doc/guarantees.md promises service.
const slowestMessage = 500 * time.Millisecond

// The times within which each member of a connected majority completes a write and then a read.
const (
	onsetTime   = 30 * time.Second // after the faults have begun
	steadyTime  = 20 * time.Second // from then on
	restartTime = 2 * time.Minute  // after the last of them has started again
)

// retryPause is the time between a request that has failed and the next attempt.
const retryPause = 200 * time.Millisecond

// expectProgress expects that the node on each of some hosts completes a durable write, and then a
// linearizable read, within a time.
func (w *world) expectProgress(hosts string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	errs := make([]error, len(hosts))
	var clients sync.WaitGroup
	for i, name := range hosts {
		clients.Go(func() { errs[i] = w.writeAndRead(ctx, w.hosts[name]) })
	}
	clients.Wait()

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("a connected majority does not serve within %v: %w%s", limit, err, w.problems())
	}
	return nil
}

// expectSteadyProgress repeats expectProgress for a time. So it finds a cluster that serves only for
// a moment, such as between two recoveries.
func (w *world) expectSteadyProgress(hosts string, span time.Duration) error {
	for end := w.now() + span; w.now() < end; time.Sleep(retryPause) {
		if err := w.expectProgress(hosts, steadyTime); err != nil {
			return err
		}
	}
	return nil
}

// writeAndRead writes a file at the node on a host, and reads it. It retries both until ctx ends.
func (w *world) writeAndRead(ctx context.Context, h *host) error {
	path := "/sim/progress/" + string(h.name)
	var written, read int64
	err := w.retryAt(ctx, h, func(c *client.Client) (err error) {
		written, err = c.Durable().Set(ctx, path, client.Clobber, nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("%c completes no write: %w", h.name, err)
	}

	err = w.retryAt(ctx, h, func(c *client.Client) (err error) {
		_, read, err = c.Get(ctx, path)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("%c completes no read: %w", h.name, err)
	case read < written:
		return fmt.Errorf("%c reads revision %d after its write of %d", h.name, read, written)
	}
	return nil
}

// retryAt sends a request to the node on a host until it succeeds, or ctx ends. It returns the last
// error that ctx has not caused, if there is one.
func (w *world) retryAt(ctx context.Context, h *host, request func(*client.Client) error) (last error) {
	for {
		c, err := w.dialNode(ctx, h)
		if err == nil {
			err = request(c)
			c.Close()
		}
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !wait.Sleep(ctx, retryPause) {
			return last
		}
	}
}
