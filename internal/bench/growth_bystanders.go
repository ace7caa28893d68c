package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// The writer and the bystanders of an agedCluster work so little that they add a few per cent to the
// processor time of a measured request.
const (
	writeEvery  = 100 * time.Millisecond
	readEvery   = 5 * time.Millisecond
	agedHolders = 6
)

// keptWrites is how many of the writer's revisions the reads of the past use in turn.
const keptWrites = 40

// agedWriter creates and deletes a file in /big and a key among etcd's keys, so that no cached count
// stays valid.
type agedWriter struct {
	mu     sync.Mutex
	writes int
	latest []int64 // the revisions of the last keptWrites writes, the oldest first
}

// write makes the next change.
func (w *agedWriter) write(ctx context.Context, c *client.Client) error {
	t := new(client.Txn).Set("/app/written", client.Clobber, nil)
	for _, path := range []string{"/big/0000000-new", "/etcd/k0000000-new"} {
		if w.writes%2 == 0 {
			t.Set(path, client.Clobber, nil)
		} else {
			t.Del(path, client.Clobber)
		}
	}
	rev, err := c.Commit(ctx, t)
	if err != nil {
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes++
	w.latest = append(w.latest[max(0, len(w.latest)+1-keptWrites):], rev)
	return nil
}

// writeMany makes keptWrites changes, and returns their revisions.
func (w *agedWriter) writeMany(ctx context.Context, c *client.Client) ([]int64, error) {
	for range keptWrites {
		if err := w.write(ctx, c); err != nil {
			return nil, err
		}
	}
	return slices.Clone(w.latest), nil
}

// recent returns one of the latest revisions, after which the writer has made a further change.
func (w *agedWriter) recent(i int) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest[i%(keptWrites-1)]
}

// bystanders are programs with the default settings, which a request of another client must not disturb.
// One reads a file at the first node, and the others hold locks.
type bystanders struct {
	holders []*client.Client
	locks   []*client.Lock // one for each holder

	longest  atomic.Int64          // the longest read since the last call of takeLongestRead, in nanoseconds
	finished atomic.Int64          // the number of reads, including the failed ones
	failure  atomic.Pointer[error] // the first error of a read that is not for lack of time
}

// startBystanders starts the writer and the bystanders.
func (c *agedCluster) startBystanders(ctx context.Context) error {
	b := &c.bystanders
	for i := range agedHolders + 1 {
		cfg := c.user.doozerConfig()
		cfg.Pinned = i == 0
		program, err := cfg.Dial(ctx, c.addrs[i%len(c.addrs)])
		if err != nil {
			return err
		}
		c.clients = append(c.clients, program)
		if i == 0 {
			c.running.Go(func() { b.keepReading(ctx, program) })
		} else {
			b.holders, b.locks = append(b.holders, program), append(b.locks, nil)
		}
	}

	c.running.Go(func() {
		for wait.Sleep(ctx, writeEvery) {
			b.noteError(ctx, c.writer.write(ctx, c.doozer))
		}
	})
	_, err := b.takeLostLocks(ctx)
	return err
}

func (b *bystanders) keepReading(ctx context.Context, c *client.Client) {
	for wait.Sleep(ctx, readEvery) {
		began := time.Now()
		_, _, err := c.Get(ctx, "/app/first")
		b.noteError(ctx, err)
		b.longest.Store(max(b.longest.Load(), int64(time.Since(began))))
		b.finished.Add(1)
	}
}

// noteError keeps an error that would falsify the figures. The errors of a stalled cluster are no such
// errors: the reader's wait shows the stall.
func (b *bystanders) noteError(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, client.ErrNoQuorum) && !errors.Is(err, client.ErrOutcomeUnknown) {
		b.failure.CompareAndSwap(nil, &err)
	}
}

// takeLongestRead waits for the present read, and returns the longest one since the last call.
func (b *bystanders) takeLongestRead(ctx context.Context) (time.Duration, error) {
	for before := b.finished.Load(); b.finished.Load() == before; {
		if !wait.Sleep(ctx, time.Millisecond) {
			return 0, ctx.Err()
		}
	}
	if err := b.failure.Load(); err != nil {
		return 0, fmt.Errorf("the writer or a bystander: %w", *err)
	}
	return time.Duration(b.longest.Swap(0)), nil
}

// takeLostLocks takes each lock that is not held, and returns how many were lost since the last call.
func (b *bystanders) takeLostLocks(ctx context.Context) (lost int, err error) {
	for i, l := range b.locks {
		if l != nil && l.Err() == nil {
			continue
		}
		if l != nil {
			lost++
		}
		s, err := b.holders[i].NewSession(ctx)
		if err != nil {
			return 0, err
		}
		if b.locks[i], err = s.Lock(ctx, fmt.Sprint("/app/locks/", i)); err != nil {
			return 0, err
		}
	}
	return lost, nil
}
